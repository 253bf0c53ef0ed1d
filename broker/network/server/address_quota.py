"""Limits the rate of new connections from each IP address (KIP-612). The limits come from the cluster metadata.

A connection over the limit is accepted but not served, and is closed after the throttle time. If it were closed
immediately, the client would reconnect immediately. A connection over the limit does not count towards the rate.
Counterpart: ConnectionQuotas, whose acceptor also delays the close.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from typing import Final

from broker.environment.environment import Clock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import IP, MetadataImage, QuotaEntity
from broker.metadata.publishers import LoaderManifest, LongWork, work_on_changes
from broker.network.host_addresses import HostAddresses
from broker.network.sockets import addresses_of
from broker.security.quotas.rates import Rate, Windows

KEY: Final = "connection_creation_rate"
TRACKED_MAX: Final = 10_000
"""The maximum number of IP addresses whose connection rate is tracked. Beyond that, the least recently used address is
forgotten."""


class AddressQuota:
    def __init__(self, windows: Windows, clock: Clock) -> None:
        self._windows = windows
        self._clock = clock
        self._default: float | None = None
        self._limits: dict[str, float] = {}
        """The connection rate limits of individual IP addresses, keyed in the format of `address_of`."""
        self._limits_of_names: dict[str, float] = {}
        self._hosts = HostAddresses(KEY, self._apply_names)
        self._limits_by_name: dict[str, float] = {}
        """The connection rate limits that were set for host names, keyed by the resolved IP addresses. A limit that was
        set directly for an IP address takes precedence."""
        self._rates: dict[str, Rate] = {}
        """The connection rate of each address, least recently used first."""

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> LongWork | None:
        if delta.client_quotas_delta is None:
            return None
        changed = [entity for entity in delta.client_quotas_delta.changes if entity[0][0] == IP]
        return work_on_changes(self._change(changed, image), len(changed), self._clock)

    def _change(self, changed: Iterable[QuotaEntity], image: MetadataImage) -> Generator[None]:
        names = False
        for entity in changed:
            ((_, host),) = entity
            limit = image.client_quotas.entities.get(entity, {}).get(KEY)
            if host is None:
                self._default = limit
            else:
                names |= self._change_host(host, limit)
            yield
        if names:
            self._hosts.forget()
            self._hosts.ask_for(self._limits_of_names)
            self._apply_names()

    def _change_host(self, host: str, limit: float | None) -> bool:
        """Sets the connection rate limit of a host, or removes the limit if `limit` is None.

        Returns True if `host` is a name that still has to be resolved.
        """
        try:
            (address,) = addresses_of(host, only_literal=True)
        except OSError, UnicodeError:
            limits, key, is_name = self._limits_of_names, host, True
        else:
            limits, key, is_name = self._limits, address, False
        limits.pop(key, None)
        if limit is not None:
            limits[key] = limit
        return is_name

    def _apply_names(self) -> None:
        self._limits_by_name = {}
        for host, addresses in self._hosts.found.items():
            for address in addresses:
                self._limits_by_name.setdefault(address, self._limits_of_names[host])

    def throttle_ms(self, address: str) -> int:
        """Returns the throttle time for a new connection from the address, or 0 if the connection is within the quota.
        A throttled connection does not count towards the rate.
        """
        limit = self._limits.get(address, self._limits_by_name.get(address, self._default))
        if limit is None:
            return 0
        now_ms = int(self._clock.monotonic() * 1000)
        rates = self._rates
        rate = rates.pop(address, None)
        if rate is None:
            if len(rates) >= TRACKED_MAX:
                del rates[next(iter(rates))]
            rate = Rate(self._windows)
        rates[address] = rate
        rate.record(1, now_ms)
        throttle_ms = min(rate.throttle_ms(limit, now_ms), self._windows.length_ms)
        if throttle_ms:
            rate.record(-1, now_ms)
        return throttle_ms

    def close(self) -> None:
        self._hosts.close()
