"""Simulates network partitions between nodes, without privileges on the host.

A simulated partition is called a *cut*. Each node's event loop applies the cut to the connections that this node opens.
During a cut, writes are buffered, nothing is read, new connections hang, and neither side gets an error. When the cut
ends, the traffic continues, as it does after TCP retransmissions.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from typing import Any, cast

try:
    import uvloop

    _Loop: Any = uvloop.Loop
except ImportError:
    _Loop = asyncio.SelectorEventLoop


class LinkLoop(_Loop):  # type: ignore[misc]  # uvloop has no types
    """An event loop that can block its outgoing connections to some ports, to simulate a network partition."""

    def __init__(self) -> None:
        super().__init__()
        self._cut_ports: frozenset[int] = frozenset()
        self._links: set[_Link] = set()
        self._has_changed = asyncio.Event()

    def cut(self, ports: Iterable[int]) -> None:
        """Blocks the connections to these ports, and unblocks all others."""
        self._cut_ports = frozenset(ports)
        for link in tuple(self._links):
            link.set_cut(link.port in self._cut_ports)
        self._has_changed.set()
        self._has_changed = asyncio.Event()

    async def create_connection(
        self, make: Callable[[], Any], host: str | None = None, port: int | None = None, **options: Any
    ) -> Any:
        while port in self._cut_ports:
            await self._has_changed.wait()
        user = make()
        if port is None or not isinstance(user, asyncio.BufferedProtocol):  # Other protocols only probe for a listener.
            return await super().create_connection(lambda: user, host, port, **options)
        link = _Link(user, port, self._links)
        transport, _ = await super().create_connection(lambda: link, host, port, **options)
        # Not in `connection_made`: after a cancelled connect, uvloop never calls `connection_lost`.
        if not transport.is_closing():
            self._links.add(link)
            link.set_cut(port in self._cut_ports)
        return transport, user


class _Link(asyncio.BufferedProtocol):
    """A proxy between a connection and its asyncio protocol.

    The proxy holds back all traffic during a simulated network partition.
    """

    def __init__(self, user: asyncio.BufferedProtocol, port: int, links: set[_Link]) -> None:
        self.port = port
        self._user = user
        self._links = links
        self._transport: Any = None
        self._is_cut = False
        self._is_given_up = False
        """Whether this side closed the connection during a simulated network partition.

        The peer sees the close only after the partition ends.
        """
        self._unsent: list[Any] = []

    def set_cut(self, is_cut: bool) -> None:
        if is_cut is self._is_cut:
            return
        self._is_cut = is_cut
        if is_cut:
            self._transport.pause_reading()
            return
        if self._transport.is_closing():
            return
        if self._is_given_up:
            self._transport.abort()
            return
        unsent, self._unsent = self._unsent, []
        self._transport.writelines(unsent)
        self._transport.resume_reading()

    # The protocol.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport
        self._user.connection_made(cast(asyncio.Transport, _LinkTransport(self, transport)))

    def connection_lost(self, error: Exception | None) -> None:
        self._links.discard(self)
        if not self._is_given_up:
            self._user.connection_lost(error)

    def get_buffer(self, sizehint: int) -> Any:
        return self._user.get_buffer(sizehint)

    def buffer_updated(self, nbytes: int) -> None:
        self._user.buffer_updated(nbytes)

    def eof_received(self) -> bool | None:
        return self._user.eof_received()

    def pause_writing(self) -> None:
        self._user.pause_writing()

    def resume_writing(self) -> None:
        self._user.resume_writing()

    # The transport.

    def send(self, parts: Iterable[Any]) -> None:
        if self._is_cut:
            self._unsent += parts
        else:
            self._transport.writelines(parts)

    def end(self, close: Callable[[], None]) -> None:
        if not self._is_cut:
            close()
        elif not self._is_given_up:
            self._is_given_up = True
            asyncio.get_running_loop().call_soon(self._user.connection_lost, None)


class _LinkTransport:
    """Wraps a connection's transport, and passes calls of `write` and `close` to a `_Link`. The `_Link` delays them
    during a simulated network partition. All other calls go straight to the real transport.
    """

    def __init__(self, link: _Link, transport: Any) -> None:
        self._link = link
        self._transport = transport

    def write(self, data: Any) -> None:
        self._link.send([data])

    def writelines(self, parts: Iterable[Any]) -> None:
        self._link.send(parts)

    def close(self) -> None:
        self._link.end(self._transport.close)

    def abort(self) -> None:
        self._link.end(self._transport.abort)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._transport, name)
