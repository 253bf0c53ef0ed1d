"""Log retention: selects the segments to delete. They are a prefix of the log, entirely below the high watermark.

Three rules apply in order:

1. Segments below the log start offset are deleted, under any cleanup policy.
2. With the policy `delete`, the oldest segments are deleted as long as at least retention.bytes remain.
3. With the policy `delete`, segments older than retention.ms are deleted.

A segment's age comes from its largest timestamp or, if it has none, from the file's modification time. So a record with
a future timestamp keeps its segment and all later ones from expiring (KAFKA-18929).

Rules 2 and 3 can also delete a non-empty active segment, and the log then rolls first. Rule 1 deletes such a segment
only on a full disk.

In a tiered log, rules 2 and 3 use local.retention.bytes and local.retention.ms, and delete only segments that are in
remote storage. Kafka's counterpart: UnifiedLog.deleteOldSegments.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from typing import Final

from storage.log_config import LogConfig
from storage.segment import Segment

logger = logging.getLogger(__name__)

_CLOCKS_APART_MS: Final = 3_600_000
"""A warning is logged if a record's timestamp is more than this far in the future. A smaller difference counts as
ordinary clock skew.
"""
EXPIRY_PERIODS: Final = 10

Rule = Callable[[Segment, "Segment | None"], bool]


def count_deletable(
    segments: Sequence[Segment],
    config: LogConfig,
    *,
    log_start_offset: int,
    high_watermark: int,
    log_end_offset: int,
    now_ms: int,
    is_disk_full: bool = False,
    tiered_end_offset: int | None = None,
    most: int | None = None,
) -> int:
    """Returns how many segments may be deleted from the start of the log. This may read time indexes, and can run on
    any thread.

    If `tiered_end_offset` is given, the local retention settings apply, and only segments below that offset may be
    deleted. The result never exceeds `most`.
    """

    def count_prefix(rest: Sequence[Segment], rule: Rule) -> int:
        left = len(rest) if most is None else most - (len(segments) - len(rest))
        return _count_prefix(rest, rule, high_watermark, log_end_offset, left)

    count = count_prefix(
        segments, _below_log_start(log_start_offset, is_disk_full and log_start_offset >= log_end_offset)
    )
    if config.is_start_frozen or (tiered_end_offset is None and not config.deletes_old_segments):
        return count
    retention_bytes, retention_ms = config.retention_bytes, config.retention_ms
    if tiered_end_offset is not None:
        retention_bytes, retention_ms = config.local_retention_bytes, config.local_retention_ms
        high_watermark = min(high_watermark, tiered_end_offset)
    if retention_bytes >= 0:
        rest = segments[count:]
        count += count_prefix(rest, _in_excess(sum(segment.size for segment in rest) - retention_bytes))
    if retention_ms >= 0:
        count += count_prefix(segments[count:], _older_than(retention_ms, now_ms, tiered_end_offset is not None))
    return count


def expiry_period(segment: Segment, config: LogConfig) -> int:
    """Returns the number of the time period that contains the segment's largest timestamp.

    Each period lasts a tenth of retention.ms. Segments in the same period expire at about the same time.

    A segment expires only when its newest record does, so merging segments delays the expiry of their older records. To
    limit that delay, compaction merges only segments in the same period. Kafka has no such rule, and keeps merging
    newer segments into the oldest one. So in Kafka, the old records of a small `compact,delete` topic never expire.
    """
    if not config.deletes_old_segments or config.retention_ms < 0:
        return 0
    return segment.largest_timestamp() // max(1, config.retention_ms // EXPIRY_PERIODS)


def _count_prefix(segments: Sequence[Segment], rule: Rule, high_watermark: int, log_end_offset: int, most: int) -> int:
    for count, segment in enumerate(segments[:most]):
        following = segments[count + 1] if count + 1 < len(segments) else None
        upper_bound = log_end_offset if following is None else following.base_offset
        if high_watermark < upper_bound or (following is None and segment.size == 0) or not rule(segment, following):
            return count
    return min(len(segments), most)


def _below_log_start(log_start_offset: int, includes_active: bool) -> Rule:
    return lambda segment, following: (
        includes_active if following is None else following.base_offset <= log_start_offset
    )


def _older_than(retention_ms: int, now_ms: int, is_copied: bool) -> Rule:
    def is_old(segment: Segment, following: Segment | None) -> bool:
        timestamp = segment.largest_timestamp()
        if now_ms - timestamp > retention_ms:
            timestamp = segment.checked_largest_timestamp()
        if is_copied and timestamp > now_ms:
            timestamp = segment.modified_ms()  # Its records stay in remote storage (KAFKA-20609).
        _warn_of_future(segment, timestamp, now_ms)
        return now_ms - timestamp > retention_ms

    return is_old


def _warn_of_future(segment: Segment, timestamp: int, now_ms: int) -> None:
    if timestamp > now_ms + _CLOCKS_APART_MS and not segment.is_future_logged:
        segment.is_future_logged = True
        logger.warning("%r has timestamps in the future (%d) and cannot expire", segment, timestamp)


def _in_excess(excess_bytes: int) -> Rule:
    def is_in_excess(segment: Segment, following: Segment | None) -> bool:
        nonlocal excess_bytes
        if excess_bytes < segment.size:
            return False
        excess_bytes -= segment.size
        return True

    return is_in_excess
