"""Tracks one share partition's in-flight records as runs. A run is a range of offsets that all have the same state.

The runs cover `start_offset` to `end_offset` without a hole. The records below `start_offset` are finished. The records
at or above `end_offset` have never been delivered.

A run is split only when some of its records change their state and others do not. So the work depends on the number of
runs, not on the number of records. A fetch looks only at the available runs, because thousands of finished runs can
pile up behind one slow record.

An available run can be postponed, for a backoff or a delay. Only this leader knows that the run is postponed: the state
stored at the share coordinator is AVAILABLE. Counterpart: InFlightBatch, InFlightState, RecordState.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator
from enum import IntEnum
from operator import attrgetter
from typing import Final

import msgspec


class RecordState(IntEnum):
    """The delivery state of a record in a share group. The enum's values are the numbers that are stored in
    `__share_group_state`.
    """

    AVAILABLE = 0
    ACQUIRED = 1
    ACKNOWLEDGED = 2
    ARCHIVING = 3
    """The record is being written to the dead letter topic."""
    ARCHIVED = 4


AVAILABLE: Final = RecordState.AVAILABLE
ACQUIRED: Final = RecordState.ACQUIRED
ACKNOWLEDGED: Final = RecordState.ACKNOWLEDGED
ARCHIVING: Final = RecordState.ARCHIVING
ARCHIVED: Final = RecordState.ARCHIVED

_FIRST: Final = attrgetter("first_offset")
_DUE: Final = attrgetter("due_s")
_LAST: Final = attrgetter("last_offset")


class Run(msgspec.Struct, gc=False, eq=False):
    first_offset: int
    last_offset: int
    state: RecordState
    delivery_count: int
    batch: range
    """The offset range that this run had when it was created, before any split.

    The runs that are split from it keep the same `batch`, and are normally redelivered together.
    """
    member_id: str = ""
    acquired_ms: int = 0
    lock_end_s: float = 0.0
    max_records: int = 0
    """The `max_records` limit of the ShareFetch request that last acquired these records."""
    due_s: float | None = None
    """When these records may be delivered, if a backoff or a delivery delay has postponed them. Otherwise None."""
    is_rejected: bool = False
    is_empty: bool = False
    """Whether these offsets have no records. Such offsets are archived without a delivery. A member may still
    acknowledge them, as a gap.
    """
    is_changing: bool = False
    """Whether a state change of these records is being written to the share coordinator. Until that is done, this range
    of offsets is neither split nor changed.
    """

    @property
    def size(self) -> int:
        return self.last_offset - self.first_offset + 1

    @property
    def is_free(self) -> bool:
        """Whether both hold:

        - These records are in the state AVAILABLE.
        - No state change for them is being written to the share coordinator.
        """
        return self.state is AVAILABLE and not self.is_changing


class Runs:
    __slots__ = (
        "available",
        "counts",
        "empty_count",
        "end_offset",
        "items",
        "postponed",
        "postponed_count",
        "start_offset",
    )

    def __init__(self, start_offset: int) -> None:
        self.start_offset = start_offset
        self.end_offset = start_offset
        self.items: list[Run] = []
        self.available: list[Run] = []
        """The runs (offset ranges) in the state AVAILABLE that no backoff or delivery delay has postponed, in offset
        order.
        """
        self.postponed: list[Run] = []
        """The runs (offset ranges) in the state AVAILABLE that a backoff or a delivery delay has postponed, ordered by
        `due_s`.
        """
        self.postponed_count = 0
        self.counts = [0] * len(RecordState)
        """The number of records in each delivery state, indexed by `RecordState`."""
        self.empty_count = 0
        """The number of archived offsets that have no record."""

    def extend(self, end_offset: int, state: RecordState, delivery_count: int = 0) -> None:
        """Starts tracking the offsets from `self.end_offset` up to `end_offset`, as one run (offset range) in the given
        state. Does nothing if these offsets are already tracked.
        """
        first = self.end_offset
        if end_offset > first:
            run = Run(first, end_offset - 1, state, delivery_count, range(first, end_offset))
            self.items.append(run)
            if state is AVAILABLE:
                self.available.append(run)
            self.counts[state] += end_offset - first
            self.end_offset = end_offset

    def between(self, first_offset: int, last_offset: int) -> list[Run]:
        """Returns the runs (offset ranges in one state) that overlap the offsets from `first_offset` to
        `last_offset`.
        """
        return _between(self.items, first_offset, last_offset)

    def free(self) -> Iterator[Run]:
        """Yields the runs (offset ranges) that a member can acquire, in offset order."""
        return (run for run in self.available if run.is_free)

    def free_between(self, first_offset: int, last_offset: int) -> list[Run]:
        return [run for run in _between(self.available, first_offset, last_offset) if run.is_free]

    def part(self, run: Run, first_offset: int, last_offset: int) -> Run:
        """Splits a run (a range of offsets in one state) at the given offsets, and returns the part from `first_offset`
        to `last_offset`.
        """
        if first_offset > run.first_offset:
            run = self._cut(run, first_offset)
        if last_offset < run.last_offset:
            self._cut(run, last_offset + 1)
        return run

    def _cut(self, run: Run, offset: int) -> Run:
        assert not run.is_changing and run.first_offset < offset <= run.last_offset
        rest = msgspec.structs.replace(run, first_offset=offset)
        run.last_offset = offset - 1
        insort(self.items, rest, key=_FIRST)
        if rest.state is AVAILABLE:
            insort(self.available, rest, key=_FIRST)
        return rest

    def set_state(self, run: Run, state: RecordState) -> None:
        if run.last_offset >= self.start_offset:  # The log's start may have passed it during a write.
            size = run.last_offset - run.first_offset + 1
            self.counts[run.state] -= size
            self.counts[state] += size
            if run.state is AVAILABLE:
                del self.available[bisect_left(self.available, run.first_offset, key=_FIRST)]
            if state is AVAILABLE:
                insort(self.available, run, key=_FIRST)
        run.state = state

    def archive_empty(self, run: Run) -> None:
        """Archives a run (offset range) that has no records.

        A limit on record locks normally keeps the number of runs small. But offsets without records do not count toward
        that limit, so empty runs could pile up. To save memory, adjacent empty runs are merged.
        """
        self.set_state(run, ARCHIVED)
        run.is_empty, run.delivery_count = True, 0
        self.empty_count += run.size
        self.merge_finished(run)

    def postpone(self, run: Run, due_s: float) -> None:
        """Keeps members from acquiring the available records of `run` until `due_s`."""
        del self.available[bisect_left(self.available, run.first_offset, key=_FIRST)]
        run.due_s = due_s
        insort(self.postponed, run, key=_DUE)
        self.postponed_count += run.size

    def resume(self, now_s: float) -> list[Run]:
        """Ends the postponement of the runs (offset ranges) that are due at `now_s`, so that members can acquire them.
        Returns these runs.
        """
        due = self.postponed[: bisect_right(self.postponed, now_s, key=_DUE)]
        del self.postponed[: len(due)]
        for run in due:
            run.due_s = None
            insort(self.available, run, key=_FIRST)
            self.postponed_count -= run.size
        return due

    def merge_finished(self, run: Run) -> None:
        """Merges an acknowledged or archived run (offset range) with its neighbours in the same state.

        Finished runs are kept until the start offset passes them. One postponed record can hold the start offset back
        for a long time. Meanwhile, merging reduces the memory that the finished runs use.
        """
        items, index = self.items, bisect_left(self.items, run.first_offset, key=_FIRST)
        if index == len(items) or items[index] is not run:
            return  # The start offset has passed it, or a neighbour has absorbed it.
        for at in (index, index - 1):
            if 0 <= at < len(items) - 1:
                left, right = items[at], items[at + 1]
                is_equal = (left.state, left.delivery_count) == (right.state, right.delivery_count)
                if is_equal and left.is_empty == right.is_empty and not (left.is_changing or right.is_changing):
                    left.last_offset = items.pop(at + 1).last_offset

    def drop_finished(self) -> None:
        """Advances the start offset past the leading runs (offset ranges) that are acknowledged or archived. It stops
        at a run whose state is still being written to the share coordinator.
        """
        offset = self.start_offset
        for run in self.items:
            if run.is_changing or not (run.state is ACKNOWLEDGED or run.state is ARCHIVED):
                break
            offset = run.last_offset + 1
        self.drop_below(offset)

    def drop_below(self, offset: int) -> None:
        if offset <= self.start_offset:
            return
        gone, postponed_gone = 0, 0
        for run in self.items:
            count = min(run.last_offset + 1, offset) - run.first_offset
            self.counts[run.state] -= count
            if run.is_empty:
                self.empty_count -= count
            if run.due_s is not None:
                postponed_gone += count
            if run.last_offset >= offset:
                run.first_offset = offset
                break
            gone += 1
        del self.items[:gone]
        if postponed_gone:
            self.postponed = [run for run in self.postponed if run.last_offset >= offset]
            self.postponed_count -= postponed_gone
        del self.available[: bisect_left(self.available, offset, key=_LAST)]
        self.start_offset = offset
        self.end_offset = max(self.end_offset, offset)


def _between(runs: list[Run], first_offset: int, last_offset: int) -> list[Run]:
    return runs[bisect_left(runs, first_offset, key=_LAST) : bisect_right(runs, last_offset, key=_FIRST)]
