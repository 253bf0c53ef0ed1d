"""A node's components start and stop in order, even if one of them fails."""

from __future__ import annotations

import asyncio

import pytest

from broker.network.server.listeners import Server
from broker.node.node_listeners import NodeListeners
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.node_in_memory import DATA, Life, Machine, connect


async def _nothing(life: Life) -> None:
    pass


def test_a_part_that_fails_to_stop_keeps_no_other_from_stopping(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(1)

    async def break_groups(life: Life) -> None:
        def fail() -> None:
            raise RuntimeError("as ordered")

        monkeypatch.setattr(life.node.broker.groups, "shutdown", fail)

    with pytest.raises(RuntimeError, match="as ordered"):
        machine.run(break_groups)
    assert machine.disk.exists(f"{DATA}/.kafka_cleanshutdown")
    machine.run(_nothing)


def test_a_start_that_fails_half_way_gives_everything_back(monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(1)
    machine.run(_nothing)
    with monkeypatch.context() as patched:
        patched.setattr("broker.node.broker_role.LogMaintenance", None)
        with pytest.raises(TypeError):
            machine.run(_nothing)
    machine.run(_nothing)


@pytest.mark.parametrize("starts", [1, 2])
def test_clients_are_served_from_the_moment_that_the_port_accepts(starts: int, monkeypatch: pytest.MonkeyPatch) -> None:
    """A client that sees a cluster without brokers might not ask again for minutes."""
    machine = Machine(1)
    for _ in range(starts - 1):
        machine.run(_nothing)
    asked: list[asyncio.Task[MetadataResponse]] = []
    open_of_broker = NodeListeners.open_of_broker

    async def open_and_ask(listeners: NodeListeners, server: Server) -> None:
        await open_of_broker(listeners, server)
        client = await connect(listeners.endpoints[0].port)
        asked.append(asyncio.ensure_future(client.ask(MetadataRequest(topics=[]), 12, MetadataResponse)))
        await asyncio.wait(asked, timeout=0.1)

    monkeypatch.setattr(NodeListeners, "open_of_broker", open_and_ask)

    async def see_brokers(_: Life) -> None:
        answer = await asked[0]
        assert [broker.node_id for broker in answer.brokers] == [1]

    machine.run(see_brokers)
