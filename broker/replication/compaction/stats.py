"""Statistics of the log cleaner, for metrics and logging."""

from __future__ import annotations

from collections import deque

from broker.replication.compaction.cleanable_range import CleanableRange
from storage.compaction.job import CompactionResult, CompactionStats


class CleanerStats:
    def __init__(self, now_ms: int) -> None:
        self.last_inspection_ms = now_ms
        self.dirty_ratio = 0.0
        """The maximum over all logs at the last inspection."""
        self.delay_ms = 0
        """The longest time by which a log exceeded max.compaction.lag.ms at the last inspection."""
        self._last: deque[CompactionStats] = deque()
        """The statistics of the latest passes, one per concurrent compactor."""

    def looked(self, now_ms: int, dirty_ratio: float, delay_ms: int) -> None:
        self.last_inspection_ms, self.dirty_ratio, self.delay_ms = now_ms, dirty_ratio, delay_ms

    def done(self, stats: CompactionStats, passes_at_once: int) -> None:
        self._last.append(stats)
        while len(self._last) > passes_at_once:
            self._last.popleft()

    @property
    def longest_s(self) -> float:
        return max((each.seconds for each in self._last), default=0.0)

    @property
    def recopied_ratio(self) -> float:
        """The ratio of bytes written to bytes read."""
        return sum(each.bytes_written for each in self._last) / max(sum(each.bytes_read for each in self._last), 1)

    @property
    def map_utilization(self) -> float:
        return max((each.map_utilization for each in self._last), default=0.0)


def describe_pass(cleanable: CleanableRange, result: CompactionResult) -> str:
    """Summarizes a finished pass in one line."""
    stats = result.stats
    seconds = max(stats.seconds, 0.001)
    text = (
        f"compacted up to offset {result.next_dirty_offset}, {cleanable.first_dirty_offset} the last time: "
        f"{stats.records_read} records became {stats.records_written}, {_kb(stats.bytes_read)} KB became "
        f"{_kb(stats.bytes_written)}, in {seconds:.1f} s ({stats.bytes_read / seconds / 1e6:.1f} MB/s); the keys took "
        f"{stats.map_seconds:.1f} s of it, and {stats.map_utilization:.1%} of their buffer"
    )
    if stats.invalid_records:
        text += f"; {stats.invalid_records} records without a key were removed"
    return text


def _kb(size: int) -> int:
    return -(-size // 1000)
