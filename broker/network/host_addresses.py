"""Resolves host names for the settings that limit connections by client address.

Hosts that are given as IP addresses need no lookup. Each host name is resolved once, on a thread.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable

from broker.network.sockets import address_of, addresses_of

logger = logging.getLogger(__name__)


class HostAddresses:
    def __init__(self, setting: str, on_found: Callable[[], None]) -> None:
        """Creates an empty cache. `setting` is the config key that lists the hosts, and appears in log messages.
        `on_found` is called when a host name has been resolved.
        """
        self.found: dict[str, frozenset[str]] = {}
        """The IP addresses of each host, in the format of `address_of`. Hosts that are given as IP addresses come
        before hosts that are given by name."""
        self._setting = setting
        self._on_found = on_found
        self._requested: set[str] = set()
        self._looking_up: set[asyncio.Task[None]] = set()

    def find(self, host: str) -> None:
        """Resolves a host name, and blocks until the lookup has finished. Raises OSError or UnicodeError."""
        self.found[host] = addresses_of(host)
        self._requested.add(host)

    def ask_for(self, hosts: Iterable[str]) -> None:
        """Starts resolving `hosts` in the background. Skips hosts that an earlier call has already asked for."""
        for host in [each for each in hosts if each not in self._requested]:
            self._requested.add(host)
            try:
                self.found[host] = addresses_of(host, only_literal=True)
            except OSError, UnicodeError:
                task = asyncio.get_running_loop().create_task(self._look_up(host))
                self._looking_up.add(task)
                task.add_done_callback(self._looking_up.discard)

    def forget(self) -> None:
        """Clears the cached addresses, so that `ask_for` resolves every host again."""
        self.close()
        self.found.clear()
        self._requested.clear()

    def close(self) -> None:
        for task in self._looking_up:
            task.cancel()

    async def _look_up(self, name: str) -> None:
        from broker.environment.dns import resolver  # Most nodes never look up a name.

        try:
            self.found[name] = frozenset(map(address_of, await resolver.resolve(name)))
        except OSError as error:
            logger.error("%s: %s has no effect, because DNS does not resolve it: %s", self._setting, name, error)
        else:
            self._on_found()
