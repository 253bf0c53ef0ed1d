"""Cut connections between nodes behave like a broken cable, until they are restored."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import Coroutine
from typing import Any

import pytest

from barnabas.test_node.links import LinkLoop
from tests.support.waiting import until


class Link(asyncio.BufferedProtocol):
    """One end of a connection."""

    def __init__(self) -> None:
        self.received = b""
        self.is_lost = False
        self._buffer = bytearray(100)

    def connection_made(self, transport: Any) -> None:
        self.transport = transport

    def get_buffer(self, sizehint: int) -> bytearray:
        return self._buffer

    def buffer_updated(self, nbytes: int) -> None:
        self.received += self._buffer[:nbytes]

    def connection_lost(self, error: Exception | None) -> None:
        self.is_lost = True


class Network:
    """A listener, and its connections."""

    def __init__(self) -> None:
        self.accepted: list[Link] = []

    def accept(self) -> Link:
        self.accepted.append(Link())
        return self.accepted[-1]

    async def open(self) -> int:
        listening = socket.create_server(("127.0.0.1", 0))
        port: int = listening.getsockname()[1]
        self.server = await asyncio.get_running_loop().create_server(self.accept, sock=listening)
        return port


def run(work: Coroutine[Any, Any, None]) -> None:
    with asyncio.Runner(loop_factory=LinkLoop) as runner:
        runner.run(work)


def test_data_sent_over_a_cut_connection_arrives_when_it_is_healed() -> None:
    async def work() -> None:
        loop, network = asyncio.get_running_loop(), Network()
        assert isinstance(loop, LinkLoop)
        port = await network.open()
        _, link = await loop.create_connection(Link, "127.0.0.1", port)
        link.transport.write(b"before")
        await until(lambda: network.accepted and network.accepted[0].received == b"before")
        [other] = network.accepted

        loop.cut([port])
        link.transport.writelines([b", mean", b"while"])
        other.transport.write(b"an answer")
        connecting = asyncio.ensure_future(loop.create_connection(Link, "127.0.0.1", port))
        _, bystander = await loop.create_connection(Link, "127.0.0.1", await Network().open())
        assert (other.received, link.received, bystander.is_lost) == (b"before", b"", False)
        assert not connecting.done()

        loop.cut([])
        await connecting
        await until(lambda: other.received == b"before, meanwhile" and link.received == b"an answer")

    run(work())


def test_the_other_end_hears_of_a_close_when_the_connection_is_healed() -> None:
    async def work() -> None:
        loop, network = asyncio.get_running_loop(), Network()
        assert isinstance(loop, LinkLoop)
        port = await network.open()
        _, link = await loop.create_connection(Link, "127.0.0.1", port)
        await until(lambda: network.accepted)
        loop.cut([port])
        link.transport.abort()
        await until(lambda: link.is_lost)
        assert not network.accepted[0].is_lost
        loop.cut([])
        await until(lambda: network.accepted[0].is_lost)

    run(work())


def test_a_connection_that_is_given_up_waits_for_nobody() -> None:
    async def work() -> None:
        loop = asyncio.get_running_loop()
        assert isinstance(loop, LinkLoop)
        port = await Network().open()
        loop.cut([port])
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.01):
                await loop.create_connection(Link, "127.0.0.1", port)

    run(work())


def test_a_connection_that_the_peer_has_reset_ends_when_it_is_healed():
    async def work():
        loop = asyncio.get_running_loop()
        with socket.create_server(("127.0.0.1", 0)) as listening:
            port = listening.getsockname()[1]
            _, link = await loop.create_connection(Link, "127.0.0.1", port)
            loop.cut([port])
            link.transport.write(b"meanwhile")
            with listening.accept()[0] as peer:
                peer.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
            loop.cut([])
            await until(lambda: link.is_lost)

    run(work())


@pytest.mark.parametrize("steps", range(8))
def test_a_cancelled_connect_does_not_break_later_cuts(steps):
    async def work():
        loop, network = asyncio.get_running_loop(), Network()
        port = await network.open()
        connecting = asyncio.ensure_future(loop.create_connection(Link, "127.0.0.1", port))
        for _ in range(steps):
            await asyncio.sleep(0)
        connecting.cancel()
        await asyncio.wait([connecting])
        _, link = await loop.create_connection(Link, "127.0.0.1", port)
        loop.cut([port])
        link.transport.write(b"meanwhile")
        loop.cut([])
        await until(lambda: any(each.received == b"meanwhile" for each in network.accepted))

    run(work())
