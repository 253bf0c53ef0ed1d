"""Tracks how far a shard's log is written and committed, and holds the replies that wait for a commit.

A reply waits for the records that its operation wrote. If the operation wrote none, the reply waits for the last
records of the groups or transactional ids that the operation read.
"""

from __future__ import annotations

import heapq
from collections import deque
from collections.abc import Callable
from typing import Any

from broker.coordinator.runtime.runtime_context import RuntimeContext
from broker.coordinator.runtime.shard import CoordinatorResult
from broker.coordinator.runtime.timers import Alarm
from protocol.errors import ErrorCode

Complete = Callable[[ErrorCode], None]


class _DeferredReply:
    __slots__ = ("complete", "deadline_s", "offset", "sequence")

    def __init__(self, offset: int, sequence: int, deadline_s: float, complete: Complete) -> None:
        self.offset = offset
        self.sequence = sequence
        self.deadline_s = deadline_s
        self.complete: Complete | None = complete

    def __lt__(self, other: _DeferredReply) -> bool:
        return (self.offset, self.sequence) < (other.offset, other.sequence)


class DeferredReplyQueue:
    """A queue of replies. Each reply waits for the high watermark to pass its offset, so replies complete in offset
    order.

    A reply that is still waiting fails at its deadline, or when this node stops leading the shard. All replies have the
    same timeout, so deadlines are in arrival order. Kafka's counterpart: DeferredEventQueue.
    """

    def __init__(self) -> None:
        self.by_offset: list[_DeferredReply] = []
        self._by_deadline: deque[_DeferredReply] = deque()
        self._sequence = 0

    def __len__(self) -> int:
        return len(self.by_offset)

    def add(self, offset: int, deadline_s: float, complete: Complete) -> None:
        self._sequence += 1
        entry = _DeferredReply(offset, self._sequence, deadline_s, complete)
        heapq.heappush(self.by_offset, entry)
        self._by_deadline.append(entry)

    @property
    def next_deadline_s(self) -> float | None:
        while self._by_deadline and self._by_deadline[0].complete is None:
            self._by_deadline.popleft()
        return self._by_deadline[0].deadline_s if self._by_deadline else None

    def complete_below(self, high_watermark: int) -> None:
        while self.by_offset and self.by_offset[0].offset < high_watermark:
            _finish(heapq.heappop(self.by_offset), ErrorCode.NONE)

    def expire(self, now_s: float) -> int:
        """Fails each reply whose deadline has passed, with REQUEST_TIMED_OUT. Returns the number of failed replies."""
        count = 0
        while (deadline_s := self.next_deadline_s) is not None and deadline_s <= now_s:
            _finish(self._by_deadline.popleft(), ErrorCode.REQUEST_TIMED_OUT)
            count += 1
        if count:
            # Failed replies must not pile up while the high watermark stands still.
            self.by_offset = [entry for entry in self.by_offset if entry.complete is not None]
            heapq.heapify(self.by_offset)
        return count

    def fail_all(self, error: ErrorCode) -> None:
        entries = sorted(self.by_offset)
        self.by_offset.clear()
        self._by_deadline.clear()
        for entry in entries:
            _finish(entry, error)


def _finish(entry: _DeferredReply, error: ErrorCode) -> None:
    complete, entry.complete = entry.complete, None
    if complete is not None:
        complete(error)


class CommitTracker:
    def __init__(self, context: RuntimeContext[Any]) -> None:
        self.next_offset = 0
        self.high_watermark = 0
        self._shared = context
        self._loaded_end_offset = 0
        self._last_offsets: dict[str, int] = {}
        """Maps a group id or transactional id to the log offset of its last record. Only ids with uncommitted records
        have an entry.
        """
        self._replies = DeferredReplyQueue()
        self._expiry: Alarm | None = None

    def begin(self, end_offset: int, high_watermark: int) -> None:
        """Starts tracking a shard that was just loaded from a log ending at `end_offset`."""
        self.next_offset = self._loaded_end_offset = end_offset
        self.high_watermark = high_watermark

    def add_record(self, entity: str, offset: int) -> None:
        if offset >= self.high_watermark:
            self._last_offsets[entity] = offset

    def last_offset_of(self, result: CoordinatorResult[Any]) -> int:
        """Returns the log offset that the high watermark must pass before the reply of an operation without records is
        sent, or -1 if the reply need not wait.
        """
        if (entities := result.waits_for_commit_of) is None:
            return self.next_offset - 1
        if not entities:
            return self._loaded_end_offset - 1 if result.waits_for_loaded_state else -1
        last = max(self._last_offsets.get(entity, -1) for entity in entities)
        if last < 0 and self._loaded_end_offset > self.high_watermark:
            return self._loaded_end_offset - 1
        return last

    def when_committed(self, offset: int, finish: Callable[[ErrorCode], None]) -> None:
        """Calls `finish` with NONE when the record at `offset` is committed.

        If the wait fails first, `finish` is called with the error instead.
        """
        if offset < self.high_watermark:
            finish(ErrorCode.NONE)
            return
        timeout_s = self._shared.settings.write_timeout_ms / 1000
        self._replies.add(offset, self._shared.clock.monotonic() + timeout_s, finish)
        self._schedule_expiry()

    def complete(self) -> None:
        """Sends the replies whose records are now committed."""
        if self._last_offsets:
            high_watermark = self.high_watermark
            if high_watermark >= self.next_offset:
                self._last_offsets.clear()
            elif len(self._last_offsets) > 2 * len(self._replies) + 64:
                self._last_offsets = {
                    entity: offset for entity, offset in self._last_offsets.items() if offset >= high_watermark
                }
        if self._replies.by_offset:
            self._replies.complete_below(self.high_watermark)

    def fail_all(self, error: ErrorCode) -> None:
        self._replies.fail_all(error)
        self._schedule_expiry()
        self._last_offsets.clear()

    def _schedule_expiry(self) -> None:
        deadline_s = self._replies.next_deadline_s
        if deadline_s is None:
            if self._expiry is not None:
                self._expiry.cancel()
                self._expiry = None
        elif self._expiry is None:
            self._expiry = self._shared.alarms.schedule(deadline_s, self._on_expiry)

    def _on_expiry(self) -> None:
        self._expiry = None
        self._shared.counters.timeouts += self._replies.expire(self._shared.clock.monotonic())
        self._schedule_expiry()
