"""Closes idle connections (`connections.max.idle.ms`) and slow senders, without a timer per connection.

Counterpart: Selector.IdleExpiryManager, which never disconnects a peer that sends an occasional byte.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Protocol

TICK_S = 1.0
SLOW_SENDER_GRACE_S = 30.0
SLOW_SENDER_MIN_BYTES_PER_S = 2000
"""The minimum rate at which a client must send a request that it has begun. Slower clients are disconnected.

There is some tolerance. Normally a request may arrive `SLOW_SENDER_GRACE_S` seconds later than it would at this rate.
While other connections are waiting for request memory, the tolerance is only `STALLED_S` seconds.
"""
STALLED_S = 5.0
"""How many seconds a client that is sending a request may fall behind the minimum rate, `SLOW_SENDER_MIN_BYTES_PER_S`.
This limit applies while other connections are waiting for the memory that the incomplete request holds."""
FAST_BYTES_PER_S = 1_000_000
"""A client that sends its request at this rate or above counts as fast. While request memory is full, the node reads
from fast clients first."""
_TOO_SLOW = "it is too slow, and others wait for its request's memory (queued.max.request.bytes)"


class SenderPace:
    """Measures how fast the bytes of a request arrive. Time in which the node has paused reading from the socket is not
    counted."""

    __slots__ = ("_behind_s", "_checked_bytes", "_counted_s", "_reading_since_s", "_uncounted_s", "is_slow")

    def __init__(self) -> None:
        self.restart(None)

    def restart(self, now_s: float | None) -> None:
        """Starts measuring how fast a new request arrives. Pass None for `now_s` if the node is not reading from the
        socket at the moment.
        """
        self._reading_since_s = now_s
        self._counted_s = self._uncounted_s = self._behind_s = 0.0
        self._checked_bytes = 0
        self.is_slow = False
        """Whether the sender has been measured to be slower than `FAST_BYTES_PER_S`."""

    def set_reading(self, is_reading: bool, now_s: float) -> None:
        if self._reading_since_s is not None:
            self._uncounted_s += now_s - self._reading_since_s
        self._reading_since_s = now_s if is_reading else None

    def classify(self, now_s: float, arrived_bytes: int) -> None:
        """Marks the sender as slow if its request is arriving at less than `FAST_BYTES_PER_S`.

        Does nothing until the node has been reading the request for at least one timer tick. Over a shorter time, a low
        rate is more likely caused by a busy node than by a slow sender.
        """
        self.set_reading(self._reading_since_s is not None, now_s)
        reading_s = self._counted_s + min(self._uncounted_s, TICK_S)
        if reading_s >= TICK_S and arrived_bytes < reading_s * FAST_BYTES_PER_S:
            self.is_slow = True

    def tick(self, now_s: float, arrived_bytes: int) -> None:
        self.set_reading(self._reading_since_s is not None, now_s)
        # If the tick is late, the node was busy or suspended, which is not the sender's fault.
        reading_s, self._uncounted_s = min(self._uncounted_s, TICK_S), 0.0
        self._counted_s += reading_s
        earned_s = (arrived_bytes - self._checked_bytes) / SLOW_SENDER_MIN_BYTES_PER_S
        # A single packet does not end a stall, but a sender that speeds up recovers soon.
        self._behind_s = min(max(self._behind_s + reading_s - earned_s, 0.0), 2 * STALLED_S)
        self._checked_bytes = arrived_bytes

    @property
    def is_stalled(self) -> bool:
        """Whether the sender has fallen `STALLED_S` seconds behind the minimum rate.

        Bytes that were sent faster than that rate earn no credit for later. So a sender that starts fast and then stops
        is stalled after `STALLED_S`.
        """
        return self._behind_s >= STALLED_S

    @property
    def is_overdue(self) -> bool:
        return self._checked_bytes < (self._counted_s - SLOW_SENDER_GRACE_S) * SLOW_SENDER_MIN_BYTES_PER_S


class WatchedSender(Protocol):
    """The part of a connection's reader that `IdleWheel` uses to detect slow senders while a request is incomplete."""

    pace: SenderPace

    @property
    def arrived_bytes(self) -> int: ...

    @property
    def is_delaying_others(self) -> bool: ...

    def close_for(self, reason: str) -> None: ...


class WatchedConnection(Protocol):
    """The part of a connection that `IdleWheel` uses. The connection must take its timestamps from
    `IdleWheel.now_s`."""

    last_active_s: float

    @property
    def is_waiting_for_peer(self) -> bool:
        """Whether the connection is waiting for the peer: either no request is in progress, or the peer is not reading
        its responses."""
        ...

    def close_for(self, reason: str) -> None: ...


class IdleWheel:
    """A timer wheel that closes idle connections.

    Each bucket covers one second, and a connection is in the bucket of its earliest possible deadline. When that second
    comes, the connection is closed if it is still idle. Otherwise it moves to the bucket of its new deadline. So a tick
    visits only the connections that are due.
    """

    def __init__(self, max_idle_s: float | None, now_s: float) -> None:
        """Creates an empty timer wheel. `max_idle_s=None` disables the idle timeout."""
        self._max_idle_s = max_idle_s
        self._buckets: dict[int, dict[WatchedConnection, None]] = {}
        self._bucket_of: dict[WatchedConnection, int] = {}
        """The one-second bucket of the timer wheel that each connection is in. The dict is empty if the idle timeout is
        disabled."""
        self.receiving: dict[WatchedSender, None] = {}
        self._next_bucket = int(now_s)
        self.now_s = now_s
        """The time of the last timer tick. It is precise enough for idle timeouts, and using it is cheaper than reading
        the clock."""
        self.idle_closed = 0
        self.slow_closed = 0

    def add(self, connection: WatchedConnection) -> None:
        connection.last_active_s = self.now_s
        self._place(connection)

    def remove(self, connection: WatchedConnection) -> None:
        bucket = self._bucket_of.pop(connection, None)
        if bucket is not None and bucket in self._buckets:
            del self._buckets[bucket][connection]
            if not self._buckets[bucket]:
                del self._buckets[bucket]

    def close_silent(self, connections: Iterable[WatchedConnection]) -> None:
        """Closes each of `connections` that has had no activity for `STALLED_S`. Pass only connections that hold memory
        for a request, and only while other connections are waiting for that memory.

        Call this method before `tick`, so that inactivity is measured only up to the previous tick. The node itself may
        have stalled since the previous tick, and that time must not count against the peer.
        """
        for each in connections:
            if self.now_s - each.last_active_s >= STALLED_S:
                self.slow_closed += 1
                each.close_for(_TOO_SLOW)

    def tick(self, now_s: float) -> None:
        self.now_s = now_s
        while self._next_bucket <= now_s:
            due = self._buckets.pop(self._next_bucket, {})
            self._next_bucket += 1
            for connection in due:
                del self._bucket_of[connection]
                self._check(connection)
        for sender in list(self.receiving):
            sender.pace.tick(now_s, sender.arrived_bytes)
            if sender.pace.is_overdue:
                self.slow_closed += 1
                sender.close_for("a request came too slowly")
            elif sender.pace.is_stalled and sender.is_delaying_others:
                self.slow_closed += 1
                sender.close_for(_TOO_SLOW)

    def _check(self, connection: WatchedConnection) -> None:
        if not connection.is_waiting_for_peer:
            connection.last_active_s = self.now_s
        if self._max_idle_s is not None and self.now_s - connection.last_active_s >= self._max_idle_s:
            self.idle_closed += 1
            connection.close_for("idle for connections.max.idle.ms")
        else:
            self._place(connection)

    def _place(self, connection: WatchedConnection) -> None:
        if self._max_idle_s is None:
            return
        bucket = max(int(connection.last_active_s + self._max_idle_s) + 1, self._next_bucket)
        self._buckets.setdefault(bucket, {})[connection] = None
        self._bucket_of[connection] = bucket
