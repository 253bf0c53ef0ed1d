"""The input of a compaction pass, and the results that the pass reports. These are plain values, sent between
processes.
"""

from __future__ import annotations

import msgspec

from storage.transaction_index import AbortedTransaction


class SourceSegment(msgspec.Struct, frozen=True, gc=False):
    """One input segment of a compaction pass, described as it was when the pass began."""

    base_offset: int
    end_offset: int
    """The base offset of the next segment."""
    size: int
    last_modified_ms: int
    expiry_period: int = 0
    """The number of the time period that contains the segment's largest timestamp (`storage.retention.expiry_period`).

    Segments of one period expire at about the same time. Compaction merges segments only within a period.
    """


class CompactionJob(msgspec.Struct, frozen=True, kw_only=True):
    """The input of one compaction pass: a log's oldest segments, and the settings to compact them with."""

    directory: str
    """The partition's directory. The segments and their indexes are read there, and replacements are written there
    under names that end with `.cleaned`.
    """
    segments: list[SourceSegment]
    """The segments to compact, in order, from the start of the log up to `end_offset`."""
    first_dirty_offset: int
    """The first offset that no earlier pass has compacted."""
    end_offset: int
    """The first offset that this compaction pass must not touch. It is the base offset of the first segment after
    `segments`.
    """
    later_aborted: list[AbortedTransaction]
    """The aborted transactions that begin before `end_offset`, and whose abort markers are at or after `end_offset`.

    An aborted transaction is listed only in the index of the segment that has its marker. So the compaction pass cannot
    find these transactions in the indexes of `segments`, where it finds all the others.
    """
    live_producers: dict[int, tuple[int, int]]
    """The epoch and the last data offset of each producer in the log's producer state, by producer id.

    The offset is -1 if the producer has no data batch.
    """
    now_ms: int
    """The time that decides which tombstones have expired. It ignores a recent forward jump of the wall clock."""
    clock_ahead_ms: int = 0
    """The size of that jump. New delete horizons include it, or they would pass as soon as the jump is accepted."""
    delete_retention_ms: int
    segment_bytes: int
    offset_index_entries_max: int
    time_index_entries_max: int
    index_interval_bytes: int
    max_message_bytes: int
    """The topic's max.message.bytes. Compaction still reads a larger batch if the batch's checksum is valid."""
    max_decompressed_bytes: int
    """The maximum size of one batch's records after decompression. Produce requests have the same limit."""
    map_bytes: int
    """How much memory compaction may use for its map from record keys to their latest offsets."""
    map_load_factor: float
    io_buffer_bytes: int
    max_bytes_per_second: float
    """The I/O rate limit of the pass, for reads and writes together."""
    keeps_tombstones: bool = False
    """Whether to keep tombstones and transaction markers past their delete horizon, because a replica may not have
    received them yet.
    """
    keeps_last_record: bool = False
    """Whether to keep the last record before `end_offset`, even if it is an expired tombstone or transaction marker.

    This is set if that record is the last one in the log. Many applications read until their position reaches the end
    of the log, and some clients advance their position only when they receive a record.

    It is also set for a pass that only removes expired tombstones. Kafka's passes end with new records, which have not
    expired, and so they rarely leave an empty batch at a segment's end.
    """


class Replacement(msgspec.Struct, frozen=True, gc=False):
    """A compacted segment that is ready to replace the segments that it was made from. Its files are synced, and their
    names end with `.cleaned`.
    """

    base_offset: int
    """The new segment's base offset. It equals the base offset of the first replaced segment."""
    replaced: list[int]
    """The base offsets of the old segments that the new one replaces."""
    size: int
    last_modified_ms: int
    removed_tombstones_end: int = 0
    """How far into the log the pass has removed expired tombstones or transaction markers; 0 if it removed none.

    The value is the end offset (exclusive) of the last affected batch in the replaced segments.
    """


class CompactionStats(msgspec.Struct, kw_only=True):
    """The statistics of a compaction pass, for logging and metrics."""

    map_bytes_read: int = 0
    bytes_read: int = 0
    bytes_written: int = 0
    records_read: int = 0
    records_written: int = 0
    invalid_records: int = 0
    """The number of records that were removed because they have no key."""
    map_utilization: float = 0.0
    map_seconds: float = 0.0
    seconds: float = 0.0


class CompactionResult(msgspec.Struct, frozen=True):
    """The report that a compaction pass sends when it finishes. The pass has already reported each new segment as a
    `Replacement`.
    """

    next_dirty_offset: int
    """The offset at which the next compaction pass begins. The log is now compacted below it."""
    stats: CompactionStats
    tombstones_due_ms: int = 0
    """The time by which all of the log's remaining tombstones will have expired. The cleaner then runs another pass,
    which can remove them all. The value is 0 if no further pass is needed for tombstones.
    """
