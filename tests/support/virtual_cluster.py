"""Whole nodes in virtual time, on the simulator's loop, network and disks, without its faults and checks."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable, Mapping
from unittest.mock import patch

from protocol.ids import uuid_to_string
from tests.faults.simulation.loop import Life, LifeClock, VirtualLoop
from tests.faults.simulation.machine import Machine
from tests.faults.simulation.network import Network
from tests.support.memory_files import SimulatedCrashError
from tests.support.node_in_memory import Client

PORT = 9092
DATA = "/data"
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qg"
DYNAMIC = {
    "controller.quorum.voters": "",
    "controller.quorum.bootstrap.servers": "10.0.0.1:9093,10.0.0.2:9093,10.0.0.3:9093",
    "controller.quorum.auto.join.enable": "true",
}


def format_new_disk(machine, directory_id=None):
    """With a directory id, the machine is the only voter."""
    machine.erase_disk()
    voters = directory_id and f"{machine.id}@{machine.host}:9093:{uuid_to_string(directory_id)}"
    machine.format(CLUSTER_ID, {}, voters, is_left_out=not voters)


class VirtualCluster:
    """Each node is a broker and a controller."""

    def __init__(
        self, size: int, properties: Mapping[str, str], *, seed: int = 0, levels: Mapping[str, int] | None = None
    ) -> None:
        self.loop = VirtualLoop()
        self._network = self.loop.network = Network(self.loop, random.Random(seed))
        self._client_life = Life("client", "10.0.1.1")
        self.clock = LifeClock(self.loop, self._client_life)
        self._errors: list[str] = []
        ids = range(1, size + 1)
        common = {
            "process.roles": "broker,controller",
            "log.dirs": DATA,
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{each}@10.0.0.{each}:9093" for each in ids),
            # Voters without a leader poll each other. Every 20 ms, that would be a third of a short test's requests.
            "controller.quorum.retry.backoff.ms": "100",
            "metrics.port": "-1",
            **{
                f"{topic}.{key}": str(value)
                for topic in ("transaction.state.log", "share.coordinator.state.topic")
                for key, value in (("replication.factor", size), ("min.isr", 1))
            },
            "offsets.topic.replication.factor": str(size),
            **properties,
        }
        self.machines = []
        for each in ids:
            own = {
                "node.id": str(each),
                "listeners": f"PLAINTEXT://10.0.0.{each}:{PORT},CONTROLLER://10.0.0.{each}:9093",
            }
            machine = Machine(
                self.loop, self._network, each, common | own, random.Random(10 * seed + each), self._errors.append
            )
            machine.format(CLUSTER_ID, levels or {}, None)
            self.machines.append(machine)

    def run(self, test: Callable[[], Awaitable[None]]) -> None:
        """Starts the nodes, and runs the test as their client."""

        async def start_and_test() -> None:
            await self.start(*self.machines)
            await test()

        self.loop.set_exception_handler(self._on_loop_error)
        try:
            with patch("broker.node.node_listeners.bind_all", self._network.bind_all):
                self.loop.run_until_complete(self.loop.live(self._client_life, start_and_test()))
        finally:
            self.loop.end()
        assert not self._errors, self._errors

    def _on_loop_error(self, _, context):
        # After an injected crash, the node's tasks are gone and cannot retrieve its exception.
        if not isinstance(context.get("exception"), SimulatedCrashError):
            self._errors.append(repr(context))

    async def start(self, *machines: Machine) -> None:
        for machine in machines:
            machine.start()
        await self.until(lambda: all(each.is_started or not each.is_alive for each in machines))
        assert all(each.is_started for each in machines), [each.start_failures for each in machines]

    async def stop(self, *machines: Machine) -> None:
        for machine in machines:
            machine.ask_to_stop()
        await self.until(lambda: not any(each.is_alive for each in machines), 400)
        await asyncio.sleep(0.1)

    def cut_off_clients(self, machine: Machine) -> None:
        self._network.cut(self._client_life.host, machine.host)

    async def connect(self, machine: Machine) -> Client:
        return Client(lambda: False, *await asyncio.open_connection(machine.host, PORT, limit=1 << 24))

    async def until(self, condition: Callable[[], object], timeout_s: float = 120) -> None:
        deadline = self.loop.now + timeout_s
        while not condition():
            assert self.loop.now < deadline, f"not within {timeout_s} s of virtual time"
            await asyncio.sleep(0.1)
