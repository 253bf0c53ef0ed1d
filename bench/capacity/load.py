"""The load generator: non-blocking connections, and operations that run on them concurrently.

An operation is a generator. It sends with `Connection.send`, and `response = yield connection` waits for that
connection's next response. It raises if a response is wrong, so only served requests are counted. Operations that share
a connection get its responses in the order in which they began to wait, which pipelines their requests.
"""

from __future__ import annotations

import select
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable, Generator, Sequence
from typing import Final

RECEIVE_BYTES: Final = 65536
RESPONSE_TIMEOUT_S: Final = 60.0
_WOULD_BLOCK: Final = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)

Steps = Generator["Connection", bytes]
Operation = Callable[[], Steps]


class ResponseError(Exception):
    """A response is missing, has an error code, or is not the expected one."""


class Connection:
    """Responses include their size field. Of each, only the first `RECEIVE_BYTES` or so are kept: the kernel discards
    the rest, because copying them would make the load generator slower than the broker."""

    def __init__(self, load: LoadGenerator, port: int, tls: ssl.SSLContext | None) -> None:
        self._load = load
        self._socket = socket.socket()
        self._socket.connect(("127.0.0.1", port))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls is not None:
            self._socket = tls.wrap_socket(self._socket, server_hostname="localhost")
        self._socket.setblocking(False)
        self._discard_flags = socket.MSG_TRUNC if tls is None else 0
        self._unsent: deque[bytes | memoryview] = deque()
        self._received = b""
        self._bytes_to_discard = 0
        self.descriptor = self._socket.fileno()
        self.responses: deque[bytes] = deque()
        self.waiting: deque[tuple[Operation, Steps]] = deque()

    def send(self, frame: bytes) -> None:
        self._unsent.append(frame)
        if len(self._unsent) == 1 and not self._send_unsent():
            self._load.poller.modify(self.descriptor, select.EPOLLIN | select.EPOLLOUT)

    def on_writable(self) -> None:
        if self._send_unsent():
            self._load.poller.modify(self.descriptor, select.EPOLLIN)

    def _send_unsent(self) -> bool:
        """Returns whether everything was sent."""
        unsent = self._unsent
        while unsent:
            try:
                sent = self._socket.send(unsent[0])
            except _WOULD_BLOCK:
                return False
            if sent == len(unsent[0]):
                unsent.popleft()
            else:
                unsent[0] = memoryview(unsent[0])[sent:]
        return True

    def on_readable(self) -> None:
        try:
            if not self._bytes_to_discard:
                self._receive()
            while self._bytes_to_discard:
                self._discard()
        except _WOULD_BLOCK:
            pass

    def _receive(self) -> None:
        data = self._socket.recv(RECEIVE_BYTES)
        if not data:
            raise ResponseError("the broker closed the connection")
        data = self._received + data
        while len(data) >= (size := 4 + int.from_bytes(data[:4])):
            self.responses.append(data[:size])
            data = data[size:]
        self._received = data
        if len(data) >= RECEIVE_BYTES:
            self._bytes_to_discard = size - len(data)

    def _discard(self) -> None:
        scratch = self._load.scratch
        count = self._socket.recv_into(scratch, min(self._bytes_to_discard, len(scratch)), self._discard_flags)
        if not count:
            raise ResponseError("the broker closed the connection")
        self._bytes_to_discard -= count
        if not self._bytes_to_discard:
            self.responses.append(self._received)
            self._received = b""

    def close(self) -> None:
        del self._load.connections[self.descriptor]
        self._socket.close()


class LoadGenerator:
    """The connections of one row to one server."""

    def __init__(self) -> None:
        self.poller = select.epoll()
        self.connections: dict[int, Connection] = {}
        self.scratch = bytearray(1 << 21)
        self._completed = 0
        self._running = 0
        self._deadline = 0.0

    def connect(self, port: int, tls: ssl.SSLContext | None = None) -> Connection:
        connection = Connection(self, port, tls)
        self.connections[connection.descriptor] = connection
        self.poller.register(connection.descriptor, select.EPOLLIN)
        return connection

    def run(self, operations: Sequence[Operation], seconds: float) -> int:
        """Repeats each operation for `seconds`, but at least once. Returns the number of repetitions of all."""
        self._completed, self._running = 0, len(operations)
        self._deadline = time.monotonic() + seconds
        for operation in operations:
            steps = operation()
            next(steps).waiting.append((operation, steps))
        for connection in list(self.connections.values()):
            self._deliver(connection)
        while self._running:
            events = self.poller.poll(RESPONSE_TIMEOUT_S)
            if not events:
                raise ResponseError(f"no response for {RESPONSE_TIMEOUT_S:.0f} s")
            for descriptor, event in events:
                connection = self.connections[descriptor]
                if event & select.EPOLLOUT:
                    connection.on_writable()
                if event != select.EPOLLOUT:
                    connection.on_readable()
                    self._deliver(connection)
        return self._completed

    def _deliver(self, connection: Connection) -> None:
        ready = [connection]
        while ready:
            connection = ready.pop()
            while connection.responses and connection.waiting:
                operation, steps = connection.waiting.popleft()
                try:
                    awaited = steps.send(connection.responses.popleft())
                except StopIteration:
                    self._completed += 1
                    if time.monotonic() >= self._deadline:
                        self._running -= 1
                        continue
                    steps = operation()
                    awaited = next(steps)
                awaited.waiting.append((operation, steps))
                if awaited.responses:
                    ready.append(awaited)

    def close(self) -> None:
        for connection in list(self.connections.values()):
            connection.close()
        self.poller.close()
