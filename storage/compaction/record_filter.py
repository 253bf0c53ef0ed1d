"""Decides which records of a batch survive compaction.

- A record is removed if the key map has a later offset for the record's key. If the map filled up before it reached the
  record, the record is kept.
- A tombstone stays for a while, so that consumers have time to read it. The first pass that sees the tombstone writes a
  deadline, the delete horizon, into the batch header (KIP-534). A pass after that deadline removes the tombstone.
- A transaction marker is never compared by key. Once its transaction has no batches left, it expires like a tombstone.
- Records of aborted transactions are removed immediately.

A batch that loses all its records is removed, except in three cases:

- The batch has the last sequence or epoch of a known producer.
- The batch is the last one of the pass. The compacted part of the log must still end at the same offset.
- The batch is the placeholder for lost segments (`storage/damage/lost_ends.py`).

An unchanged batch is copied as is; a rewritten one equals the output of Kafka's cleaner byte for byte. Old-format
batches are always converted, as in Kafka 4. Kafka's counterpart: the RecordFilter of Cleaner.cleanInto, and
MemoryRecords.filterTo.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterable

from protocol.errors import DecodeError
from protocol.records.batch import (
    ATTRIBUTES_POSITION,
    COMPRESSION_MASK,
    CURRENT_MAGIC,
    DELETE_HORIZON_FLAG,
    HEADER_BYTES,
    RecordBatch,
)
from protocol.records.builder import COVERED, build_batch, seal
from protocol.records.compression import compress
from protocol.records.record import NO_TIMESTAMP, Record
from protocol.wire import Buffer
from storage.compaction.chunks import SegmentChunk
from storage.compaction.job import CompactionJob, CompactionStats
from storage.compaction.key_map import FilterRules, KeyMap, with_horizon
from storage.compaction.output import CleanedSegment
from storage.compaction.transactions import TransactionTracker
from storage.log_config import UNLIMITED


class RecordFilter:
    """Copies the retained records of batches into new segments."""

    def __init__(
        self,
        job: CompactionJob,
        keys: KeyMap,
        mapped_end_offset: int,
        transactions: TransactionTracker,
        stats: CompactionStats,
        lost_ends: Iterable[int],
    ) -> None:
        """Creates the filter for one compaction pass.

        `keys` must have the keys of all not yet compacted records below `mapped_end_offset`. Records from that offset
        on are kept.
        """
        self._job = job
        self._keys = keys
        expired_ms = NO_TIMESTAMP if job.keeps_tombstones else job.now_ms
        if job.keeps_last_record:
            mapped_end_offset = min(mapped_end_offset, job.end_offset - 1)
        new_horizon_ms = min(job.now_ms + job.clock_ahead_ms + job.delete_retention_ms, UNLIMITED)
        self._rules = FilterRules(mapped_end_offset, expired_ms, new_horizon_ms)
        self._transactions = transactions
        self._stats = stats
        self._kept_ends = {job.end_offset, *lost_ends}
        last_offsets = {end - 1 for end in self._kept_ends} | {last for _, last in job.live_producers.values()}
        self._last_offsets = memoryview(array("q", sorted(last_offsets)))
        """Identifies the data batches that must be kept even if they become empty.

        Each entry is the last offset of one such batch. The entries are sorted.
        """
        self.keeps_old_tombstones = True
        """Whether compaction keeps the old-format tombstones of the current segment. Such tombstones have no delete
        horizon.
        """

    def copy(self, chunk: SegmentChunk, target: CleanedSegment) -> None:
        """Compacts the complete batches in `chunk`, and appends the surviving records to `target`.

        Raises CorruptLogError if a batch cannot be read.
        """
        stats = self._stats
        while True:
            chunk.at, records_read, records_kept, without_key = self._keys.filter_batches(
                chunk.data, chunk.at, self._rules, self._last_offsets, target
            )
            stats.records_read += records_read
            stats.records_written += records_kept
            stats.invalid_records += without_key
            batch = chunk.next_batch()
            if batch is None:
                return
            try:
                kept = self._filter_batch(batch)
            except DecodeError as error:
                raise chunk.corrupt(error) from None
            if kept is not None:
                target.append(kept)
            if self._has_lost_tombstones(batch, kept):
                target.note_removed_tombstones(batch.next_offset)
            chunk.at += batch.size

    def _has_lost_tombstones(self, batch: RecordBatch, kept: Buffer | None) -> bool:
        """Whether this compaction pass may have removed an expired tombstone from the batch.

        An expired transaction marker counts as a tombstone here. `kept` is what remains of the batch after the pass.
        """
        if batch.magic < CURRENT_MAGIC:
            return not (self.keeps_old_tombstones or self._job.keeps_tombstones)
        horizon_ms = batch.delete_horizon_ms
        if horizon_ms is None or horizon_ms > self._rules.now_ms:
            return False
        return kept is None or RecordBatch(memoryview(kept)).records_count < batch.records_count

    def _filter_batch(self, batch: RecordBatch) -> Buffer | None:
        """Returns what compaction keeps of a batch: the batch unchanged, a rewritten batch, or None."""
        if batch.magic < CURRENT_MAGIC:
            stays = self._filter_batch(self._in_current_format(batch))
            return None if stays is None else self._shrink_offset_range(RecordBatch(memoryview(stays)))
        must_keep_record = self._job.keeps_last_record and batch.next_offset == self._job.end_offset
        if batch.is_control:
            is_needless = self._transactions.on_control_batch(batch)
            horizon_ms = batch.delete_horizon_ms
            has_expired = is_needless and horizon_ms is not None and horizon_ms <= self._rules.now_ms
            loses_all = not batch.records_count or (has_expired and not must_keep_record)
        else:
            is_needless = False
            loses_all = self._transactions.is_aborted(batch)
        stays_empty = batch.next_offset in self._kept_ends or self._is_last_of_producer(batch)
        if loses_all and not stays_empty:
            return None
        self._stats.records_read += batch.records_count
        if loses_all:
            return _empty_batch(batch)
        if batch.is_control:
            self._stats.records_written += batch.records_count
            if not is_needless or batch.has_delete_horizon:
                return batch.buffer
            return _seal(with_horizon(batch, batch.payload(), self._rules.new_horizon_ms))
        kept, without_key, new_batch = self._keys.filter_records(
            batch, batch.payload(self._job.max_decompressed_bytes), self._rules
        )
        if not kept and must_keep_record:
            kept, without_key = batch.records_count, 0  # An earlier pass has removed the record at its last offset.
        self._stats.records_written += kept
        self._stats.invalid_records += without_key
        if not kept:
            return _empty_batch(batch) if stays_empty else None
        return batch.buffer if new_batch is None else _seal(new_batch)

    def _is_last_of_producer(self, batch: RecordBatch) -> bool:
        producer = self._job.live_producers.get(batch.producer_id) if batch.has_producer_id else None
        if producer is None:
            return False
        epoch, last_data_offset = producer
        if last_data_offset >= 0:
            return batch.last_offset == last_data_offset
        return batch.is_control and batch.producer_epoch == epoch

    def _in_current_format(self, batch: RecordBatch) -> RecordBatch:
        records = [
            record
            for record in batch.records(self._job.max_decompressed_bytes)
            if record.value is not None
            or record.key is None
            or self.keeps_old_tombstones
            or self._job.keeps_tombstones
            or record.offset >= self._rules.mapped_end_offset
        ]
        return in_current_format(batch, records)

    def _shrink_offset_range(self, batch: RecordBatch) -> Buffer:
        """Rebuilds a batch so that its offset range covers only its remaining records.

        This is only for batches that were converted from an old message format. They have no producer sequences, so
        their offset range can safely change.

        Two kinds of batch are returned unchanged: an empty batch, and the last batch of the compaction pass. Shrinking
        the last batch would change the offset at which the compacted part of the log ends. (Kafka's cleaner shrinks
        that batch anyway.)
        """
        if not batch.records_count or batch.next_offset == self._job.end_offset:
            return batch.buffer
        return build_batch(
            batch.records(self._job.max_decompressed_bytes),
            compression=batch.compression,
            log_append_time=batch.max_timestamp if batch.timestamp_type else None,
            delete_horizon_ms=batch.delete_horizon_ms,
        )


def in_current_format(batch: RecordBatch, records: Iterable[Record]) -> RecordBatch:
    """Builds a batch in the current format from the given records of an old-format batch."""
    new_batch = build_batch(
        records,
        base_offset=batch.base_offset,
        last_offset=batch.last_offset,
        compression=batch.compression,
        log_append_time=batch.max_timestamp if batch.timestamp_type else None,
    )
    return RecordBatch(memoryview(new_batch), batch.position)


def _seal(new_batch: Buffer) -> bytes:
    """Finishes a batch: compresses the records if the batch's attributes name a compression type, and sets the batch's
    length and checksum.
    """
    header = RecordBatch(memoryview(new_batch))
    covered, records = header.buffer[ATTRIBUTES_POSITION:HEADER_BYTES], header.buffer[HEADER_BYTES:]
    payload = compress(header.compression, records) if header.compression else records
    return b"".join(
        (seal(header.base_offset, header.partition_leader_epoch, covered, payload), covered, payload),
    )


def _empty_batch(batch: RecordBatch) -> bytes:
    covered = COVERED.pack(
        batch.attributes & ~(COMPRESSION_MASK | DELETE_HORIZON_FLAG),
        batch.last_offset_delta,
        NO_TIMESTAMP,
        batch.max_timestamp,
        batch.producer_id,
        batch.producer_epoch,
        batch.base_sequence,
        0,
    )
    return seal(batch.base_offset, batch.partition_leader_epoch, covered, b"") + covered
