"""One compaction pass: finds each key's latest offset in the dirty (not yet compacted) part of the log, then rewrites
the segments to drop the older records of those keys.

The pass starts reading at the first dirty offset. It stops when the map of keys is full, or when the segments end. Then
it rewrites all segments up to the offset where it stopped, merging adjacent small ones. The next pass begins at that
offset. Kafka's counterpart: Cleaner.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from contextlib import closing
from itertools import chain

from protocol.errors import DecodeError
from protocol.records.batch import CURRENT_MAGIC, HEADER_BYTES, RecordBatch
from protocol.records.builder import is_empty_batch
from storage import offset_index, time_index, transaction_index
from storage.compaction.chunks import SegmentChunk, corrupt, read_chunks
from storage.compaction.job import CompactionJob, CompactionResult, CompactionStats, Replacement, SourceSegment
from storage.compaction.key_map import new_key_map
from storage.compaction.output import CleanedSegment
from storage.compaction.record_filter import RecordFilter, in_current_format
from storage.compaction.throttle import Throttle
from storage.compaction.transactions import TransactionTracker
from storage.files import Files
from storage.offset_index import RELATIVE_OFFSET_MAX, CorruptIndexError
from storage.segment import INDEX, LOG, TIME_INDEX, TRANSACTION_INDEX, file_name
from storage.transaction_index import AbortedTransaction


def compact(files: Files, job: CompactionJob, throttle: Throttle) -> Iterator[Replacement | CompactionResult | None]:
    """Runs one compaction pass over a log. Yields each finished replacement segment, and finally the result. It also
    yields None every few megabytes, so that the caller can stop the pass by closing the generator.

    After a stop or an error, the yielded replacements stay on disk, and any unfinished one is removed. Raises
    CorruptLogError for a damaged segment, and OSError.
    """
    return _Pass(files, job, throttle).run()


class _Pass:
    def __init__(self, files: Files, job: CompactionJob, throttle: Throttle) -> None:
        self._files = files
        self._job = job
        self._throttle = throttle
        self._stats = CompactionStats()
        self._aborted = [*chain.from_iterable(map(self._read_aborted, job.segments)), *job.later_aborted]
        self._keys = new_key_map(job.map_bytes, job.map_load_factor, job.end_offset - job.first_dirty_offset)
        self._mapped_end_offset = job.first_dirty_offset
        """The offset up to which the key map covers the dirty part of the log."""
        self._latest_horizon_ms = 0
        self._read_buffer = memoryview(bytearray(job.io_buffer_bytes))
        self._write_buffer = memoryview(bytearray(job.io_buffer_bytes))

    def run(self) -> Iterator[Replacement | CompactionResult | None]:
        clock, stats = self._throttle.clock, self._stats
        started = clock()
        yield from self._map_keys()
        stats.map_seconds = clock() - started
        stats.map_utilization = self._keys.utilization

        segments = [segment for segment in self._job.segments if segment.base_offset < self._mapped_end_offset]
        transactions = TransactionTracker(self._aborted)
        lost_ends = {segment.end_offset for segment in segments if self._ends_with_lost_records(segment)}
        retention = RecordFilter(self._job, self._keys, self._mapped_end_offset, transactions, stats, lost_ends)
        for group in group_segments(self._files, self._job, segments, lost_ends):
            yield from self._clean(group, retention, transactions)
        stats.seconds = clock() - started
        yield CompactionResult(self._mapped_end_offset, stats, self._find_tombstones_due_ms())

    def _find_tombstones_due_ms(self) -> int:
        job, horizon_ms = self._job, self._latest_horizon_ms
        # With delete.retention.ms=0, the tombstones that this pass has seen first have its own time as their horizon.
        has_kept_tombstones = horizon_ms and (job.keeps_tombstones or horizon_ms >= job.now_ms)
        return max(horizon_ms, job.now_ms + 1) if has_kept_tombstones else 0

    # the map

    def _map_keys(self) -> Iterator[None]:
        first_dirty_offset = self._job.first_dirty_offset
        transactions = TransactionTracker(each for each in self._aborted if each.last_offset >= first_dirty_offset)
        for segment in self._job.segments:
            if segment.end_offset <= first_dirty_offset:
                continue
            for chunk in self._read(segment):
                if self._map_chunk(chunk, transactions):
                    return
                self._stats.map_bytes_read += chunk.at
                yield from self._throttle.spent(chunk.at)
            self._mapped_end_offset = segment.end_offset

    def _map_chunk(self, chunk: SegmentChunk, transactions: TransactionTracker) -> bool:
        """Adds the record keys in a chunk of a segment to the key map. Returns whether the map filled up before the
        chunk ended.
        """
        keys, first_dirty_offset = self._keys, self._job.first_dirty_offset
        while True:
            chunk.at, is_full, end_offset = keys.put_batches(chunk.data, chunk.at, first_dirty_offset)
            self._mapped_end_offset = end_offset or self._mapped_end_offset
            if is_full:
                return True
            batch = chunk.next_batch()
            if batch is None:
                return False
            if batch.last_offset >= first_dirty_offset:
                try:
                    is_full, end_offset = self._map_batch(batch, transactions)
                except DecodeError as error:
                    raise chunk.corrupt(error) from None
                self._mapped_end_offset = end_offset or self._mapped_end_offset
                if is_full:
                    return True
                self._mapped_end_offset = batch.next_offset
            chunk.at += batch.size

    def _map_batch(self, batch: RecordBatch, transactions: TransactionTracker) -> tuple[bool, int]:
        if batch.is_control:
            transactions.on_control_batch(batch)
            return False, 0
        if transactions.is_aborted(batch):
            return False, 0
        max_bytes = self._job.max_decompressed_bytes
        if batch.magic < CURRENT_MAGIC:
            batch = in_current_format(batch, batch.records(max_bytes))
        return self._keys.put_records(batch, batch.payload(max_bytes), self._job.first_dirty_offset)

    # the segments

    def _clean(
        self, group: list[SourceSegment], retention: RecordFilter, transactions: TransactionTracker
    ) -> Iterator[Replacement | None]:
        job, stats = self._job, self._stats
        target = CleanedSegment(
            self._files,
            job.directory,
            group[0].base_offset,
            self._write_buffer,
            index_interval_bytes=job.index_interval_bytes,
            offset_entries_max=job.offset_index_entries_max,
        )
        last_modified_ms = group[-1].last_modified_ms
        try:
            for segment in group:
                retention.keeps_old_tombstones = segment.last_modified_ms > self._old_horizon_ms()
                for chunk in self._read(segment):
                    size = target.size
                    retention.copy(chunk, target)
                    stats.bytes_read += chunk.at
                    yield from self._throttle.spent(chunk.at + target.size - size)
            aborted, transactions.still_aborted = transactions.still_aborted, []
            target.finish(aborted, last_modified_ms)
        except BaseException:
            target.remove()
            raise
        stats.bytes_written += target.size
        self._latest_horizon_ms = max(self._latest_horizon_ms, target.latest_horizon_ms)
        replaced = [segment.base_offset for segment in group]
        yield Replacement(target.base_offset, replaced, target.size, last_modified_ms, target.removed_tombstones_end)

    def _old_horizon_ms(self) -> int:
        """Returns the cutoff time for tombstones in the old message formats, which have no delete horizon of their own.

        Compaction may remove such a tombstone if its segment was last modified at or before this time.
        """
        clean = [segment for segment in self._job.segments if segment.base_offset < self._job.first_dirty_offset]
        return clean[-1].last_modified_ms - self._job.delete_retention_ms if clean else 0

    # files

    def _path(self, segment: SourceSegment, suffix: str) -> str:
        return f"{self._job.directory}/{file_name(segment.base_offset, suffix)}"

    def _read(self, segment: SourceSegment) -> Iterator[SegmentChunk]:
        path = self._path(segment, LOG)
        return read_chunks(
            self._files.open(path), path, 0, segment.size, self._read_buffer, self._job.max_message_bytes
        )

    def _ends_with_lost_records(self, segment: SourceSegment) -> bool:
        """Whether the segment ends with the empty batch that replaces lost records (`storage/damage/lost_ends.py`)."""
        if segment.size < HEADER_BYTES:
            return False
        with closing(self._files.open(self._path(segment, LOG))) as file:
            return is_empty_batch(file.pread(HEADER_BYTES, segment.size - HEADER_BYTES), segment.end_offset - 1)

    def _read_aborted(self, segment: SourceSegment) -> list[AbortedTransaction]:
        path = self._path(segment, TRANSACTION_INDEX)
        try:
            return list(transaction_index.decode(segment.base_offset, self._files.read_bytes(path)))
        except FileNotFoundError:
            return []
        except CorruptIndexError as error:
            raise corrupt(path, 0, error) from None


def group_segments(
    files: Files, job: CompactionJob, segments: list[SourceSegment], lost_ends: Container[int]
) -> list[list[SourceSegment]]:
    """Groups adjacent segments to be merged, so that a shrinking log does not end up as a thousand small files.

    A group must fit into one segment even if compaction removes nothing. So the group must stay within a segment's
    limits on bytes, index entries and relative offsets.

    A placeholder segment is never merged. A placeholder stands in for lost segment files, and has one empty batch that
    covers their offsets (`storage/damage/lost_ends.py`). An operator may later restore the lost files over the
    placeholder. If the placeholder had been merged with its neighbors, the restored files would overwrite or overlap
    the neighbors' records. `lost_ends` has the end offset of each placeholder.

    Kafka's counterpart: Cleaner.groupSegmentsBySize.
    """
    groups: list[list[SourceSegment]] = []
    size = offset_entries = time_entries = 0
    for segment in segments:
        more_offset_entries = _size(files, job, segment, INDEX) // offset_index.ENTRY_BYTES
        more_time_entries = _size(files, job, segment, TIME_INDEX) // time_index.ENTRY_BYTES
        size += segment.size
        offset_entries += more_offset_entries
        time_entries += more_time_entries
        if (
            groups
            and segment.base_offset not in lost_ends
            and segment.end_offset not in lost_ends
            and segment.expiry_period == groups[-1][0].expiry_period
            and size <= job.segment_bytes
            and offset_entries <= job.offset_index_entries_max
            and time_entries <= job.time_index_entries_max
            and (not segment.size or segment.end_offset - 1 - groups[-1][0].base_offset <= RELATIVE_OFFSET_MAX)
        ):
            groups[-1].append(segment)
        else:
            groups.append([segment])
            size, offset_entries, time_entries = segment.size, more_offset_entries, more_time_entries
    return groups


def _size(files: Files, job: CompactionJob, segment: SourceSegment, suffix: str) -> int:
    try:
        return files.file_size(f"{job.directory}/{file_name(segment.base_offset, suffix)}")
    except FileNotFoundError:
        return 0
