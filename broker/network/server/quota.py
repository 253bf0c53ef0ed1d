"""How many connections a node serves, of whom, and how many new ones a second.

At `max.connections`, the node's or a listener's, new connections wait until a place is free; above
`max.connections.per.ip` they are refused. One too many in a second waits for its turn
(`max.connection.creation.rate`). What clients use up does not hold brokers up: where brokers have a listener of their
own, it has only its own limits, and the node's other listeners make room for it.

Counterpart: ConnectionQuotas, whose acceptors wait while connections queue up in the kernel. Here they are accepted,
and wait by name: who leaves meanwhile is noticed, and no listener waits for another.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Final, Generic, NamedTuple, Protocol, TypeVar

TURN_WAIT_MAX_S: Final = 30.0
"""How long a connection may wait for its turn: as long as clients wait for an answer (`request.timeout.ms`)."""
WAITING_MAX: Final = 4096
NO_LIMIT: Final = -1


class ListenerLimits(NamedTuple):
    """The limits of one listener; -1 stands for no limit of its own."""

    max_connections: int = NO_LIMIT
    max_creation_rate: int = NO_LIMIT


class ConnectionLimits(NamedTuple):
    """The limits of a node. They are inclusive; -1 stands for none."""

    max_connections: int = NO_LIMIT
    max_per_ip: int = NO_LIMIT
    per_ip_overrides: Mapping[str, int] = MappingProxyType({})
    """The limits of single hosts, by address, as `address_of` writes it."""
    max_creation_rate: int = NO_LIMIT
    of_listeners: Mapping[str, ListenerLimits] = MappingProxyType({})
    protected_listener: str | None = None
    """The listener that only brokers use, where clients have others. The node's own limits do not hold it up."""
    max_waiting: int = WAITING_MAX


class QuotaConnection(Protocol):
    """What the quota needs of a connection."""

    listener_name: str
    client_host: str
    is_admitted: bool


G = TypeVar("G", bound=QuotaConnection)


class ConnectionQuota(Generic[G]):
    def __init__(self, limits: ConnectionLimits) -> None:
        self.limits = limits
        self.is_open = True
        """Whether new connections get places. While it is false, all of them wait."""
        self.count = 0
        """How many connections have a place."""
        self.refused = 0
        self._by_ip: Counter[str] = Counter()
        """How many connections each host has, those that wait included."""
        self._by_listener: Counter[str] = Counter()
        self._paces: dict[str, RateLimiter] = {}
        self._waiting: dict[str, dict[G, int]] = {}
        """The connections that wait, by listener, each with the number of its arrival."""
        self._arrivals = 0

    @property
    def waiting(self) -> int:
        return sum(map(len, self._waiting.values()))

    def refusal(self, host: str) -> str | None:
        """Returns why a connection from this host is refused; None if it may come in, or wait."""
        limit = self.limits.per_ip_overrides.get(host, self.limits.max_per_ip)
        if self._by_ip[host] >= limit >= 0:
            self.refused += 1
            return f"{self._by_ip[host]} connections of {host} are open, no more are allowed (max.connections.per.ip)"
        if self.waiting >= self.limits.max_waiting:
            self.refused += 1
            return f"{self.waiting} connections wait for a place already (max.connections)"
        return None

    def arrive(self, connection: G) -> None:
        """Counts a new connection. `leave` has to follow in the end."""
        self._by_ip[connection.client_host] += 1

    def enter(self, connection: G) -> bool:
        """Gives a connection a place, and tells whether there was one. If not, it waits until `admitted` names it."""
        if self._has_capacity(connection.listener_name):
            self._admit(connection)
        else:
            self._arrivals += 1
            self._waiting.setdefault(connection.listener_name, {})[connection] = self._arrivals
        return connection.is_admitted

    def leave(self, connection: G) -> None:
        host = connection.client_host
        self._by_ip[host] -= 1
        if not self._by_ip[host]:
            del self._by_ip[host]
        if connection.is_admitted:
            connection.is_admitted = False
            self.count -= 1
            self._by_listener[connection.listener_name] -= 1
        else:
            self._waiting.get(connection.listener_name, {}).pop(connection, None)

    def admitted(self) -> Iterator[G]:
        """Yields the connections that have waited and now have a place, in the order in which they came."""
        while True:
            first = [
                (number, connection)
                for name, waiting in self._waiting.items()
                if waiting and self._has_capacity(name)
                for connection, number in [next(iter(waiting.items()))]
            ]
            if not first:
                return
            connection = min(first, key=lambda each: each[0])[1]
            del self._waiting[connection.listener_name][connection]
            self._admit(connection)
            yield connection

    def delay_s(self, listener_name: str, now_s: float) -> float:
        """Returns how long a new connection has to wait for its turn.

        That is infinite if it would be so long that no client waits. The connection then takes no turn from later
        ones."""
        rates = {listener_name: self.limits.of_listeners.get(listener_name, _UNLIMITED).max_creation_rate}
        if listener_name != self.limits.protected_listener:
            rates[""] = self.limits.max_creation_rate
        delays = [
            self._paces.setdefault(name, RateLimiter()).delay_s(rate, now_s)
            for name, rate in rates.items()
            if rate >= 0
        ]
        return max(delays, default=0.0)

    @property
    def excess(self) -> int:
        """How many connections are one too many, because brokers came or because the limit has become lower."""
        limit = self.limits.max_connections
        return max(self.count - limit, 0) if limit >= 0 else 0

    def _has_capacity(self, listener_name: str) -> bool:
        limits = self.limits
        of_listener = limits.of_listeners.get(listener_name, _UNLIMITED).max_connections
        if not self.is_open or self._by_listener[listener_name] >= of_listener >= 0:
            return False
        return listener_name == limits.protected_listener or not self.count >= limits.max_connections >= 0

    def _admit(self, connection: G) -> None:
        connection.is_admitted = True
        self.count += 1
        self._by_listener[connection.listener_name] += 1


class RateLimiter:
    """Gives out turns at a rate: first as many at once as there are in a second, then one after the other."""

    def __init__(self) -> None:
        self._next_s = 0.0

    def delay_s(self, rate: int, now_s: float) -> float:
        """Takes the next turn, and returns how long it is until then. A rate of 0 gives one turn a second, as Kafka's
        longest delay does."""
        rate = max(rate, 1)
        turn_s = max(self._next_s, now_s - 1.0 + 1.0 / rate)
        if turn_s - now_s > TURN_WAIT_MAX_S:
            return math.inf
        self._next_s = turn_s + 1.0 / rate
        return max(turn_s - now_s, 0.0)


_UNLIMITED: Final = ListenerLimits()
