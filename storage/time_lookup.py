"""Looks up offsets by time: the first record at or after a timestamp, and the first record with the largest timestamp.

The time index gives a nearby position. From there, the batch headers' largest timestamps identify the right batch, and
only that batch is decompressed. Lookups change nothing, and work on any thread. Kafka's counterpart:
LogSegment.findOffsetByTimestamp and UnifiedLog.fetchOffsetByTimestamp; KIP-79, KIP-734.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import zip_longest
from typing import NamedTuple

from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.records.batch import RecordBatch
from protocol.records.record import NO_TIMESTAMP, Record
from storage.segment import Segment


class TimestampAndOffset(NamedTuple):
    timestamp: int
    offset: int
    leader_epoch: int | None


def first_at_or_after(
    segments: Sequence[Segment], timestamp: int, start_offset: int, max_decompressed_bytes: int
) -> TimestampAndOffset | None:
    """Finds the first record with a timestamp of at least `timestamp`. Records before `start_offset` are ignored.

    If all matching records of a segment lie before `start_offset`, the search continues in the next segment. Kafka's
    search does not.
    """
    for segment, following in zip_longest(segments, segments[1:]):
        if segment.largest_timestamp() < timestamp:
            # The last entry of a time index may be damaged. Only the segment just before the result is read for that.
            is_next_older = following is not None and following.size and following.largest_timestamp() < timestamp
            if is_next_older or not _has_batch_since(segment, timestamp):
                continue
        position = segment.offset_index.lookup_earlier(max(segment.time_index.lookup(timestamp), start_offset))
        is_trimmed = all(hole.end_offset <= start_offset for hole in segment.holes)
        for batch in segment.intact_batches(position) if is_trimmed else segment.batches(position):
            if (found := first_in_batch(batch, timestamp, start_offset, max_decompressed_bytes)) is not None:
                return found
    return None


def _has_batch_since(segment: Segment, timestamp: int) -> bool:
    with suppress(ApiError):  # Damaged batches are no evidence against the index.
        return segment.read_newest_timestamp() >= timestamp
    return False


def first_in_batch(
    batch: RecordBatch, timestamp: int, start_offset: int, max_decompressed_bytes: int
) -> TimestampAndOffset | None:
    if batch.max_timestamp >= timestamp:
        for record in _records(batch, max_decompressed_bytes):
            if record.timestamp >= timestamp and record.offset >= start_offset:
                return _timestamp_and_offset(batch, record)
    return None


def largest_in_batch(batch: RecordBatch, start_offset: int, max_decompressed_bytes: int) -> int:
    records = _records(batch, max_decompressed_bytes)
    return max((each.timestamp for each in records if each.offset >= start_offset), default=NO_TIMESTAMP)


def largest_from(segments: Sequence[Segment], start_offset: int, max_decompressed_bytes: int) -> int:
    """Returns the largest timestamp of the records from `start_offset` on.

    Normally the time indexes have the answer. But a segment's largest timestamp may belong to a record before
    `start_offset`, and only in that case are the segment's batches read.
    """
    largest = NO_TIMESTAMP
    for segment, following in zip(segments, [*segments[1:], None], strict=True):
        timestamp, offset = segment.max_timestamp_and_offset()
        if timestamp <= largest or (following is not None and following.base_offset <= start_offset):
            continue
        # The index has the last offset of that record's batch, which may begin before the offset.
        if segment.base_offset >= start_offset or _batch_start(segment, offset) >= start_offset:
            largest = timestamp
            continue
        for batch in segment.batches(segment.offset_index.lookup_earlier(start_offset)):
            if batch.base_offset >= start_offset:
                largest = max(largest, batch.max_timestamp)
            elif batch.last_offset >= start_offset:
                largest = max(largest, largest_in_batch(batch, start_offset, max_decompressed_bytes))
    return largest


def _batch_start(segment: Segment, offset: int) -> int:
    place = segment.find(offset)
    return segment.base_offset if place is None else place.base_offset


def first_with_largest(
    segments: Sequence[Segment], start_offset: int, max_decompressed_bytes: int
) -> TimestampAndOffset | None:
    """Among the records from `start_offset` on, finds the first one with the largest timestamp. Kafka differs: it also
    considers records before `start_offset`.

    If no record has a timestamp, all timestamps are -1, and the result is the first record.
    """
    best: TimestampAndOffset | None = None
    for segment in sorted(segments, key=lambda each: -each.max_timestamp_and_offset()[0]):
        if best is not None and best.timestamp >= segment.max_timestamp_and_offset()[0]:
            break
        newest = segment.find_newest_batch()
        if newest is None or (best is not None and best.timestamp >= newest.max_timestamp):
            continue
        # Compaction may have emptied that batch.
        for batch in segment.batches(newest.position):
            if (found := first_in_batch(batch, newest.max_timestamp, 0, max_decompressed_bytes)) is not None:
                best = found
                break
    if best is None or best.offset >= start_offset:
        return best
    largest = largest_from(segments, start_offset, max_decompressed_bytes)
    return first_at_or_after(segments, largest, start_offset, max_decompressed_bytes)


def _timestamp_and_offset(batch: RecordBatch, record: Record) -> TimestampAndOffset:
    epoch = batch.partition_leader_epoch
    return TimestampAndOffset(record.timestamp, record.offset, epoch if epoch >= 0 else None)


def _records(batch: RecordBatch, max_decompressed_bytes: int) -> Iterator[Record]:
    try:
        yield from batch.records(max_decompressed_bytes)
    except DecodeError as e:
        raise ApiError(ErrorCode.CORRUPT_MESSAGE, str(e)) from None
