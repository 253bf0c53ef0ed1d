"""Proxies for nodes: all requests to a node from clients and other nodes, and its responses, pass through one.

A `Trap` holds the first matching request or response until it is released or dropped, so that a test can act at exactly
that step: kill the sender, the receiver, or another process. Later frames on the same connection wait with it; other
connections do not.

All proxies share a thread. A shut proxy refuses connections, like the listener of a dead process, and keeps its port.
"""

from __future__ import annotations

import asyncio
import socket
import struct
import threading
from collections.abc import Callable
from concurrent.futures import Future
from enum import Enum, auto
from typing import NamedTuple

from protocol.schema import Message
from tests.support.waiting import DEADLINE_S

HOST = "127.0.0.1"
_SIZE = struct.Struct(">i")
_REQUEST = struct.Struct(">hhih")
"""API key, version, correlation id, and the length of the client's id that follows."""
_CORRELATION_ID = struct.Struct(">i")


class Side(Enum):
    REQUEST = auto()
    ANSWER = auto()


class Frame(NamedTuple):
    side: Side
    api_key: int
    client_id: str
    target: int
    """The port of the node that receives or sent the frame."""


def frames(
    side: Side, request: type[Message], is_client: Callable[[str], bool] = lambda client_id: True
) -> Callable[[Frame], bool]:
    """Returns a filter for requests of this type, or their responses, from clients with matching ids."""
    return lambda frame: frame.side is side and frame.api_key == request.SPEC.key and is_client(frame.client_id)


class Trap:
    """`wanted` is called on the proxies' thread."""

    def __init__(self, loop: asyncio.AbstractEventLoop, wanted: Callable[[Frame], bool]) -> None:
        self.wanted = wanted
        self.caught: Future[Frame] = Future()
        self._loop = loop
        self._is_lost = False
        self._gate = asyncio.Event()

    def wait(self, deadline_s: float) -> Frame:
        """Returns the held frame; raises TimeoutError if none arrives."""
        return self.caught.result(deadline_s)

    def let_go(self) -> None:
        """Forwards the frame to its receiver, if both ends are still connected."""
        self._loop.call_soon_threadsafe(self._gate.set)

    def lose(self) -> None:
        """Drops the frame and breaks its connection."""
        self._is_lost = True
        self.let_go()

    async def hold(self, frame: Frame) -> None:
        self.caught.set_result(frame)
        await self._gate.wait()
        if self._is_lost:
            raise ConnectionAbortedError


Observer = Callable[[Frame, bytes], None]


class NodeProxies:
    def __init__(self, new_observer: Callable[[], Observer] = lambda: lambda frame, body: None) -> None:
        """Each connection gets an observer, which is called with all its frames on the proxies' thread."""
        self.new_observer = new_observer
        self.loop = asyncio.new_event_loop()
        self.traps: list[Trap] = []
        self.links: set[_Link] = set()
        self._thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self._thread.start()

    def proxy(self, target: int) -> NodeProxy:
        """Returns a proxy, initially shut, for the node that listens on this port."""
        return NodeProxy(self, target)

    def trap(self, wanted: Callable[[Frame], bool]) -> Trap:
        """Catches one frame."""
        made = Trap(self.loop, wanted)
        self.loop.call_soon_threadsafe(self.traps.append, made)
        return made

    def remove(self, trap: Trap) -> None:
        """Disables the trap, and releases the frame that it holds."""

        def forget() -> None:
            if trap in self.traps:
                self.traps.remove(trap)

        self.loop.call_soon_threadsafe(forget)
        trap.let_go()

    def unanswered(self, client_id: str) -> list[int]:
        """Returns the API keys of the client's requests that have no response yet."""

        async def look() -> list[int]:
            return [key for link in self.links for key, asker in link.asked.values() if asker == client_id]

        return asyncio.run_coroutine_threadsafe(look(), self.loop).result(DEADLINE_S)

    async def passing(self, frame: Frame) -> None:
        for trap in self.traps:
            if trap.wanted(frame):
                self.traps.remove(trap)
                await trap.hold(frame)
                return

    def close(self) -> None:
        async def end() -> None:
            others = [task for task in asyncio.all_tasks() if task is not asyncio.current_task()]
            for task in others:
                task.cancel()
            await asyncio.gather(*others, return_exceptions=True)

        asyncio.run_coroutine_threadsafe(end(), self.loop).result(DEADLINE_S)
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join(DEADLINE_S)
        self.loop.close()


class NodeProxy:
    def __init__(self, proxies: NodeProxies, target: int) -> None:
        self.target = target
        self._proxies = proxies
        self._server: asyncio.Server | None = None
        self._socket = _bound(0)
        self.port = int(self._socket.getsockname()[1])

    def open(self) -> None:
        async def serve() -> None:
            self._server = await asyncio.start_server(self._serve, sock=self._socket)

        asyncio.run_coroutine_threadsafe(serve(), self._proxies.loop).result(DEADLINE_S)

    def shut(self) -> None:
        """Refuses new connections."""

        async def stop() -> None:
            assert self._server is not None
            self._server.close()

        asyncio.run_coroutine_threadsafe(stop(), self._proxies.loop).result(DEADLINE_S)
        self._socket = _bound(self.port)  # keeps the port, and refuses

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writers = [writer]
        try:
            node_reader, node_writer = await asyncio.open_connection(HOST, self.target)
            writers.append(node_writer)
            link = _Link(self._proxies, self.target)
            self._proxies.links.add(link)
            ways = [
                asyncio.ensure_future(link.carry(reader, node_writer, link.request)),
                asyncio.ensure_future(link.carry(node_reader, writer, link.answer)),
            ]
            try:
                await asyncio.wait(ways, return_when=asyncio.FIRST_COMPLETED)
            finally:
                self._proxies.links.discard(link)
                for way in ways:
                    way.cancel()
        except OSError, asyncio.CancelledError:
            pass  # the node is down, or all proxies are closed
        finally:
            for each in writers:
                each.close()


class _Link:
    """One connection; remembers which answer belongs to which request."""

    def __init__(self, proxies: NodeProxies, target: int) -> None:
        self._proxies = proxies
        self._target = target
        self._observe = proxies.new_observer()
        self.asked: dict[int, tuple[int, str]] = {}

    def request(self, body: bytes) -> Frame:
        api_key, _, correlation_id, size = _REQUEST.unpack_from(body)
        client_id = body[_REQUEST.size : _REQUEST.size + max(size, 0)].decode(errors="replace")
        self.asked[correlation_id] = api_key, client_id
        return Frame(Side.REQUEST, api_key, client_id, self._target)

    def answer(self, body: bytes) -> Frame:
        (correlation_id,) = _CORRELATION_ID.unpack_from(body)
        return Frame(Side.ANSWER, *self.asked.pop(correlation_id), self._target)

    async def carry(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, read: Callable[[bytes], Frame]
    ) -> None:
        try:
            while True:
                size = await reader.readexactly(_SIZE.size)
                body = await reader.readexactly(_SIZE.unpack(size)[0])
                frame = read(body)
                self._observe(frame, body)
                await self._proxies.passing(frame)
                writer.write(size + body)
                await writer.drain()
        except OSError, asyncio.IncompleteReadError:
            pass  # one side has disconnected


def _bound(port: int) -> socket.socket:
    made = socket.socket()
    made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    made.bind((HOST, port))
    return made
