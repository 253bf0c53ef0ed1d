"""A server with a toy protocol: the first byte of a frame selects how it is handled and answered."""

from __future__ import annotations

import asyncio
import ssl
import struct
import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from broker.environment.environment import SystemClock, ThreadExecutor
from broker.environment.time_slicing import SLICE_S
from broker.network.server.connection import Connection
from broker.network.server.listeners import Server, ServerLimits
from broker.network.server.outcome import CloseConnectionError, Frame, Outcome, Parked, Parts
from broker.network.sockets import bind
from broker.security.listener_security import OPEN, ListenerSecurity
from tests.support.waiting import DEADLINE_S
from tests.support.wire import read_frame


class Toy:
    """`a`: answered at once. `s`: answered at once, slowly. `p`: parked under the rest of the frame. `h`: held. `n`: no
    answer. `x`: refused. `b`: an internal error."""

    def __init__(self) -> None:
        self.started: list[bytes] = []
        self.futures: dict[bytes, asyncio.Future[bytes]] = {}
        self.parts: dict[bytes, list[Any]] = {}

    def future(self, name: bytes) -> asyncio.Future[bytes]:
        return self.futures.setdefault(name, asyncio.get_running_loop().create_future())

    def start(self, frame: Frame, connection: Connection) -> Outcome:
        kind, name = bytes(frame[:1]), bytes(frame[1:])
        self.started.append(bytes(frame))
        match kind:
            case b"a":
                return answer(self.parts.get(name, [name]))
            case b"s":
                time.sleep(SLICE_S)
                return answer([name])
            case b"p":
                return Parked(self.future(name), lambda future: answer([future.result()]), cancel_on_disconnect=True)
            case b"h":
                return self._held(name)
            case b"n":
                return None
            case b"x":
                raise CloseConnectionError("refused")
            case _:
                raise ValueError("an error of ours")

    async def _held(self, name: bytes) -> Parts:
        return answer([await self.future(name)])


def answer(parts: Parts) -> list[Any]:
    return [struct.pack(">i", sum(len(part) for part in parts)), *parts]


def frame(body: bytes) -> bytes:
    return struct.pack(">i", len(body)) + body


class Client:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.reader = reader
        self.writer = writer

    def send(self, *bodies: bytes) -> None:
        self.writer.write(b"".join(frame(body) for body in bodies))

    async def receive(self) -> bytes:
        async with asyncio.timeout(DEADLINE_S):
            return await read_frame(self.reader)

    async def is_closed(self) -> bool:
        async with asyncio.timeout(DEADLINE_S):
            try:
                return await self.reader.read(1) == b""
            except ConnectionError:
                return True


class Harness:
    def __init__(self, toy: Toy, server: Server, port: int) -> None:
        self.toy = toy
        self.server = server
        self.port = port
        self.writers: list[asyncio.StreamWriter] = []

    async def connect(self, tls: ssl.SSLContext | None = None) -> Client:
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port, ssl=tls)
        self.writers.append(writer)
        return Client(reader, writer)


@asynccontextmanager
async def serving(limits: ServerLimits | None = None, security: ListenerSecurity = OPEN) -> AsyncIterator[Harness]:
    toy, executor = Toy(), ThreadExecutor()
    server = Server(toy.start, limits or ServerLimits(), SystemClock(), executor, on_login_failed=None)
    bound = bind("127.0.0.1", 0)
    port = bound.getsockname()[1]
    await server.listen("PLAINTEXT", bound, security=security)
    harness = Harness(toy, server, port)
    try:
        yield harness
    finally:
        for writer in harness.writers:
            writer.close()
        await server.stop(0.0)
        executor.close()
