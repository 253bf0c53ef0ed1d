"""Clients of a real `Server` in virtual time, on sockets with a receive buffer, with and without TLS.

The simulator's network has neither receive buffers nor rates, and these decide how slow senders behave.
"""

from __future__ import annotations

import asyncio
import ssl
import struct
from collections import deque
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from random import Random

from broker.network.server.listeners import Server
from broker.network.server.outcome import Parked
from broker.security.listener_security import OPEN, ListenerSecurity
from credentials.outgoing import Outgoing
from tests.support import virtual_time
from tests.support.certificates import Authority
from tests.unit.broker.network.server.harness import answer, frame

RECEIVE_BUFFER_BYTES = 300_000
FAST = 100_000_000
_HEADER = struct.Struct(">HHH")
"""An API key, the client's number, and the request's number."""
_AUTHORITY = Authority()
_TLS = ListenerSecurity("SSL", _AUTHORITY.identity())
_TLS_CLIENT = Outgoing("SSL", _AUTHORITY.trust).tls()


def run(scenario):
    """Runs a coroutine function in virtual time. An exception in a callback fails the test."""
    errors = []
    with virtual_time.simulated_process(), asyncio.Runner(loop_factory=virtual_time.new_loop) as runner:
        runner.get_loop().set_exception_handler(lambda _, context: errors.append(context))
        result = runner.run(scenario())
    assert not errors
    return result


class Handling(Enum):
    AT_ONCE = "responds at once"
    SILENT = "has no response, like acks=0"
    PARKED = "responds later"
    RETAINED = "responds later, and holds the request until then"
    BLOCKING = "takes effect later"
    THROTTLED = "responds at once, and throttles the connection"
    ENDLESS = "never responds, like a long poll"


class Ending(Enum):
    WAIT = "closes after its last response"
    CLOSE = "closes in good order after its last byte"
    CLOSE_SOCKET = "does the same, but without TLS's close_notify"
    RESET = "resets the connection within its last request"
    STALL = "stops sending within its last request"


@dataclass
class Request:
    size: int
    handling: Handling = Handling.AT_ONCE
    delay_s: float = 0.0
    pause_s: float = 0.0
    """Before the client sends it."""
    end_position: int | None = None
    """In the socket's stream."""
    begun_s: float = 0.0
    started_s: float | None = None


class Socket(asyncio.Transport):
    """The node's side. A read takes as much as the protocol's buffer holds, and a pause is effective at once."""

    def __init__(self, protocol, on_output):
        super().__init__({"peername": ("127.0.0.1", 1)})
        self._loop = asyncio.get_running_loop()
        self._protocol, self._on_output = protocol, on_output
        self._is_reading, self._is_scheduled = True, False
        self.unread = bytearray()
        self.read_bytes = 0
        self.has_fin = self.is_closed = False
        self.changed = asyncio.Event()
        self.on_read = lambda: None

    def schedule_read(self):
        if not self._is_scheduled:
            self._is_scheduled = True
            self._loop.call_later(0.0001, self._read)

    def _read(self):
        self._is_scheduled = False
        if self.is_closed or not self._is_reading:
            return
        if self.unread:
            buffer = self._protocol.get_buffer(-1)
            count = min(len(buffer), len(self.unread))
            assert count
            buffer[:count] = self.unread[:count]
            del self.unread[:count]
            self.read_bytes += count
            self._protocol.buffer_updated(count)
            self.on_read()
            self.changed.set()
            self.schedule_read()
        elif self.has_fin:
            self._is_reading = False
            if not self._protocol.eof_received():
                self.close()

    def pause_reading(self):
        self._is_reading = False

    def resume_reading(self):
        self._is_reading = True
        self.schedule_read()

    def write(self, data):
        if not self.is_closed:
            self._on_output(bytes(data))
            self.changed.set()

    def writelines(self, list_of_data):
        self.write(b"".join(list_of_data))

    def get_write_buffer_size(self):
        return 0

    def set_write_buffer_limits(self, high=None, low=None):
        pass

    def is_closing(self):
        return self.is_closed

    def close(self, error=None):
        if not self.is_closed:
            self.is_closed = True
            self._loop.call_soon(self._protocol.connection_lost, error)
            self.changed.set()

    abort = close


class Client:
    def __init__(self, node, requests, bytes_per_s, ending, has_tls):
        self.requests, self.bytes_per_s, self.ending, self.has_tls = requests, bytes_per_s, ending, has_tls
        self.number = len(node.clients)
        self.started, self.responses = [], []
        self.retained_bytes = 0
        self._node, self._rng = node, Random(node.rng.random())
        self._output = bytearray()
        self._unsent, self._stream_bytes = deque(), 0
        self._handshake_bytes = 0
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = (
            _TLS_CLIENT.wrap_bio(self._incoming, self._outgoing, server_hostname="localhost") if has_tls else None
        )
        self._is_secured = False
        self.socket = None

    @property
    def complete_requests(self):
        return self.requests[:-1] if self.ending in (Ending.RESET, Ending.STALL) else self.requests

    @property
    def expected_responses(self):
        kinds = [each.handling for each in self.complete_requests] + [Handling.ENDLESS]
        return [n for n, kind in enumerate(kinds[: kinds.index(Handling.ENDLESS)]) if kind is not Handling.SILENT]

    @property
    def held_bytes(self):
        """The input that the node has read and not yet finished with, judged from outside."""
        if self.socket is None or self.socket.is_closed:
            return self.retained_bytes
        done = self.requests[self.started[-1]].end_position if self.started else self._handshake_bytes
        return max(self.socket.read_bytes - done, 0) + self.retained_bytes

    def body(self, number):
        header = _HEADER.pack(0, self.number, number)
        return header + (header * (self.requests[number].size // len(header)))[: self.requests[number].size - 6]

    async def run(self, start_s):
        await asyncio.sleep(start_s)
        protocol = self._node.factories[self.has_tls]()
        self.socket = socket = Socket(protocol, self._on_output)
        socket.on_read = self._node.on_read
        protocol.connection_made(socket)
        if self._tls is not None:
            await self._shake_hands()
        for number, request in enumerate(self.requests):
            if request.pause_s:
                await self._send()
                await asyncio.sleep(request.pause_s)
            request.begun_s = asyncio.get_running_loop().time()
            data = frame(self.body(number))
            if number == len(self.complete_requests):
                data = data[: self._rng.choice([2, 100, len(data) // 2, len(data) - 1]) % len(data)]
            self._queue(data)
            request.end_position = self._stream_bytes
        await self._end()
        await self._wait_for(lambda: False)

    async def _shake_hands(self):
        while not self._is_secured and not self.socket.is_closed:
            try:
                self._tls.do_handshake()
                self._is_secured = True  # The last message goes out together with the first requests.
                self._queue(b"")
            except ssl.SSLWantReadError:
                self._queue(b"")
                await self._send()
                await self._wait_for(lambda: self._incoming.pending)
            self._handshake_bytes = self._stream_bytes

    async def _end(self):
        if self.ending is Ending.WAIT:
            await self._send()
            await self._wait_for(lambda: len(self.responses) == len(self.expected_responses))
        if self._tls is not None and self.ending in (Ending.WAIT, Ending.CLOSE):
            self._is_secured = False
            self._incoming.read()
            with suppress(ssl.SSLError):
                self._tls.unwrap()
            self._queue(b"")
        await self._send()
        if self.ending is Ending.RESET:
            self.socket.close(ConnectionResetError())
        elif self.ending is not Ending.STALL:
            self.socket.has_fin = True
            self.socket.schedule_read()

    def _queue(self, data):
        if self._tls is not None:
            if data and self._is_secured:
                self._tls.write(data)
            data = self._outgoing.read()
        self._unsent.append(data)
        self._stream_bytes += len(data)

    async def _send(self):
        """Sends in pieces of random sizes, at the client's rate, while the node's receive buffer has room."""
        data, socket = memoryview(b"".join(self._unsent)), self.socket
        self._unsent.clear()
        while data and not socket.is_closed:
            await self._wait_for(lambda: len(socket.unread) < RECEIVE_BUFFER_BYTES)
            size = self._rng.choice([self._rng.randint(1, 9), self._rng.randint(1, 20_000), RECEIVE_BUFFER_BYTES])
            piece = data[: min(size, self.bytes_per_s, RECEIVE_BUFFER_BYTES - len(socket.unread))]
            await asyncio.sleep(len(piece) / self.bytes_per_s)
            socket.unread += piece
            socket.schedule_read()
            data = data[len(piece) :]

    async def _wait_for(self, condition):
        while not (condition() or self.socket.is_closed):
            self.socket.changed.clear()
            await self.socket.changed.wait()

    def _on_output(self, data):
        if self._tls is None:
            self._output += data
        else:
            self._incoming.write(data)
            with suppress(ssl.SSLWantReadError, ssl.SSLZeroReturnError):
                while self._is_secured and (plain := self._tls.read()):
                    self._output += plain
        while len(self._output) >= 6:
            self.responses.append(int.from_bytes(self._output[4:6]))
            del self._output[:6]


class Node:
    """A server whose handler does what the client's `Request` says."""

    def __init__(self, limits, seed=0):
        self.rng = Random(seed)
        self.server = Server(self._start, limits, virtual_time.current_clock(), None, on_login_failed=None)
        self.clients, self.factories, self.close_reasons = [], {}, []
        self.server.report_closed = lambda _, reason: self.close_reasons.append(reason)
        self.on_read = lambda: None
        self._tasks = []

    async def listen(self):
        for has_tls in (False, True):
            bound = virtual_time.bind_free_port()
            await self.server.listen(f"L{has_tls}", bound, security=_TLS if has_tls else OPEN)
            self.factories[has_tls] = bound.host.listeners[bound.port].factory
        return self

    def connect(self, requests, bytes_per_s=FAST, ending=Ending.WAIT, *, has_tls=False, start_s=0.0):
        client = Client(self, requests, bytes_per_s, ending, has_tls)
        self.clients.append(client)
        self._tasks.append(asyncio.create_task(client.run(start_s)))
        return client

    async def wait_for_closes(self, seconds):
        """Returns whether all connections have ended in this time."""
        done, pending = await asyncio.wait(self._tasks, timeout=seconds)
        for task in done:
            task.result()
        await asyncio.sleep(1)
        return not pending

    def _start(self, received, connection):
        loop = asyncio.get_running_loop()
        _, client_number, number = _HEADER.unpack_from(received)
        client, response = self.clients[client_number], answer([number.to_bytes(2)])
        request = client.requests[number]
        client.started.append(number if received == client.body(number) else None)
        request.started_s = loop.time()
        match request.handling:
            case Handling.AT_ONCE:
                return response
            case Handling.SILENT:
                return None
            case Handling.THROTTLED:
                connection.throttle(int(request.delay_s * 1000))
                return response
            case Handling.ENDLESS:
                return Parked(loop.create_future(), lambda _: response, cancel_on_disconnect=True)
            case Handling.PARKED:
                return Parked(loop.create_task(asyncio.sleep(request.delay_s)), lambda _: response, False)
        client.retained_bytes += request.size
        work = self._finish_later(client, request, response)
        if request.handling is Handling.BLOCKING:
            return work
        return Parked(loop.create_task(work), lambda _: response, False, retains_request=True)

    async def _finish_later(self, client, request, response):
        await asyncio.sleep(request.delay_s)
        client.retained_bytes -= request.size
        return response
