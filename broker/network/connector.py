"""Opens outgoing connections.

A host may have several addresses. Kafka tries them in turn (ClusterConnectionStates, KIP-302). Here the attempts
overlap (Happy Eyeballs, RFC 8305): if one address does not respond, the next is tried after a short delay. If all
addresses fail, "connection refused" is reported in preference to any other error.
"""

from __future__ import annotations

import asyncio
import ipaddress
import os
import socket
from collections import deque
from collections.abc import Callable

from broker.environment.dns import resolver
from common.tcp import NEXT_ADDRESS_S, choose_failure


async def connect[P: asyncio.BaseProtocol](make: Callable[[], P], host: str, port: int) -> P:
    """Opens a TCP connection, and returns the protocol object that `make` has created for it. Keepalive is enabled,
    because firewalls drop idle connections.

    Raises ConnectionRefusedError if nothing listens on the port, and another OSError for other failures.
    """
    loop = asyncio.get_running_loop()
    addresses = await _addresses(host)
    if len(addresses) == 1:
        transport, protocol = await loop.create_connection(make, addresses[0], port)
    else:
        transport, protocol = await loop.create_connection(make, sock=await _connect_to_any(addresses, port))
    opened = transport.get_extra_info("socket")
    if opened is not None:  # A simulated connection has no socket.
        opened.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    return protocol


async def _connect_to_any(addresses: list[str], port: int) -> socket.socket:
    untried = deque(addresses)
    attempts: list[asyncio.Task[socket.socket]] = []
    failures: list[OSError] = []
    try:
        while untried or attempts:
            if untried:
                attempts.append(asyncio.create_task(_connect_socket(untried.popleft(), port)))
            timeout_s = NEXT_ADDRESS_S if untried else None
            ended, _ = await asyncio.wait(attempts, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
            for attempt in ended:
                attempts.remove(attempt)
                try:
                    return attempt.result()
                except OSError as error:
                    failures.append(error)
    finally:
        for attempt in attempts:
            if not attempt.cancel() and not attempt.cancelled() and attempt.exception() is None:
                attempt.result().close()
    raise choose_failure(failures)


async def _connect_socket(address: str, port: int) -> socket.socket:
    attempt = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
    try:
        attempt.setblocking(False)
        attempt.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        await asyncio.get_running_loop().sock_connect(attempt, (address, port))
    except BaseException as error:
        attempt.close()
        if isinstance(error, OSError) and error.errno:
            raise OSError(error.errno, os.strerror(error.errno)) from None  # The loop's text omits the cause.
        raise
    return attempt


async def _addresses(host: str) -> list[str]:
    try:
        ipaddress.ip_address(host.partition("%")[0])
        return [host]
    except ValueError:
        return await resolver.resolve(host)


async def is_refused(host: str, port: int, timeout_s: float) -> bool:
    """Whether the address refuses connections, which shows that nothing listens there. A timeout gives False."""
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
