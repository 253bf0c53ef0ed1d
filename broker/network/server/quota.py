"""Limits on the number of connections and on their creation rate.

At the node's or a listener's `max.connections`, new connections wait; above `max.connections.per.ip` they are rejected.
Above `max.connection.creation.rate` they are delayed.

Clients cannot lock out brokers. If brokers have a listener of their own, the node-wide limits do not apply to it. A new
connection on that listener is admitted even if the node has reached `max.connections`. To make room, the node closes a
connection on another listener.

Counterpart: ConnectionQuotas, whose acceptors block while connections queue in the kernel. Barnabas accepts the
connections and queues them itself, so that disconnects are noticed and no listener blocks another.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Iterator, Mapping
from types import MappingProxyType
from typing import Final, NamedTuple, Protocol

TURN_WAIT_MAX_S: Final = 30.0
"""The longest time that the rate limit may delay a new connection. It equals the clients' default
`request.timeout.ms`."""
WAITING_MAX: Final = 4096
NO_LIMIT: Final = -1


class ListenerLimits(NamedTuple):
    """The connection limits of one listener. A value of -1 means that the listener sets no limit of its own."""

    max_connections: int = NO_LIMIT
    max_creation_rate: int = NO_LIMIT


class ConnectionLimits(NamedTuple):
    """The connection limits of a node. Each value is the highest number that is still allowed, and -1 means
    unlimited."""

    max_connections: int = NO_LIMIT
    max_per_ip: int = NO_LIMIT
    per_ip_overrides: Mapping[str, int] = MappingProxyType({})
    """The connection limits of individual IP addresses. Each key is an address in the form that `address_of`
    returns."""
    max_creation_rate: int = NO_LIMIT
    of_listeners: Mapping[str, ListenerLimits] = MappingProxyType({})
    protected_listener: str | None = None
    """The name of the inter-broker listener, which is exempt from the node-wide connection limits. None if the broker
    has only one listener."""
    max_waiting: int = WAITING_MAX


class QuotaConnection(Protocol):
    """The part of a connection that the quota uses."""

    listener_name: str
    client_host: str
    is_admitted: bool


class ConnectionQuota[G: QuotaConnection]:
    def __init__(self, limits: ConnectionLimits) -> None:
        self.limits = limits
        self.is_open = True
        """Whether new connections are admitted. If not, they all wait."""
        self.count = 0
        """The number of admitted connections."""
        self.refused = 0
        self._by_ip: Counter[str] = Counter()
        """The number of connections from each IP address, including connections that wait for admission."""
        self._by_listener: Counter[str] = Counter()
        self._paces: defaultdict[str, RateLimiter] = defaultdict(RateLimiter)
        self._waiting: dict[str, dict[G, int]] = {}
        """The connections that wait for admission, by listener name. Each connection maps to a sequence number that
        gives the order of arrival."""
        self._arrivals = 0

    @property
    def waiting(self) -> int:
        return sum(map(len, self._waiting.values()))

    @property
    def room(self) -> int:
        """How many more connections the server can take, counting those that would have to wait for admission."""
        limits = self.limits
        return max(limits.max_connections - self.count, 0) + limits.max_waiting - self.waiting

    def refusal(self, host: str, listener_name: str) -> str | None:
        """Returns the reason for rejecting a new connection from `host`. Returns None if the connection may be
        admitted, now or after waiting."""
        limit = self.limits.per_ip_overrides.get(host, self.limits.max_per_ip)
        if self._by_ip[host] >= limit >= 0:
            self.refused += 1
            return f"{self._by_ip[host]} connections of {host} are open, no more are allowed (max.connections.per.ip)"
        if self._is_queue_full(listener_name):
            self.refused += 1
            return f"{self.waiting} connections are already waiting (max.connections)"
        return None

    def _is_queue_full(self, listener_name: str) -> bool:
        if listener_name == self.limits.protected_listener:
            return len(self._waiting.get(listener_name, ())) >= self.limits.max_waiting
        # All clients of a node that starts may wait. Rejected ones would retry at once, and slow the start down.
        return self.waiting >= self.limits.max_waiting if self.is_open else self.room <= 0

    def arrive(self, connection: G) -> None:
        """Counts a new connection. The caller must eventually call `leave`."""
        self._by_ip[connection.client_host] += 1

    def enter(self, connection: G) -> bool:
        """Admits a connection and returns True, if the limits allow it. Otherwise queues the connection and returns
        False; `admitted` yields it later."""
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
        """Admits as many waiting connections as the limits allow, in the order of arrival, and yields each one."""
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
        """Returns a new connection's delay under the rate limit.

        The result is infinite if the delay would exceed `TURN_WAIT_MAX_S`. Such a connection does not count towards the
        rate.
        """
        rates = {listener_name: self.limits.of_listeners.get(listener_name, _UNLIMITED).max_creation_rate}
        if listener_name != self.limits.protected_listener:
            rates[""] = self.limits.max_creation_rate
        limiters = [(self._paces[name], rate) for name, rate in rates.items() if rate >= 0]
        if any(limiter.is_full(now_s) for limiter, _ in limiters):
            return math.inf
        return max((limiter.delay_s(rate, now_s) for limiter, rate in limiters), default=0.0)

    @property
    def excess(self) -> int:
        """The number of admitted connections above `max.connections`.

        The number can be positive for two reasons: the limit was lowered, or connections on the inter-broker listener
        were admitted although the limit was reached.
        """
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
    """A rate limiter. It allows a burst of one second's worth of events, and then spaces further events evenly."""

    def __init__(self) -> None:
        self._next_s = 0.0

    def delay_s(self, rate: int, now_s: float) -> float:
        """Reserves a time slot for the next event, such as a new connection, and returns the delay until that slot. If
        the delay would exceed `TURN_WAIT_MAX_S`, nothing is reserved and the result is infinity.

        `rate` is in events per second. A rate of 0 is treated as 1. That matches Kafka, which delays a connection by at
        most a second even if the configured rate is 0.
        """
        if self.is_full(now_s):
            return math.inf
        rate = max(rate, 1)
        turn_s = max(self._next_s, now_s - 1.0 + 1.0 / rate)
        self._next_s = turn_s + 1.0 / rate
        return max(turn_s - now_s, 0.0)

    def is_full(self, now_s: float) -> bool:
        """Whether the next event would have to wait longer than `TURN_WAIT_MAX_S`."""
        return self._next_s - now_s > TURN_WAIT_MAX_S


_UNLIMITED: Final = ListenerLimits()
