"""Removes or replaces a shard's obsolete entries, such as expired offsets, working in slices of a few milliseconds.

A shard may have a million entries, so a scan takes many iterations of the event loop. The scan collects obsolete
entries until they fill a batch. It then writes the batch, and continues once the batch is committed.

Requests run between the slices, and may change an entry that was already collected. So each entry is checked again just
before its record is written. An error ends the sweep, and the caller retries later.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import chain
from typing import Final

from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers, TimerKey
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode

ENTRIES_PER_SLICE: Final = 1000
REMOVALS_PER_SLICE: Final = 100


class Sweep[T]:
    def __init__(
        self,
        timers: ShardTimers,
        key: TimerKey,
        candidates: Iterator[T | None],
        tombstones: Callable[[T], Sequence[CoordinatorRecord]],
        on_end: Callable[[ErrorCode, int], None],
    ) -> None:
        """Prepares a background pass that removes or replaces obsolete entries of a shard.

        `candidates` yields each entry that seems obsolete, and None for any other entry. `tombstones` returns the
        records that remove or replace an entry, or no records if the entry is no longer obsolete. `on_end` is called
        once, with an error code (NONE on success) and the number of entries that were removed or replaced.
        """
        self._timers = timers
        self._key = key
        self._candidates = candidates
        self._tombstones = tombstones
        self._on_end = on_end
        self._found: list[T] = []
        self._removed = 0

    def run_slice(self, now_ms: int) -> CoordinatorResult[None]:
        """Scans some of the shard's entries, and returns records that remove the obsolete ones once enough are found.

        This runs as an operation of the shard, and schedules its own next run.
        """
        is_last = self._scan()
        removals: list[Sequence[CoordinatorRecord]] = []
        if is_last or len(self._found) >= REMOVALS_PER_SLICE:
            removals = [records for entry in self._found if (records := self._tombstones(entry))]
            self._found.clear()

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if not error:
                self._removed += len(removals)
            if error or is_last:
                self._on_end(error, self._removed)
            else:
                self._timers.schedule(self._key, 0, self.run_slice)

        return CoordinatorResult(
            None, list(chain.from_iterable(removals)), waits_for_commit_of=(), is_atomic=False, on_done=on_done
        )

    def _scan(self) -> bool:
        """Scans the next entries for obsolete ones. Returns whether the scan has reached the end."""
        for _ in range(ENTRIES_PER_SLICE):
            try:
                entry = next(self._candidates)
            except StopIteration:
                return True
            if entry is not None:
                self._found.append(entry)
                if len(self._found) >= REMOVALS_PER_SLICE:
                    return False
        return False
