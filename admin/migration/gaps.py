"""Tells a log that ends in a gap from one that is slow to read. No I/O.

Redpanda's compaction can remove the last batch of a log, and a fetch at its offset then returns nothing. So does a
fetch that tiered storage or a quota delays, and skipping those offsets would lose records. So a gap is accepted only
after this sequence of fetches, without an error or throttling in between:

1. The last batch before the gap is served `PROBES` times, which shows how often this source leaves a fetch empty.
2. Far more fetches than that are empty, at the first offset of the gap and then at its last.
3. The last batch is still served.
"""

from __future__ import annotations

from typing import Final

from admin.migration.activity import Bounds

PROBES: Final = 3
EMPTY_FETCHES: Final = 8
EMPTY_FETCHES_PER_MISS: Final = 4


class GapSearch:
    """Finds out whether a partition has no batch from `position` to its end. The caller fetches at `offset`."""

    def __init__(self, position: int, bounds: Bounds) -> None:
        self.position, self._log_start, self.end = position, bounds.start, bounds.stable_end
        self.gap: range | None = None
        self._distance = 1
        """How far before `position` the search for the last batch has got."""
        self._start: int | None = None
        """The offset after the last batch that is known."""
        self._misses = 0
        """How many fetches of the last batch were empty."""
        self.restart()

    def restart(self) -> None:
        self._served = self._empty = self._late_misses = 0

    @property
    def offset(self) -> int:
        if self._start is None:
            return max(self.position - self._distance, self._log_start)
        offsets = sorted({self._start, self.end - 1})
        index = self._empty // (EMPTY_FETCHES + EMPTY_FETCHES_PER_MISS * self._misses)
        return offsets[index] if self._served >= PROBES and index < len(offsets) else self._start - 1

    def note_empty(self) -> None:
        if self._start is None:
            self._distance *= 4
        elif self.offset >= self._start:
            self._empty += 1
        elif self._served < PROBES:
            self._misses += 1
        else:
            self._late_misses += 1

    def note_batches(self, next_offset: int) -> None:
        if next_offset != self._start:
            if next_offset <= self.position:
                self._start, self._misses = next_offset, 0
            self.restart()
        elif self._served < PROBES:
            self._served += 1
        elif self._late_misses > self._misses:  # The source may have served nothing at all during step 2.
            self._misses = self._late_misses
            self.restart()
        else:
            self.gap = range(next_offset, self.end)
