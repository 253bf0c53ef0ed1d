"""Remembers when a partition's end offset reached each value, using a bounded amount of memory. Does no I/O."""

from __future__ import annotations

from array import array
from bisect import bisect_right
from typing import Final

from protocol.extensions.group_lag import Age

SAMPLES_MAX: Final = 256
SAMPLES_KEPT: Final = 224
NO_WAIT: Final = Age(0.0)


class EndOffsetHistory:
    """Remembers when a partition's end offset was first seen at each value, to tell how long a record has waited.

    For example, samples found end offset 100 at 10:00 and 150 at 10:01. Record 120 then counts as waiting since 10:01.

    Some older samples are dropped to save memory. That can make a measured wait too short, but never too long.
    """

    __slots__ = ("_ends", "_known_from", "_times", "failures", "start", "unstable")

    def __init__(self) -> None:
        self._ends = array("q")
        self._times = array("d")
        self._known_from = 0
        """The partition's end offset at the oldest sample.

        The history does not show when the records below this offset arrived. So those records may have waited longer
        than `measure_wait` reports.
        """
        self.start = 0
        """The log start offset."""
        self.failures = 0
        """The number of consecutive failed attempts to read the partition's end offset."""
        self.unstable: EndOffsetHistory | None = None
        """A second `EndOffsetHistory`, which tracks the high watermark while the main one tracks the last stable
        offset. It exists only while an open transaction keeps the last stable offset below the high watermark, and is
        None otherwise."""

    def __len__(self) -> int:
        return len(self._ends)

    @property
    def end(self) -> int | None:
        """The partition's last stable offset at the latest sample; None if there is no sample, or if the last attempt
        to take one failed.
        """
        return self._ends[-1] if self._ends and not self.failures else None

    def sample(self, end: int, high_watermark: int, lowest_commit: int, now_s: float) -> bool:
        """Records the partition's current last stable offset (`end`) and high watermark.

        `lowest_commit` is the lowest offset that any group has committed in the partition.

        Returns True if some group is behind, which means that `lowest_commit` is below the previous sample's last
        stable offset. If there is no valid previous sample, `lowest_commit` is compared with `end`.

        After a True result, the caller must set `self.start` to the partition's current log start offset.
        """
        is_caught_up = len(self._ends) == 1 and high_watermark == end == self._ends[0] <= lowest_commit
        if is_caught_up and not self.failures and self.unstable is None:
            return False
        is_behind = lowest_commit < (end if self.end is None else self.end)
        self.add(end, now_s)
        self.add_high_watermark(high_watermark, now_s)
        self.forget_before(max(lowest_commit, self.start))
        return is_behind

    def add(self, end: int, now_s: float) -> None:
        self.failures = 0
        self._known_from = min(self._known_from, end) if self._ends else end
        seen_s = now_s
        while self._ends and self._ends[-1] >= end:  # Nothing was appended, or the log was truncated.
            self._ends.pop()
            seen_s = self._times.pop()
        self._ends.append(end)
        self._times.append(seen_s)
        if len(self._ends) > SAMPLES_MAX:
            self._downsample(now_s)

    def add_high_watermark(self, offset: int, now_s: float) -> None:
        """Records the partition's current high watermark, `offset`, if it is above the last stable offset.

        The caller must follow this order:

        1. Read the high watermark.
        2. Read the last stable offset, and pass it to `add`.
        3. Call this method.

        If steps 1 and 2 were swapped, an append between them would look like an open transaction.
        """
        if offset <= self._ends[-1]:
            self.unstable = None
            return
        self.unstable = self.unstable or EndOffsetHistory()
        self.unstable.add(offset, now_s)
        self.unstable.forget_before(self._ends[-1])

    def measure_wait(self, offset: int, now_s: float) -> Age:
        """Returns how long the record at the offset has been readable."""
        index = bisect_right(self._ends, offset)
        return NO_WAIT if index == len(self._ends) else Age(now_s - self._times[index], offset < self._known_from)

    def forget_before(self, offset: int) -> None:
        """Drops the samples that are needed only for records below `offset`. All groups have already read those
        records.
        """
        if (count := bisect_right(self._ends, offset) - 1) > 0:
            del self._ends[:count], self._times[:count]
            self._known_from = self._ends[0]

    def _downsample(self, now_s: float) -> None:
        """Drops some samples to save memory, leaving larger gaps between old samples than between recent ones.

        A gap makes a measured wait less exact. But old samples are used only for long waits, so the error stays a small
        fraction of the wait.
        """
        times = self._times

        def error(index: int) -> float:
            return (times[index + 1] - times[index - 1]) / (now_s - times[index - 1] + 1)

        dropped: set[int] = set()
        for index in sorted(range(2, len(times) - 1), key=error):
            if index - 1 not in dropped and index + 1 not in dropped:
                dropped.add(index)
                if len(times) - len(dropped) == SAMPLES_KEPT:
                    break
        for index in sorted(dropped, reverse=True):
            del self._ends[index], times[index]
