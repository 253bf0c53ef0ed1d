"""Reads a log for a consumer, beginning at a batch that has a record.

Compaction, repairs and restores leave batches without records. Some clients cannot handle a response that has nothing
else: KafkaJS fetches it again forever, and kafka-go returns to offset 1. Apache Kafka sends such responses, but its
logs rarely end a segment with an empty batch. Replicas need these batches, and read them with `Log.read`.
"""

from __future__ import annotations

from typing import Final

from protocol.records.batch import CURRENT_MAGIC, HEADER_BYTES, MAGIC_POSITION, RecordBatch
from protocol.wire import Buffer
from storage.damage.holes import HoleError
from storage.log_slice import LogSlice
from storage.readable_log import ReadableLog

STEP_BYTES: Final = 128 * HEADER_BYTES
STEPS_WITHOUT_WAIT: Final = 16
"""Limits the search on the event loop. Each recent producer of a compacted topic can have left an empty batch."""


def read_records(
    log: ReadableLog,
    start_offset: int,
    max_bytes: int,
    *,
    max_offset: int,
    min_one_batch: bool = True,
    wait: bool = True,
) -> LogSlice:
    """Like `Log.read`, but skips leading batches without records, also across segments.

    The result is empty with a `first_offset` above `start_offset` only if no record lies before `max_offset`. Without
    `wait`, a long search raises BlockingIOError too.
    """
    offset, steps = start_offset, 0
    while True:
        found = log.read(offset, max_bytes, max_offset=max_offset, min_one_batch=min_one_batch, wait=wait)
        if found.first_batch_size != HEADER_BYTES:
            if not found.size and found.first_offset < max_offset:
                found.first_offset = start_offset
            return found
        next_offset = _find_end_of_empty_batches(log, offset, max_offset, wait)
        if next_offset is None:
            return found
        offset, steps = next_offset, steps + 1
        if steps > STEPS_WITHOUT_WAIT and not wait:
            raise BlockingIOError


def _find_end_of_empty_batches(log: ReadableLog, offset: int, max_offset: int, wait: bool) -> int | None:
    """Returns the offset after some empty batches at `offset`, or None if the first batch is not empty and intact."""
    found = log.read(offset, STEP_BYTES + HEADER_BYTES, max_offset=max_offset, min_one_batch=False, wait=wait)
    data = found.read() if wait else found.read_nowait()
    if data is None:
        raise BlockingIOError
    end = 0
    while end < STEP_BYTES and has_no_records(data[end : end + HEADER_BYTES]):
        end += HEADER_BYTES
    if not end:
        return None
    next_offset = RecordBatch(memoryview(data)[end - HEADER_BYTES : end]).next_offset
    if end < len(data):
        limit = int.from_bytes(data[end : end + 8])
    else:
        following = found.segments[found.number + 1 : found.number + 2]
        limit = min([max_offset, *(each.base_offset for each in following)])
    # No checksum covers a base offset, and a wrong one would make the reader skip records.
    if not offset < next_offset <= limit:
        log.suspect(offset)
        raise HoleError(f"an empty batch at offset {offset} of {log.topic_partition}, which has wrong offsets")
    return next_offset


def has_no_records(data: Buffer) -> bool:
    """Whether the bytes are exactly one batch, which has no records and a valid checksum."""
    if len(data) != HEADER_BYTES or data[MAGIC_POSITION] != CURRENT_MAGIC:
        return False
    batch = RecordBatch(memoryview(data))
    return batch.size == HEADER_BYTES and not batch.records_count and batch.is_valid_crc()
