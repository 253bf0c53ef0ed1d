"""The purgatory: produce requests that wait for replicas or a sync, and fetches that wait for data. They are woken,
never polled.

A produce waits at each of its partitions for an offset: the high watermark (acks=all) or the synced offset. Offsets
arrive in order, so a partition's waiters form a queue, and an advance pops the covered ones. DeleteRecords waits the
same way for the low watermark, except that a later request may wait for a lower offset. A fetch waits at all its
partitions at once, and rechecks one when it advances.

On timeout, a produce gets REQUEST_TIMED_OUT for its remaining partitions, and a fetch returns the available data.
Counterpart: DelayedProduce, DelayedDeleteRecords, DelayedFetch, DelayedOperationPurgatory.
"""

from __future__ import annotations

import asyncio
from bisect import insort
from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

from broker.environment.deferred import Deferred
from protocol.errors import ErrorCode

if TYPE_CHECKING:
    from broker.replication.leader.fetch_sessions import FetchPartition
    from broker.replication.replica import Replica

OnOutcome = Callable[[ErrorCode], None]
"""Called with the outcome for one partition."""


class DelayedProduce:
    """Waits until an offset is reached at each of several partitions. Then `future` is done."""

    __slots__ = ("_open", "_timer", "future")

    def __init__(self, loop: asyncio.AbstractEventLoop, timeout_s: float) -> None:
        self.future: asyncio.Future[None] = loop.create_future()
        self._open: dict[OffsetWaiter, None] = {}
        self._timer = loop.call_later(timeout_s, self._expire)

    def wait_for(self, queue: OffsetQueue, offset: int, on_outcome: OnOutcome) -> None:
        waiter = OffsetWaiter(self, queue, offset, on_outcome)
        self._open[waiter] = None
        queue.add(waiter)

    def finished(self, waiter: OffsetWaiter) -> None:
        self._open.pop(waiter, None)
        if not self._open and not self.future.done():
            self._timer.cancel()
            self.future.set_result(None)

    def _expire(self) -> None:
        for waiter in list(self._open):
            waiter.finish(ErrorCode.REQUEST_TIMED_OUT)
            waiter.queue.drop_finished()


class OffsetWaiter:
    __slots__ = ("_on_outcome", "_produce", "is_finished", "offset", "queue")

    def __init__(self, produce: DelayedProduce, queue: OffsetQueue, offset: int, on_outcome: OnOutcome) -> None:
        self._produce = produce
        self._on_outcome = on_outcome
        self.queue = queue
        self.offset = offset
        self.is_finished = False

    def finish(self, code: ErrorCode) -> None:
        if not self.is_finished:
            self.is_finished = True
            self._on_outcome(code)
            self._produce.finished(self)


_NO_WAITERS: Final[deque[OffsetWaiter]] = deque()
"""A shared queue that always stays empty. Most partitions never have waiters, and a deque takes half a kilobyte."""


class OffsetQueue:
    """The requests that wait for an offset at one partition, in offset order."""

    __slots__ = ("waiters",)

    def __init__(self) -> None:
        self.waiters = _NO_WAITERS

    def __len__(self) -> int:
        return len(self.waiters)

    def add(self, waiter: OffsetWaiter) -> None:
        if self.waiters is _NO_WAITERS:
            self.waiters = deque()
        waiters = self.waiters
        if waiters and waiters[-1].offset > waiter.offset:
            insort(waiters, waiter, key=lambda each: each.offset)
        else:
            waiters.append(waiter)

    def reached(self, offset: int, code: ErrorCode = ErrorCode.NONE) -> None:
        waiters = self.waiters
        while waiters and waiters[0].offset <= offset:
            waiters.popleft().finish(code)

    def fail(self, code: ErrorCode) -> None:
        """Fails all waiters with `code`, because their offsets will never be reached."""
        waiters, self.waiters = self.waiters, _NO_WAITERS
        for waiter in waiters:
            waiter.finish(code)

    def drop_finished(self) -> None:
        waiters = self.waiters
        while waiters and waiters[0].is_finished:
            waiters.popleft()


class DelayedFetch(Deferred[Any]):
    """Waits until its partitions together have `min_bytes` to read, the time is up, or something changes at one of
    them. The manager then completes it, once, in a slice of the loop."""

    __slots__ = (
        "_available",
        "_min_bytes",
        "_on_complete",
        "_probe",
        "_requested",
        "_size",
        "_timer",
        "has_news",
        "is_complete",
    )

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        timeout_s: float,
        min_bytes: int,
        requested: dict[Replica, Any],
        available: dict[Replica, int],
        probe: Callable[[Replica, Any], int],
        on_ready: Callable[[DelayedFetch], None],
        on_complete: Callable[[DelayedFetch], None],
    ) -> None:
        """`on_ready` is called on timeout, and `on_complete` must set the result.

        `requested` has the request for each partition, and `available` its readable bytes. `probe` returns the current
        number.
        """
        super().__init__()
        self._min_bytes = min_bytes
        self._requested = requested
        self._available = available
        self._size = sum(available.values())
        self._probe = probe
        self._timer = loop.call_later(timeout_s, on_ready, self)
        self._on_complete = on_complete
        self.is_complete = False
        self.has_news = False
        """Whether anything has changed at one of the partitions since the fetch began to wait."""
        for replica in available:
            replica.fetches[self] = None

    def watch(self, replica: Replica, requested: FetchPartition) -> None:
        """Waits for one partition more, which had nothing to read until now."""
        if not self.is_complete:
            self._requested[replica], self._available[replica] = requested, 0
            replica.fetches[self] = None

    def is_satisfied_by(self, replica: Replica) -> bool:
        """Rechecks a partition that has new data."""
        self.has_news = True
        size = self._probe(replica, self._requested[replica])
        self._size += size - self._available[replica]
        self._available[replica] = size
        return self._size >= self._min_bytes

    def complete(self) -> None:
        self._on_complete(self)

    def cancel(self) -> bool:
        self.finish()
        return super().cancel()

    def finish(self) -> None:
        """Stops waiting, without completing."""
        if not self.is_complete:
            self.is_complete = True
            self._timer.cancel()
            for replica in self._available:
                replica.fetches.pop(self, None)
