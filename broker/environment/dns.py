"""Resolves host names. If the DNS lookup for one name hangs, it does not delay the lookups for other names.

`getaddrinfo` blocks and cannot be cancelled. The event loop has only two threads for such lookups. If the lookups of
one name hang, they soon occupy both threads, even after their callers have given up. So this module runs each lookup on
a thread of its own, and at most one lookup per name at a time. While DNS is slow or fails temporarily, the addresses
from the last successful lookup are used. They are no longer used once DNS says that the name does not exist.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import threading
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass
from typing import Final

FALLBACK_AFTER_S: Final = 0.5
"""How long a caller waits for DNS before it falls back to the addresses from the last successful lookup."""
LOOKUPS_MAX: Final = 256
NAMES_MAX: Final = 4096

logger = logging.getLogger(__name__)


@dataclass(slots=True)
class _Host:
    addresses: list[str] | None = None
    lookup: Future[list[str]] | None = None
    is_stale: bool = False
    """Whether `addresses` may be out of date, because a more recent DNS lookup has failed or timed out."""

    @property
    def is_resolving(self) -> bool:
        return self.lookup is not None and not self.lookup.done()


def _getaddrinfo(name: str) -> list[str]:
    found = socket.getaddrinfo(name.encode() if name.isascii() else name, None, type=socket.SOCK_STREAM)
    return list(dict.fromkeys(str(each[4][0]) for each in found))


class Resolver:
    def __init__(self, getaddrinfo: Callable[[str], list[str]] = _getaddrinfo) -> None:
        self._getaddrinfo = getaddrinfo
        self._hosts: dict[str, _Host] = {}
        self._threads = threading.Semaphore(LOOKUPS_MAX)

    def is_resolving(self, name: str) -> bool:
        """Whether a lookup of the name is running and no earlier address is known, so that callers have to wait."""
        host = self._hosts.get(name)
        return host is not None and host.addresses is None and host.is_resolving

    def last_addresses(self, name: str) -> list[str]:
        """Returns the addresses from the last successful lookup of `name`, without asking DNS. The list is empty if no
        lookup has succeeded."""
        host = self._hosts.get(name)
        return [] if host is None else host.addresses or []

    async def resolve(self, name: str) -> list[str]:
        """Returns the addresses of a host, in the order in which to try them. Raises `socket.gaierror`."""
        host = self._get_host(name)
        is_overdue = host.is_stale and host.is_resolving
        try:
            if host.lookup is None or host.lookup.done():
                host.lookup = self._start_lookup(name, host)
            async with asyncio.timeout(None if host.addresses is None else 0 if is_overdue else FALLBACK_AFTER_S):
                return await asyncio.wrap_future(host.lookup)
        except (TimeoutError, socket.gaierror) as error:
            addresses = host.addresses
            if addresses is None:
                raise
            if not host.is_stale:
                host.is_stale = True
                cause = error.strerror or "no response"
                logger.warning("DNS does not resolve %s (%s); using its last address, %s", name, cause, addresses[0])
            return addresses

    def _get_host(self, name: str) -> _Host:
        host = self._hosts.pop(name, _Host())
        self._hosts[name] = host  # The least recently used name comes first.
        if len(self._hosts) > NAMES_MAX:
            del self._hosts[next(key for key, each in self._hosts.items() if not each.is_resolving)]
        return host

    def _start_lookup(self, name: str, host: _Host) -> Future[list[str]]:
        if not self._threads.acquire(blocking=False):
            raise socket.gaierror(socket.EAI_AGAIN, f"{LOOKUPS_MAX} other names are waiting for DNS")
        lookup: Future[list[str]] = Future()
        lookup.set_running_or_notify_cancel()  # A caller that gives up must not cancel it for the others.
        # A daemon, so that the node stops without waiting for DNS.
        threading.Thread(target=self._run_lookup, args=(name, host, lookup), name="dns", daemon=True).start()
        return lookup

    def _run_lookup(self, name: str, host: _Host, lookup: Future[list[str]]) -> None:
        """Resolves a host name; runs on a thread of its own. Stores the addresses in `host`, even if all callers have
        stopped waiting."""
        try:
            addresses = self._getaddrinfo(name)
        except (OSError, ValueError) as error:
            failure = error if isinstance(error, socket.gaierror) else socket.gaierror(socket.EAI_FAIL, str(error))
            if failure.errno not in (socket.EAI_AGAIN, socket.EAI_FAIL):
                host.addresses = None  # They may belong to another host by now.
            self._threads.release()
            lookup.set_exception(failure)
        else:
            host.addresses = addresses
            if host.is_stale:
                host.is_stale = False
                logger.info("DNS resolves %s again", name)
            self._threads.release()
            lookup.set_result(addresses)


resolver: Final = Resolver()
"""The resolver that all nodes in this process share. Simulated nodes use IP addresses instead of host names, and never
call it."""
