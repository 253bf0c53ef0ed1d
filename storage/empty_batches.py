"""Reads a log for a consumer, beginning at a batch that has a record.

Compaction, repairs and restores leave batches without records. Some clients cannot handle a response that has nothing
else: KafkaJS fetches it again forever, and kafka-go returns to offset 1. Apache Kafka sends such responses, but its
logs rarely end a segment with an empty batch. Replicas need these batches, and read them with `Log.read`.

A batch is also empty for a reader if compaction has removed all its records from the reader's offset on. kafka-go never
gets past such a batch if it is compressed.
"""

from __future__ import annotations

from typing import Final

from protocol.errors import DecodeError
from protocol.records.batch import CURRENT_MAGIC, HEADER_BYTES, MAGIC_POSITION, RecordBatch
from protocol.records.compression import DEFAULT_MAX_DECOMPRESSED_BYTES, DecompressionLimitError
from protocol.wire import Buffer
from storage.damage.holes import HoleError
from storage.log_slice import LogSlice
from storage.readable_log import ReadableLog

STEP_BYTES: Final = 128 * HEADER_BYTES
STEPS_WITHOUT_WAIT: Final = 16
"""Limits the search on the event loop. Each recent producer of a compacted topic can have left an empty batch."""
DECODED_BYTES_WITHOUT_WAIT: Final = 256 * 1024


class LongSearchError(BlockingIOError):
    """The search needs too much CPU time for the event loop. Filling a cache would not shorten it."""


def read_records(
    log: ReadableLog,
    start_offset: int,
    max_bytes: int,
    *,
    max_offset: int,
    min_one_batch: bool = True,
    wait: bool = True,
) -> LogSlice:
    """Like `Log.read`, but skips leading batches without a record from `start_offset` on, also across segments.

    The result is empty with a `first_offset` above `start_offset` only if no record lies before `max_offset`. Without
    `wait`, a long search raises LongSearchError.
    """
    offset, steps = start_offset, 0
    while True:
        found = log.read(offset, max_bytes, max_offset=max_offset, min_one_batch=min_one_batch, wait=wait)
        if not found.size:
            if found.first_offset < max_offset:
                found.first_offset = start_offset
            return found
        next_offset = None
        if found.first_batch_size == HEADER_BYTES:
            next_offset = _find_end_of_empty_batches(log, offset, max_offset, wait)
        elif found.first_offset < offset:
            next_offset = _find_end_of_read_batch(log, offset, found.first_batch_size, max_offset, wait)
        if next_offset is None:
            return found
        offset, steps = next_offset, steps + 1
        if steps > STEPS_WITHOUT_WAIT and not wait:
            raise LongSearchError


def _find_end_of_empty_batches(log: ReadableLog, offset: int, max_offset: int, wait: bool) -> int | None:
    """Returns the offset after some empty batches at `offset`, or None if the first batch is not empty and intact."""
    found = log.read(offset, STEP_BYTES + HEADER_BYTES, max_offset=max_offset, min_one_batch=False, wait=wait)
    data, end = _read_bytes(found, wait), 0
    while end < STEP_BYTES and has_no_records(data[end : end + HEADER_BYTES]):
        end += HEADER_BYTES
    if not end:
        return None
    last = RecordBatch(data[end - HEADER_BYTES : end])
    return _check_end(log, found, range(offset, last.next_offset), data[end:], max_offset)


def _find_end_of_read_batch(log: ReadableLog, offset: int, size: int, max_offset: int, wait: bool) -> int | None:
    """Returns the offset after the batch at `offset`, if it is intact and all its records lie before that offset."""
    found = log.read(offset, size + HEADER_BYTES, max_offset=max_offset, wait=wait)
    if not may_end_before(_read_bytes(found.prefix(HEADER_BYTES), wait), offset):
        return None
    if size > DECODED_BYTES_WITHOUT_WAIT and not wait:
        raise LongSearchError
    data = _read_bytes(found, wait)
    try:
        if not ends_before(data[:size], offset, DEFAULT_MAX_DECOMPRESSED_BYTES if wait else DECODED_BYTES_WITHOUT_WAIT):
            return None
    except DecompressionLimitError:
        if wait:
            return None
        raise LongSearchError from None
    return _check_end(log, found, range(offset, RecordBatch(data[:size]).next_offset), data[size:], max_offset)


def _read_bytes(found: LogSlice, wait: bool) -> memoryview:
    data = found.read() if wait else found.read_nowait()
    if data is None:
        raise BlockingIOError
    return memoryview(data)


def _check_end(log: ReadableLog, found: LogSlice, skipped: range, rest: Buffer, max_offset: int) -> int:
    """Returns the end of the `skipped` offsets, or raises HoleError if they overlap what follows in the log.

    No checksum covers a base offset, and a wrong one would make the reader skip records. `rest` is the part of the
    slice after the skipped batches.
    """
    if rest:
        limit = int.from_bytes(rest[:8])
    else:
        following = found.segments[found.number + 1 : found.number + 2]
        limit = min([max_offset, *(each.base_offset for each in following)])
    if not skipped.start < skipped.stop <= limit:
        log.suspect(skipped.start)
        raise HoleError(f"a batch at offset {skipped.start} of {log.topic_partition}, which has wrong offsets")
    return skipped.stop


def may_end_before(header: Buffer, offset: int) -> bool:
    """Whether a batch has so few records that all of them may lie before the offset."""
    if len(header) < HEADER_BYTES or header[MAGIC_POSITION] != CURRENT_MAGIC:
        return False
    batch = RecordBatch(memoryview(header))
    return batch.base_offset + batch.records_count <= offset


def ends_before(data: Buffer, offset: int, max_decompressed_bytes: int) -> bool:
    """Whether a whole batch is intact, and has no record from the offset on. Raises DecompressionLimitError."""
    batch = RecordBatch(memoryview(data))
    try:
        return batch.is_valid_crc() and all(each.offset < offset for each in batch.records(max_decompressed_bytes))
    except DecompressionLimitError:
        raise
    except DecodeError:
        return False


def has_no_records(data: Buffer) -> bool:
    """Whether the bytes are exactly one batch, which has no records and a valid checksum."""
    if len(data) != HEADER_BYTES or data[MAGIC_POSITION] != CURRENT_MAGIC:
        return False
    batch = RecordBatch(memoryview(data))
    return batch.size == HEADER_BYTES and not batch.records_count and batch.is_valid_crc()
