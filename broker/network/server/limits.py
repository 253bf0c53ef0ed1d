"""Limits shared by all connections: request memory and idle time.

`RequestMemory` implements `queued.max.request.bytes` for partly received and pending requests; over the limit, a
connection stops reading until memory is free. `IdleWheel` finds connections idle for `connections.max.idle.ms`, and
slow senders, without a timer per connection.

Counterpart: MemoryPool, Selector.IdleExpiryManager. Kafka's request memory is unlimited by default, and its idle
timeout misses a peer that sends an occasional byte; both are bounded here.
"""

from __future__ import annotations

from collections import deque
from typing import Protocol

SLOW_SENDER_GRACE_S = 30.0
SLOW_SENDER_MIN_BYTES_PER_S = 4096
"""The minimum rate at which a frame must arrive after the grace period."""


class MemoryWaiter(Protocol):
    def memory_available(self) -> None: ...


class RequestMemory:
    """The request memory of all connections.

    The first waiting connection may always continue, because half-received requests could otherwise deadlock. So the
    real bound is the limit plus one request.
    """

    def __init__(self, limit_bytes: int) -> None:
        self.limit_bytes = limit_bytes
        self.used_bytes = 0
        self._waiters: deque[MemoryWaiter] = deque()
        self._favoured: MemoryWaiter | None = None

    @property
    def is_exhausted(self) -> bool:
        return self.used_bytes > self.limit_bytes

    def must_wait(self, waiter: MemoryWaiter) -> bool:
        """Whether `waiter` must stop reading. Its `memory_available` is called when it may resume."""
        if self.used_bytes <= self.limit_bytes or waiter is self._favoured:
            return False
        if self._favoured is None:
            self._favoured = waiter
            return False
        self._waiters.append(waiter)
        return True

    def change(self, bytes_more: int) -> None:
        self.used_bytes += bytes_more
        if bytes_more < 0 and self._waiters and self.used_bytes <= self.limit_bytes:
            waiters, self._waiters = self._waiters, deque()
            for waiter in waiters:
                waiter.memory_available()

    def request_finished(self, waiter: MemoryWaiter) -> None:
        """Records that `waiter` holds no request bytes. If it was exempt from waiting, the next waiter becomes
        exempt."""
        if waiter is not self._favoured:
            return
        self._favoured = self._waiters.popleft() if self._waiters else None
        if self._favoured is not None:
            self._favoured.memory_available()

    def stop_waiting(self, waiter: MemoryWaiter) -> None:
        """Removes the waiter of a closed connection. Its memory counts until `change` releases it."""
        if waiter in self._waiters:
            self._waiters.remove(waiter)


class WatchedConnection(Protocol):
    """The part of a connection that the wheel uses. Times are the wheel's."""

    last_active_s: float
    receiving_since_s: float

    @property
    def is_waiting_for_peer(self) -> bool:
        """Whether the peer must act next: no request is in progress, or it is not reading a response."""
        ...

    @property
    def received_of_frame_bytes(self) -> int: ...

    def close_for(self, reason: str) -> None: ...


class IdleWheel:
    """A timer wheel that closes idle connections.

    Each connection is in the bucket of its earliest possible deadline. At that second it is closed, or moved to the
    bucket of its real deadline. So a tick visits only the connections that are due.
    """

    def __init__(self, max_idle_s: float | None, now_s: float) -> None:
        """`max_idle_s=None` disables the idle timeout."""
        self._max_idle_s = max_idle_s
        self._buckets: dict[int, dict[WatchedConnection, None]] = {}
        self._bucket_of: dict[WatchedConnection, int] = {}
        """The bucket of each connection; empty without an idle timeout."""
        self._receiving: dict[WatchedConnection, None] = {}
        self._next_bucket = int(now_s)
        self.now_s = now_s
        """The time of the last tick: precise enough for the wheel, and cheaper than reading the clock."""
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
        self._receiving.pop(connection, None)

    def started_receiving(self, connection: WatchedConnection) -> None:
        connection.receiving_since_s = self.now_s
        self._receiving[connection] = None

    def finished_receiving(self, connection: WatchedConnection) -> None:
        self._receiving.pop(connection, None)

    def tick(self, now_s: float) -> None:
        self.now_s = now_s
        while self._next_bucket <= now_s:
            due = self._buckets.pop(self._next_bucket, {})
            self._next_bucket += 1
            for connection in due:
                del self._bucket_of[connection]
                self._check(connection)
        for connection in [each for each in self._receiving if self._is_slow(each)]:
            self.slow_closed += 1
            connection.close_for("a request came too slowly")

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

    def _is_slow(self, connection: WatchedConnection) -> bool:
        late_s = self.now_s - connection.receiving_since_s - SLOW_SENDER_GRACE_S
        return late_s > 0 and connection.received_of_frame_bytes < late_s * SLOW_SENDER_MIN_BYTES_PER_S
