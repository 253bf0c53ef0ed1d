"""The input and the reports of a compaction pass: plain values, sent between processes."""

from __future__ import annotations

import msgspec

from storage.transaction_index import AbortedTransaction


class SourceSegment(msgspec.Struct, frozen=True, gc=False):
    """A sealed segment as it is when the pass begins."""

    base_offset: int
    end_offset: int
    """The base offset of the next segment."""
    size: int
    last_modified_ms: int
    expiry_period: int = 0
    """Only segments of the same period are merged: see `storage.retention.expiry_period`."""


class CompactionJob(msgspec.Struct, frozen=True, kw_only=True):
    """A pass over the first segments of one log."""

    directory: str
    """The log's own directory. The segments and their indexes are read there, and replacements are written there under
    names that end with `.cleaned`."""
    segments: list[SourceSegment]
    """All segments up to the first that may not be cleaned, in order."""
    first_dirty_offset: int
    """Keys below it were compacted by earlier passes."""
    end_offset: int
    """The first offset that this pass must not touch: the base offset of the segment that follows."""
    later_aborted: list[AbortedTransaction]
    """The aborted transactions with records below `end_offset` whose markers lie at or after it, which is what
    `log.aborted_transactions(end_offset, end_offset)` finds. The others are read from the segments' own indexes."""
    live_producers: dict[int, tuple[int, int]]
    """Producer id → (epoch, last data offset; -1 if it has none), of each producer that the log remembers."""
    now_ms: int
    delete_retention_ms: int
    segment_bytes: int
    offset_index_entries_max: int
    time_index_entries_max: int
    index_interval_bytes: int
    max_message_bytes: int
    """A larger batch grows the buffer, as Kafka's does; a batch that no limit allows is corrupt."""
    max_decompressed_bytes: int
    """The limit for the decompressed records of one batch, as for produce requests."""
    map_bytes: int
    """How much memory the map of keys may take."""
    map_load_factor: float
    io_buffer_bytes: int
    max_bytes_per_second: float
    """Counts both reads and writes."""
    keeps_tombstones: bool = False
    """Whether a replica may still lack them, or the transaction markers. They then outlast their delete horizon."""
    keeps_last_record: bool = False
    """Whether the record before `end_offset` stays even if it is an expired tombstone, because it is the log's last.
    Some clients advance only by records, and many applications read until they see the last offset."""


class Replacement(msgspec.Struct, frozen=True, gc=False):
    """A finished, synced segment, named `.cleaned`, which is to replace others."""

    base_offset: int
    """The base offset of the first of the segments that it replaces, and its own."""
    replaced: list[int]
    """The base offsets of the segments that it replaces."""
    size: int
    last_modified_ms: int
    removed_tombstones_end: int = 0
    """The offset after the last batch that has lost a tombstone or a transaction marker by age; 0 if none has."""


class CompactionStats(msgspec.Struct, kw_only=True):
    """The statistics of a pass, for logging and metrics."""

    map_bytes_read: int = 0
    bytes_read: int = 0
    bytes_written: int = 0
    records_read: int = 0
    records_written: int = 0
    invalid_records: int = 0
    """Records without a key, which are removed."""
    map_utilization: float = 0.0
    map_seconds: float = 0.0
    seconds: float = 0.0


class CompactionResult(msgspec.Struct, frozen=True):
    """The end of a pass. Its replacements have been reported one by one before."""

    next_dirty_offset: int
    """Where the next pass begins: keys below it are compacted now."""
    stats: CompactionStats
    tombstones_due_ms: int = 0
    """The time from which one more pass can remove all tombstones that this one has kept; 0 if none is needed."""
