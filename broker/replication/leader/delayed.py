"""The purgatory holds Produce requests that wait for replicas or a disk sync, and fetches that wait for data. These
requests are woken by events, and never polled.

A produce waits at each of its partitions for an offset: the high watermark (acks=all) or the synced offset. Requests
arrive in offset order, so each partition keeps them in a queue. When the partition's offset advances, the requests at
the front of the queue are completed. DeleteRecords waits in the same way for the low watermark, but its requests need
not arrive in offset order. A fetch waits on all its partitions at once, and rechecks a partition when that partition
gets new data.

On timeout, a produce gets REQUEST_TIMED_OUT for its remaining partitions, and a fetch returns the available data.
Counterpart: DelayedProduce, DelayedDeleteRecords, DelayedFetch, DelayedOperationPurgatory.
"""

from __future__ import annotations

import asyncio
from bisect import insort
from collections import deque
from collections.abc import Callable, Iterable
from typing import Any, Final, Protocol

import msgspec

from broker.environment.deferred import Deferred
from broker.environment.timeouts import Timeouts
from protocol.errors import ErrorCode

FETCHES_COMPLETED_PER_SLICE: Final = 32
LONG_POLL_DELAY_MAX_S: Final = 0.045
"""How long after its `max_wait_ms` a fetch without data may be answered. This slack lets one timer expire many fetches
together. Even if the timer fires slightly late, the extra delay stays under 50 ms.
"""

OnOutcome = Callable[[ErrorCode], None]
"""A callback that receives one partition's result when its wait ends: NONE or an error code."""


class OffsetWait:
    """The base class for requests that wait for each of their partitions to reach an offset. Subclasses implement the
    timeout and the result.
    """

    __slots__ = ("_open",)

    def __init__(self) -> None:
        self._open: dict[OffsetWaiter, OffsetQueue] = {}

    def wait_for(self, queue: OffsetQueue, offset: int, on_outcome: OnOutcome) -> None:
        waiter = OffsetWaiter(self, offset, on_outcome)
        self._open[waiter] = queue
        queue.add(waiter)

    def finish(self, waiter: OffsetWaiter, code: ErrorCode) -> None:
        if not waiter.is_finished:
            waiter.is_finished = True
            waiter.on_outcome(code)
            del self._open[waiter]
            if not self._open:
                self._on_finished()

    def expire(self) -> None:
        for waiter, queue in list(self._open.items()):
            self.finish(waiter, ErrorCode.REQUEST_TIMED_OUT)
            queue.drop_finished()

    def _on_finished(self) -> None:
        """Called once all of the request's partitions have their results.

        The partition that delivers the last result makes this call synchronously, and may be in the middle of updating
        its own state.
        """
        raise NotImplementedError


class DelayedProduce(OffsetWait):
    """A request that waits for each of its partitions to reach an offset. `future` completes when every partition has a
    result, or on timeout.
    """

    __slots__ = ("_timer", "future")

    def __init__(self, loop: asyncio.AbstractEventLoop, timeout_s: float) -> None:
        super().__init__()
        self.future: asyncio.Future[None] = loop.create_future()
        self._timer = loop.call_later(timeout_s, self.expire)

    def _on_finished(self) -> None:
        self._timer.cancel()
        if not self.future.done():
            self.future.set_result(None)


class OffsetWaiter(msgspec.Struct, eq=False):
    wait: OffsetWait
    offset: int
    on_outcome: OnOutcome
    is_finished: bool = False


_NO_WAITERS: Final[deque[OffsetWaiter]] = deque()
"""A queue that always stays empty, shared by all partitions without waiting requests. Sharing saves memory: a deque
takes half a kilobyte, and most partitions never have a waiting request.
"""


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
            waiter = waiters.popleft()
            waiter.wait.finish(waiter, code)

    def fail(self, code: ErrorCode) -> None:
        """Fails all waiters with `code`, because their offsets will never be reached."""
        waiters, self.waiters = self.waiters, _NO_WAITERS
        for waiter in waiters:
            waiter.wait.finish(waiter, code)

    def drop_finished(self) -> None:
        waiters = self.waiters
        while waiters and waiters[0].is_finished:
            waiters.popleft()


class WatchedReplica(Protocol):
    fetches: dict[DelayedFetch, None]


class DelayedFetch(Deferred[Any]):
    """A fetch that waits for data. The wait ends when a total of `min_bytes` can be read from its partitions, on
    timeout, or when the state of one of the partitions changes. The purgatory then completes the fetch, exactly once.
    """

    __slots__ = ("_deadlines", "_probe", "_purgatory", "_read", "is_waiting", "missing_bytes", "watched")

    def __init__(
        self,
        purgatory: FetchPurgatory,
        max_wait_ms: int,
        min_bytes: int,
        probe: Callable[[Any, Any], int],
        read: Callable[[], Any],
    ) -> None:
        """Starts the wait. `probe(replica, requested)` returns how many bytes the fetch could now read from one
        partition. `read` builds the fetch's result after the wait, and may return a future.
        """
        Deferred.__init__(self)
        self._purgatory = purgatory
        self._probe = probe
        self._read = read
        self._deadlines = purgatory.timeouts.add(self, max_wait_ms)
        self.missing_bytes = min_bytes
        self.watched: dict[WatchedReplica, tuple[object, int]] = {}
        """For each replica that this fetch waits on: the partition's entry in the request, and the number of bytes
        available to read.
        """
        self.is_waiting = True

    def watch(self, replica: WatchedReplica, requested: object, size: int = 0) -> None:
        if self.is_waiting and replica not in self.watched:
            self.watched[replica] = requested, size
            self.missing_bytes -= size
            replica.fetches[self] = None

    def recheck(self, replica: WatchedReplica) -> None:
        requested, before = self.watched[replica]
        size = self._probe(replica, requested)
        self.watched[replica] = requested, size
        self.missing_bytes -= size - before
        if self.missing_bytes <= 0:
            self.expire()

    def recheck_all(self) -> None:
        """Ends the wait of a fetch that has read too few bytes, if its partitions have more than it could read.

        A read stops at the end of a segment, and before a batch that does not fit. No append announces those records.
        """
        for replica in self.watched:
            if self.is_waiting:
                self.recheck(replica)

    def expire(self) -> None:
        """Ends the fetch's wait. The response is built only after the current event loop callback has returned, because
        that callback may still append to more partitions.
        """
        if self.is_waiting:
            self.is_waiting = False
            self._deadlines.pop(self, None)
            for replica in self.watched:
                del replica.fetches[self]
            self._purgatory.complete_soon(self)

    def cancel(self) -> bool:
        self.expire()
        return super().cancel()

    def complete(self) -> None:
        if self._is_done:
            return
        try:
            result = self._read()
        except Exception as error:
            self.set_exception(error)  # The client gets a response after any error.
            return
        if isinstance(result, _FUTURES):
            result.add_done_callback(self.take_over)
        else:
            self.set_result(result)


_FUTURES: Final = (asyncio.Future, Deferred)


def expire_fetches(awaited: Iterable[object]) -> None:
    """Ends the wait of every fetch that is pending on a connection. `awaited` has the futures that the connection's
    responses are waiting for.

    Call this when a later request on the connection must be answered at once. Responses are sent in order, so that
    request's response would otherwise be held up by the waiting fetch.
    """
    for each in awaited:
        if isinstance(each, DelayedFetch):
            each.expire()


class FetchPurgatory:
    """Checks waiting fetches for new data, and completes them. The work is spread over event loop iterations, because
    one append can wake a thousand fetches.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, timeouts: Timeouts) -> None:
        self._loop = loop
        self.timeouts = timeouts
        self._to_recheck: dict[WatchedReplica, None] = {}
        self._ready: deque[DelayedFetch] = deque()
        self._is_scheduled = False

    def recheck_soon(self, replica: WatchedReplica) -> None:
        """Schedules a check of the fetches that wait on the replica, because the replica may have new data."""
        self._to_recheck[replica] = None
        if not self._is_scheduled:
            self._schedule()

    def complete_soon(self, fetch: DelayedFetch) -> None:
        self._ready.append(fetch)
        if not self._is_scheduled:
            self._schedule()

    def _schedule(self) -> None:
        self._is_scheduled = True
        self._loop.call_soon(self._run)

    def _run(self) -> None:
        ready = self._ready
        try:
            if self._to_recheck:
                replicas, self._to_recheck = self._to_recheck, {}
                for replica in replicas:
                    for fetch in list(replica.fetches):
                        fetch.recheck(replica)
            for _ in range(min(FETCHES_COMPLETED_PER_SLICE, len(ready))):
                ready.popleft().complete()
        finally:
            self._is_scheduled = False
            if ready or self._to_recheck:
                self._schedule()
