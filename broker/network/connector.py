"""Opens outgoing connections. If all addresses of a host fail, it prefers to report a refused connection.

Counterpart: ClusterConnectionStates, which tries a host's addresses in turn (KIP-302).
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
from collections.abc import Callable
from typing import TypeVar

from broker.environment.dns import resolver
from common.tcp import choose_failure

P = TypeVar("P", bound=asyncio.BaseProtocol)


async def connect(make: Callable[[], P], host: str, port: int) -> P:
    """Opens a connection with TCP keepalive, because firewalls drop idle connections.

    Raises ConnectionRefusedError if the host has no such listener, and another OSError for other failures.
    """
    loop = asyncio.get_running_loop()
    failures: list[OSError] = []
    for address in await _addresses(host):
        try:
            transport, protocol = await loop.create_connection(make, address, port)
            opened = transport.get_extra_info("socket")
            if opened is not None:  # A simulated connection has no socket.
                opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
            return protocol
        except OSError as error:
            failures.append(error)
    raise choose_failure(failures)


async def _addresses(host: str) -> list[str]:
    try:
        ipaddress.ip_address(host.partition("%")[0])
        return [host]
    except ValueError:
        return await resolver.resolve(host)


async def is_refused(host: str, port: int, timeout_s: float) -> bool:
    """Whether it is certain that nothing listens at the address. A timeout is not enough."""
    return await accepts(host, port, timeout_s) is False


async def accepts(host: str, port: int, timeout_s: float) -> bool | None:
    """Whether something listens at the address; None if that is unknown."""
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
