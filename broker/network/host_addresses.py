"""The addresses of hosts that settings name, for limits that hold by address.

What is written as an address is known at once. Names are looked up on a thread, for that may take long, and once only.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable

from broker.network.sockets import address_of, addresses_of

log = logging.getLogger(__name__)


class HostAddresses:
    def __init__(self, setting: str, on_found: Callable[[], None]) -> None:
        """`setting` is for the log. `on_found` is called when the addresses of a name have come."""
        self.found: dict[str, frozenset[str]] = {}
        """The addresses by host, as `address_of` writes them; what was written as an address comes before names."""
        self._setting = setting
        self._on_found = on_found
        self._asked: set[str] = set()
        self._looking_up: set[asyncio.Task[None]] = set()

    def find(self, host: str) -> None:
        """Finds the addresses of a host, however long that takes. Raises OSError or UnicodeError."""
        self.found[host] = addresses_of(host)
        self._asked.add(host)

    def ask_for(self, hosts: Iterable[str]) -> None:
        """Finds the addresses of those hosts that nobody has asked for yet."""
        for host in [each for each in hosts if each not in self._asked]:
            self._asked.add(host)
            try:
                self.found[host] = addresses_of(host, only_literal=True)
            except (OSError, UnicodeError):
                task = asyncio.get_running_loop().create_task(self._look_up(host))
                self._looking_up.add(task)
                task.add_done_callback(self._looking_up.discard)

    def forget(self) -> None:
        """Has all hosts looked up anew that are asked for from now on."""
        self.close()
        self.found.clear()
        self._asked.clear()

    def close(self) -> None:
        for task in self._looking_up:
            task.cancel()

    async def _look_up(self, name: str) -> None:
        from broker.environment.dns import resolver  # Most nodes never look up a name.

        try:
            self.found[name] = frozenset(map(address_of, await resolver.resolve(name)))
        except OSError as error:
            log.error("%s: %s has no effect, because DNS does not resolve it: %s", self._setting, name, error)
        else:
            self._on_found()
