"""Unreachable peers are reported by address and node id, with the cause in plain words."""

from __future__ import annotations

import asyncio
import errno
import logging
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager

import pytest

from broker.environment.environment import SystemClock, SystemRandom
from broker.metadata.image import MetadataImage
from broker.network.peer import Peer, PeerSettings
from broker.network.reachability import Reachability, cause_of
from broker.network.sockets import bind
from common.peer_errors import PeerErrorLog
from credentials.outgoing import OPEN
from protocol.apis import PRODUCE, VOTE
from protocol.messages.heartbeat import HeartbeatRequest
from raft.voters import Address, Endpoints, ReplicaKey, VoterNode, VoterSet
from tests.support.controller import broker_record, image_of
from tests.support.waiting import DEADLINE_S
from tests.unit.broker.network.test_peer import Server

SETTINGS = PeerSettings(
    "tester", OPEN, request_timeout_s=DEADLINE_S, setup_timeout_s=DEADLINE_S, backoff_s=0.001, backoff_max_s=0.002
)

Behaviour = Callable[[asyncio.StreamReader, asyncio.StreamWriter], None]


class Bench:
    def __init__(self, image: MetadataImage | None = None) -> None:
        self.now_s = 0.0
        self.peer_errors = PeerErrorLog(logging.getLogger("test"), lambda: self.now_s)
        voter = VoterNode(ReplicaKey(3), Endpoints({"CONTROLLER": Address("c3", 9093)}))
        self.reachability = Reachability(
            self.peer_errors,
            lambda: VoterSet([voter]),
            lambda: image or image_of(broker_record(7)),
            [Address("boot", 9093)],
        )

    async def cause(self, port: int, settings: PeerSettings = SETTINGS) -> str:
        """Returns why the peer at the port cannot be reached."""
        random = SystemRandom()
        peer = Peer("127.0.0.1", port, settings, SystemClock(), random, self.reachability.attempted)
        try:
            with pytest.raises(OSError):
                await peer.send(HeartbeatRequest())
        finally:
            peer.close()
        [sentence] = self.peer_errors.active_errors()
        start, found, cause = sentence.partition(" cannot be reached: ")
        assert found and start == f"127.0.0.1:{port}"
        return cause


@asynccontextmanager
async def listener(answer: bytes | None) -> AsyncIterator[int]:
    """Responds to the first bytes with these. Closes the connection if they are empty, and hangs if they are None."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1)
        if answer is None:
            await reader.read()
        elif answer:
            writer.write(answer)
            await reader.read()
        writer.close()

    bound = bind("127.0.0.1", 0)
    server = await asyncio.start_server(serve, sock=bound)
    yield bound.getsockname()[1]
    server.close()


@pytest.mark.parametrize(
    ("answer", "cause"),
    [
        (None, "it accepts connections, but does not respond"),
        (b"", "the peer closed the connection before it sent anything: it may expect TLS"),
        (b"\x15\x03\x03\x00\x02\x02\x0a", "it speaks TLS, and was asked in plain text"),
        (b"HTTP/1.1 400 Bad Request\r\n\r\n", "it speaks HTTP"),
        (b"SSH-2.0-OpenSSH_9.2\r\n", "the peer sent an invalid response"),
    ],
)
async def test_the_kind_of_server_on_the_port_is_named(answer: bytes | None, cause: str) -> None:
    async with listener(answer) as port:
        settings = SETTINGS._replace(setup_timeout_s=0.2) if answer is None else SETTINGS
        assert cause in await Bench().cause(port, settings)


async def test_a_port_where_nobody_listens() -> None:
    with bind("127.0.0.1", 0) as bound:
        port = bound.getsockname()[1]
    assert "it refuses connections, so nothing listens there" in await Bench().cause(port)


@pytest.mark.parametrize(
    ("expected", "cause"),
    [(VOTE, "a listener of a broker, not of a controller"), (PRODUCE, "a listener of a controller, not of a broker")],
)
async def test_the_wrong_listener_of_the_right_cluster(expected: int, cause: str) -> None:
    async with Server().running() as server:
        assert cause in await Bench().cause(server.port, SETTINGS._replace(expected=expected))


def test_system_errors_are_explained_in_words() -> None:
    assert cause_of(OSError(errno.EHOSTUNREACH, "x")) == "there is no route to it"
    assert "DNS does not resolve its name" in cause_of(socket.gaierror(-2, "Name or service not known"))


def test_nodes_are_named_by_their_ids() -> None:
    name = Bench().reachability.name
    assert name("c3", 9093) == "controller 3 at c3:9093"
    assert name("host7", 9092) == "broker 7 at host7:9092"
    assert name("boot", 9093) == "boot:9093, which controller.quorum.bootstrap.servers names,"
    assert name("other", 1) == "other:1"


def test_a_peer_that_recovers_is_reported(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO)
    bench = Bench()
    for _ in range(13):
        bench.reachability.attempted("c3", 9093, ConnectionRefusedError())
        bench.now_s += 1
    bench.reachability.attempted("c3", 9093, None)
    assert [line.partition(":9093 ")[2][:17] for line in caplog.messages] == ["cannot be reached", "is reached again,"]
