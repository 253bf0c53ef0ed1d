"""Opens connections. Of a host's several errors it raises the one that says most: that an address refused.

Counterpart: ClusterConnectionStates, which goes through a host's addresses in turn (KIP-302).
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
from collections.abc import Callable
from typing import TypeVar

from broker.environment.dns import resolver

P = TypeVar("P", bound=asyncio.BaseProtocol)


async def connect(make: Callable[[], P], host: str, port: int) -> P:
    """Opens a connection, with keepalive, for a firewall may forget a connection that is silent.

    Raises ConnectionRefusedError where a machine answered that there is no such listener, else some other OSError."""
    loop = asyncio.get_running_loop()
    failures: list[OSError] = []
    for address in await _addresses(host):
        try:
            transport, protocol = await loop.create_connection(make, address, port)
            opened = transport.get_extra_info("socket")
            if opened is not None:  # A simulated one has none.
                opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            return protocol
        except OSError as error:
            failures.append(error)
    refusals = [error for error in failures if isinstance(error, ConnectionRefusedError)]
    raise (refusals or failures)[0]


async def _addresses(host: str) -> list[str]:
    try:
        ipaddress.ip_address(host.partition("%")[0])
        return [host]
    except ValueError:
        return await resolver.resolve(host)


async def is_refused(host: str, port: int, timeout_s: float) -> bool:
    """Tells whether it is certain that nobody listens there. No answer at all is no certainty."""
    return await accepts(host, port, timeout_s) is False


async def accepts(host: str, port: int, timeout_s: float) -> bool | None:
    """Tells whether somebody listens there, or None where nothing tells."""
    try:
        async with asyncio.timeout(timeout_s):
            protocol = await connect(_HangUp, host, port)
    except ConnectionRefusedError:
        return False
    except OSError:
        return None
    protocol.hang_up()
    return True


class _HangUp(asyncio.Protocol):
    def __init__(self) -> None:
        self._transport: asyncio.BaseTransport | None = None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = transport

    def hang_up(self) -> None:
        if self._transport is not None:
            self._transport.close()
