"""A sweep over more entries than one iteration of the event loop can check."""

from __future__ import annotations

from collections.abc import Sequence

from broker.coordinator.runtime.shard import CoordinatorResult, TimedOperation, TimerKey
from broker.coordinator.runtime.sweep import ENTRIES_PER_SLICE, REMOVALS_PER_SLICE, Sweep
from protocol.coordinator.group import GroupMetadataKey
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode

KEY = ("sweep",)


class Timers:
    def __init__(self) -> None:
        self.next: TimedOperation | None = None

    def schedule(self, key: TimerKey, delay_ms: int, operation: TimedOperation) -> None:
        assert (key, delay_ms) == (KEY, 0)
        self.next = operation

    def run(self, key: TimerKey, operation: TimedOperation) -> None: ...

    def cancel(self, key: TimerKey) -> None: ...


class Swept:
    """Numbered entries, some of them expired, and the entries that each slice has checked."""

    def __init__(self, count: int, over: set[int]) -> None:
        self.over = over
        self.looks = 0
        self.ends: list[tuple[ErrorCode, int]] = []
        self.timers = Timers()

        def look(number: int) -> int | None:
            self.looks += 1
            return number if number in over else None

        self.sweep = Sweep(
            self.timers, KEY, map(look, range(count)), self._tombstones, lambda *end: self.ends.append(end)
        )

    def _tombstones(self, number: int) -> Sequence[CoordinatorRecord]:
        return (CoordinatorRecord(GroupMetadataKey(group=str(number)), None, 0),) if number in self.over else ()

    def slice(self, error: ErrorCode = ErrorCode.NONE) -> tuple[int, list[int]]:
        """Returns the number of checked entries, and the removed ones."""
        before = self.looks
        operation, self.timers.next = self.timers.next or self.sweep.run_slice, None
        outcome: CoordinatorResult[None] = operation(0)
        assert outcome.on_done is not None and self.timers.next is None, "the next slice waits for this one"
        removed = [int(record.key.group) for record in outcome.records if isinstance(record.key, GroupMetadataKey)]
        outcome.on_done(error, 0)
        return self.looks - before, removed


def test_a_slice_checks_a_limited_number_and_removes_its_finds_at_once() -> None:
    swept = Swept(2 * ENTRIES_PER_SLICE + 5, over := {3, ENTRIES_PER_SLICE, 2 * ENTRIES_PER_SLICE + 1})
    assert [swept.slice() for _ in range(2)] == [(ENTRIES_PER_SLICE, [])] * 2
    assert not swept.ends
    assert swept.slice() == (5, sorted(over))
    assert swept.ends == [(ErrorCode.NONE, 3)]


def test_a_slice_removes_a_limited_number() -> None:
    count = 2 * REMOVALS_PER_SLICE
    swept = Swept(count, set(range(count)))
    assert [swept.slice() for _ in range(3)] == [
        (REMOVALS_PER_SLICE, list(range(REMOVALS_PER_SLICE))),
        (REMOVALS_PER_SLICE, list(range(REMOVALS_PER_SLICE, count))),
        (0, []),
    ]
    assert swept.ends == [(ErrorCode.NONE, count)]


def test_an_entry_that_is_no_longer_expired_stays() -> None:
    swept = Swept(ENTRIES_PER_SLICE + 1, {1, 2})
    swept.slice()
    swept.over.remove(1)
    assert swept.slice() == (1, [2])
    assert swept.ends == [(ErrorCode.NONE, 1)]


def test_an_error_ends_the_sweep() -> None:
    count = 3 * REMOVALS_PER_SLICE
    swept = Swept(count, set(range(count)))
    swept.slice()
    swept.slice(ErrorCode.NOT_ENOUGH_REPLICAS)
    assert swept.ends == [(ErrorCode.NOT_ENOUGH_REPLICAS, REMOVALS_PER_SLICE)]
    assert swept.timers.next is None
