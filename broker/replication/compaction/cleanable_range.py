"""Computes the cleanable range of a log, and whether compaction is due. Pure.

A compaction pass rewrites segments from the start of the log. It stops before the first segment that is one of these:

- the active segment;
- the segment with the last stable offset, which is never above the high watermark;
- a segment that has not been synced yet, because recovery may still truncate it;
- a segment that is too young for min.compaction.lag.ms.

The first dirty offset is where the uncompacted records begin. A pass is due if the uncompacted records make up a large
enough fraction of the log (min.cleanable.dirty.ratio). It is also due if some of them have waited for longer than
max.compaction.lag.ms. With that setting, the log cleaner also starts a pass over the compacted part alone when its
tombstones have expired. Kafka's counterpart: LogCleanerManager.cleanableOffsets, LogToClean.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from operator import attrgetter
from typing import Final, NamedTuple

_BASE_OFFSET: Final = attrgetter("base_offset")


class SegmentSummary(NamedTuple):
    base_offset: int
    size: int
    first_timestamp: int = -1
    """The largest timestamp in the segment's first batch, or -1 if there is none. This value is only needed for
    max.compaction.lag.ms.
    """
    largest_timestamp: int = -1
    """The largest timestamp in the segment. This value is only needed for min.compaction.lag.ms."""


class LogSummary(NamedTuple):
    segments: Sequence[SegmentSummary]
    """All segments of the log, oldest first. The last is the active segment."""
    log_start_offset: int
    log_end_offset: int
    last_stable_offset: int
    recovery_point: int
    first_dirty_offset: int | None
    """The first offset that is not compacted yet, from the cleaner checkpoint. None if the log was never compacted."""
    min_compaction_lag_ms: int
    max_compaction_lag_ms: int
    min_cleanable_dirty_ratio: float


class CleanableRange(NamedTuple):
    """The part of a log that one compaction pass could compact, and whether a pass is worthwhile."""

    first_dirty_offset: int
    is_reset: bool
    """Whether the first dirty offset from the cleaner checkpoint was ignored, because it lies outside the log."""
    end_offset: int
    """The end of the cleanable range: the base offset of the first segment that the pass must not touch."""
    clean_bytes: int
    dirty_bytes: int
    delay_ms: int
    """How many milliseconds compaction is overdue, according to max.compaction.lag.ms."""
    is_worthwhile: bool
    is_clean_part_whole: bool
    """Whether the log has a compacted part that ends with a segment, so that a pass can rewrite that part alone."""

    def without_dirty_part(self) -> CleanableRange:
        """Returns the range of a pass that only removes expired tombstones.

        New records would bring new tombstones, whose expiry would start the next such pass, and so on forever.
        """
        return self._replace(end_offset=self.first_dirty_offset, dirty_bytes=0)

    @property
    def dirty_ratio(self) -> float:
        total_bytes = self.clean_bytes + self.dirty_bytes
        return self.dirty_bytes / total_bytes if total_bytes else 0.0


def cleanable(log: LogSummary, now_ms: int) -> CleanableRange:
    first_dirty_offset = log.log_start_offset if log.first_dirty_offset is None else log.first_dirty_offset
    is_reset = not log.log_start_offset <= first_dirty_offset <= log.log_end_offset
    if is_reset:
        first_dirty_offset = log.log_start_offset

    *sealed, active = log.segments
    dirty = sealed[_floor(sealed, first_dirty_offset) :] if first_dirty_offset < active.base_offset else []
    limit = min(log.last_stable_offset, log.recovery_point, active.base_offset)
    if log.min_compaction_lag_ms > 0:
        youngest_ms = now_ms - log.min_compaction_lag_ms
        limit = min((limit, *(each.base_offset for each in dirty if each.largest_timestamp > youngest_ms)))
    limit = max(limit, first_dirty_offset)
    end_offset = active.base_offset if limit >= active.base_offset else log.segments[_floor(sealed, limit)].base_offset

    # A segment in which the first dirty offset lies counts on both sides, as in Kafka.
    clean_bytes = sum(each.size for each in sealed if each.base_offset < first_dirty_offset)
    dirty_bytes = sum(each.size for each in dirty if each.base_offset < end_offset)
    first_ms = min((each.first_timestamp for each in dirty if each.first_timestamp > 0), default=now_ms)
    delay_ms = max(now_ms - log.max_compaction_lag_ms - first_ms, 0)
    is_whole = clean_bytes > 0 and any(each.base_offset == first_dirty_offset for each in log.segments)
    found = CleanableRange(
        first_dirty_offset, is_reset, end_offset, clean_bytes, dirty_bytes, delay_ms, False, is_whole
    )
    is_due = delay_ms > 0 or found.dirty_ratio > log.min_cleanable_dirty_ratio
    return found._replace(is_worthwhile=is_due and dirty_bytes > 0)


def _floor(segments: Sequence[SegmentSummary], offset: int) -> int:
    """Returns the index of the last segment that begins at or before `offset`, or 0 if there is none."""
    return max(bisect_right(segments, offset, key=_BASE_OFFSET) - 1, 0)
