"""Reads a socket's remaining input when the peer has closed the connection and thereby made a write fail.

The problem arises when a peer sends requests, and closes without waiting for the responses:

1. This node sends a response, and the peer's kernel answers with a TCP reset.
2. This node's next write fails with EPIPE.
3. The event loop closes the socket, although this node has not read all of the peer's requests yet.

This module reads these remaining requests, so that they still take effect. It does so only after EPIPE, which shows
that the peer closed the connection normally. If the peer has aborted the connection, Linux reports ECONNRESET instead.
"""

from __future__ import annotations

import asyncio
import os
import socket
from collections.abc import Iterable
from typing import Any, cast

from protocol.wire import Buffer


def take_over_input(
    lost: asyncio.BaseTransport, error: Exception | None, protocol: asyncio.BufferedProtocol
) -> asyncio.Transport | None:
    """Returns a transport that delivers the requests still left in the socket of a lost connection. Returns None if the
    peer did not close the connection in an orderly way.

    Call this in `connection_lost`, because the socket is closed right after that.
    """
    sock = lost.get_extra_info("socket") if isinstance(error, BrokenPipeError) else None
    if sock is None:
        return None
    try:
        return cast(asyncio.Transport, _UnreadInputTransport(os.dup(sock.fileno()), protocol))
    except OSError:
        return None


class _UnreadInputTransport:
    """A read-only transport for the input that is left in a socket after the peer has closed it. It discards all
    writes, and starts paused. No further bytes can arrive, so a read never has to wait.
    """

    def __init__(self, descriptor: int, protocol: asyncio.BufferedProtocol) -> None:
        self._socket = socket.socket(fileno=descriptor)
        self._protocol: asyncio.BufferedProtocol | None = protocol
        self._loop = asyncio.get_running_loop()
        self._next_read: asyncio.Handle | None = None

    def pause_reading(self) -> None:
        if self._next_read is not None:
            self._next_read.cancel()
            self._next_read = None

    def resume_reading(self) -> None:
        if self._next_read is None and self._protocol is not None:
            self._next_read = self._loop.call_soon(self._read, self._protocol)

    def _read(self, protocol: asyncio.BufferedProtocol) -> None:
        self._next_read = None
        try:
            count = os.readv(self._socket.fileno(), [protocol.get_buffer(-1)])
        except OSError:
            count = 0
        if count:
            self.resume_reading()
            protocol.buffer_updated(count)
        elif not protocol.eof_received():
            self.close()

    def close(self) -> None:
        protocol, self._protocol = self._protocol, None
        if protocol is not None:
            self.pause_reading()
            self._socket.close()
            self._loop.call_soon(protocol.connection_lost, None)

    abort = close

    def is_closing(self) -> bool:
        return self._protocol is None

    def write(self, data: Buffer) -> None:
        """Discards the data, because the peer has closed the connection."""

    def writelines(self, parts: Iterable[Buffer]) -> None:
        """Discards the parts, because the peer has closed the connection."""

    def get_write_buffer_size(self) -> int:
        return 0

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        """Does nothing, because this transport buffers no writes."""

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        return self._socket if name == "socket" else default
