"""Keeps the probes of other nodes out of a server's metrics, limits and log.

A probe connects, and closes without sending anything (`broker/cluster/peer_probes.py`). It cannot be recognized by its
address, which it may share with a proxy or a client. So this filter holds every new connection until its first bytes
arrive, and only then hands it to the server.

The server's connection limits do not cover held connections, so holding is limited in two ways. A connection that sends
nothing is handed over after a moment anyway. And if many connections are already held, new ones are handed over at
once.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final, cast

from broker.network.server.receiver import SPARING_BYTES

WAIT_S: Final = 1.0
WAITING_MAX: Final = 32
_FIRST_BYTES: Final = memoryview(bytearray(SPARING_BYTES))
"""The shared buffer for a new connection's first bytes. The buffer is small, because request memory may be full. Its
content is valid only until the end of the current socket callback.
"""

ProtocolFactory = Callable[[], asyncio.BufferedProtocol]


class ProbeFilter:
    def __init__(self, expects_probes: Callable[[], bool] | None) -> None:
        self._expects_probes = expects_probes
        self._waiting: dict[_SilentConnection, None] = {}

    def accept(self, make: ProtocolFactory) -> asyncio.BaseProtocol:
        """Returns the protocol for a new connection. `make` is called once the connection has turned out not to be a
        probe. (A probe is another broker's reachability test, which connects and closes without sending anything.)
        """
        if len(self._waiting) >= WAITING_MAX or self._expects_probes is None or not self._expects_probes():
            return make()
        return _SilentConnection(make, self._waiting)

    def release_all(self) -> None:
        """Releases the connections that this filter still holds, so that the server gets them and can close them."""
        for each in list(self._waiting):
            each.release()


class _SilentConnection(asyncio.BufferedProtocol):
    def __init__(self, make: ProtocolFactory, waiting: dict[_SilentConnection, None]) -> None:
        self._make = make
        self._waiting = waiting

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        # The loop may accept a whole burst before it reports the first of them.
        wait_s = WAIT_S if len(self._waiting) < WAITING_MAX else 0
        self._timer = asyncio.get_running_loop().call_later(wait_s, self.release)
        self._waiting[self] = None

    def connection_lost(self, exc: Exception | None) -> None:
        self._stop_waiting()

    def get_buffer(self, sizehint: int) -> memoryview:
        return _FIRST_BYTES

    def buffer_updated(self, nbytes: int) -> None:
        self.release(bytes(_FIRST_BYTES[:nbytes]))

    def release(self, data: bytes = b"") -> None:
        self._stop_waiting()
        if self._transport.is_closing():
            return
        protocol = self._make()
        self._transport.set_protocol(protocol)
        protocol.connection_made(self._transport)
        rest = memoryview(data)
        while rest and not self._transport.is_closing():
            with memoryview(protocol.get_buffer(len(rest))) as buffer:
                size = min(len(buffer), len(rest))
                buffer[:size] = rest[:size]
            rest = rest[size:]
            protocol.buffer_updated(size)

    def _stop_waiting(self) -> None:
        self._timer.cancel()
        self._waiting.pop(self, None)
