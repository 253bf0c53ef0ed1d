"""Accepts new connections in batches.

In each iteration of the event loop, uvloop accepts only one connection per listener. On a busy node, that allows only a
few dozen connections per second. If many clients connected at once, the kernel's accept queue would overflow. Clients
would time out in that queue, and other nodes could not connect at all. So whenever the loop accepts a connection, the
acceptor also accepts the connections queued behind it. The acceptor ignores errors, such as a lack of descriptors; the
loop gets the same error on its next accept, and handles it.
"""

from __future__ import annotations

import asyncio
import math
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import Final

BATCH_MAX: Final = 128
"""The maximum number of connections that are accepted in one batch. Opening this many connections takes about 20 ms.
The value is also the smallest default length of the kernel's accept queue on any system.
"""
UNOPENED_MIN: Final = 8
"""How many connections the acceptor still accepts at a time when the server is at its connection limit.

The server then rejects these connections by closing them. A connection counts against this number from the time that it
is accepted until it is handed to the server.
"""

ProtocolFactory = Callable[[], asyncio.BaseProtocol]


class Acceptor:
    def __init__(self, backlog: int, monotonic: Callable[[], float], find_room: Callable[[], int]) -> None:
        """Creates the acceptor. `find_room` returns how many more connections the server's limits allow."""
        self._loop = asyncio.get_running_loop()
        self._batch_size = min(backlog, BATCH_MAX)
        self._monotonic = monotonic
        self._find_room = find_room
        self._unopened: set[asyncio.Task[None]] = set()
        self.behind_s = -math.inf
        """When the acceptor last reached the limit of one batch before it had emptied the kernel's accept queue. The
        queue may have overflowed then."""

    def accept(self, bound: socket.socket, make: ProtocolFactory) -> asyncio.BaseProtocol:
        """Returns the asyncio protocol for the connection that the event loop has accepted on `bound`. Also accepts a
        batch of further connections from the kernel's accept queue.
        """
        if isinstance(bound, socket.socket):  # A simulated listener has no accept queue.
            self._accept_batch(bound, make)
        return make()

    def _accept_batch(self, bound: socket.socket, make: ProtocolFactory) -> None:
        for _ in range(min(self._batch_size, max(self._find_room(), UNOPENED_MIN) - len(self._unopened))):
            try:
                connected, _ = bound.accept()
            except OSError:
                return
            task = self._loop.create_task(self._open(bound, connected, make))
            self._unopened.add(task)
            task.add_done_callback(self._unopened.discard)
        self.behind_s = self._monotonic()

    async def _open(self, bound: socket.socket, connected: socket.socket, make: ProtocolFactory) -> None:
        if bound.fileno() < 0:  # The listener has been closed since.
            connected.close()
            return
        try:
            await self._loop.connect_accepted_socket(make, connected)
        except OSError:  # The client has reset the connection.
            with suppress(OSError):
                connected.close()

    async def wait_until_opened(self) -> None:
        """Waits until all accepted sockets have been handed to the server."""
        if self._unopened:
            await asyncio.wait(self._unopened)
