"""Reads a range of a log's offsets from the disk, for a comparison between replicas.

The result is one digest for the range, or a hash of each record. These functions can run on any thread.

The caller must check afterwards that the log was not truncated meanwhile. Damaged data must not look like a difference
between replicas. So if a read finds damage, the result covers only the offsets before the damaged segment.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from hashlib import blake2b
from struct import pack
from typing import Final

import msgspec

from protocol.errors import ApiError, DecodeError
from protocol.records.batch import CURRENT_MAGIC, RecordBatch
from protocol.records.record import Record, encode_record
from storage.damage.batch_chain import BatchChain
from storage.damage.digests import WHOLE_LOG_SHIFT, DigestBuilder
from storage.damage.holes import Defect
from storage.damage.uncached_file import open_uncached
from storage.damage.verification import SegmentVerification
from storage.files import BytesReader
from storage.readable_log import ReadableLog, floor_of
from storage.segment import Segment

RECORDS_MAX: Final = 4096
RECORD_READ_BYTES: Final = 1 << 20
READ_BYTES_MAX: Final = 256 << 20
"""The maximum size of one read. No batch is this large, so a larger size means a damaged index or batch length."""


class RangeDigest(msgspec.Struct, frozen=True, array_like=True, tag="digest", gc=False):
    start_offset: int
    end_offset: int
    sum: int
    size: int
    first_offset: int
    """The first offset that the digest covers. This is normally the start of the requested offset range, but is lower
    if that range starts inside a batch.
    """


class RecordHash(msgspec.Struct, frozen=True, array_like=True, gc=False):
    offset: int
    hash: int
    is_certain: bool
    """Whether the record's offset is known to be correct.

    No checksum covers a batch's base offset. So the offset counts as correct only if the batch adjoins the previous or
    the next batch without an offset gap.

    Always False for a record in an old message format. Compaction converts such records to the current format, so two
    replicas may store the same record differently.
    """


class RangeRecords(msgspec.Struct, frozen=True, array_like=True, tag="records", gc=False):
    """The hashes of all records between two offsets."""

    start_offset: int
    end_offset: int
    records: list[RecordHash]


class UnreadableRange(msgspec.Struct, frozen=True, array_like=True, tag="unreadable", gc=False):
    end_offset: int
    """The offset after the unreadable range, from which reading may continue."""


def read_digest(log: ReadableLog, start_offset: int, end_offset: int, max_bytes: int) -> RangeDigest | UnreadableRange:
    """Reads a range of offsets from the disk, and returns a digest of the range's batches.

    The range is cut short after about `max_bytes`.
    """
    digests = DigestBuilder(start_offset, end_offset, WHOLE_LOG_SHIFT)
    first_offset = offset = start_offset
    for segment, segment_end in _list_segments(log, start_offset, end_offset):
        try:
            data, read_end = _read(log, segment, offset, min(segment_end, end_offset), max_bytes)
            part = digests.begin_part(offset, read_end)
            check = SegmentVerification(BytesReader(data), len(data), segment.base_offset, None, log.leader_epochs)
            check.collect_digests(part)
            if check.run().holes:
                raise DecodeError("a batch is damaged")
        except OSError, ApiError, DecodeError:
            if offset == start_offset:
                return UnreadableRange(segment_end)
            break
        digests.add_part(part)
        if data:
            first_offset = min(first_offset, max(int.from_bytes(data[:8]), segment.base_offset))
        offset = read_end
        max_bytes -= len(data)
        if max_bytes <= 0 or offset < segment_end:
            break
    if offset == start_offset:
        return UnreadableRange(end_offset)
    return RangeDigest(start_offset, offset, digests.table[0], digests.table[1], first_offset)


def read_records(log: ReadableLog, start_offset: int, end_offset: int) -> RangeRecords | UnreadableRange:
    """Returns a hash of each record in a range of offsets.

    The range is cut short after RECORDS_MAX records, or at the end of a segment.
    """
    first = next(iter(_list_segments(log, start_offset, end_offset)), None)
    if first is None:
        return UnreadableRange(end_offset)
    segment, segment_end = first
    with suppress(OSError, ApiError, DecodeError):
        return _hash_records(log, segment, segment_end, start_offset, min(segment_end, end_offset))
    return UnreadableRange(segment_end)


def hash_record(record: Record, *, is_control: bool) -> int:
    """Hashes a record's key, value, headers and timestamp, together with `is_control`.

    The hash stays the same if compaction or compression rewrites the record's batch.
    """
    content = encode_record(0, 0, record.key, record.value, record.headers)
    return int.from_bytes(blake2b(pack(">q?", record.timestamp, is_control) + content, digest_size=8).digest())


def _hash_records(
    log: ReadableLog, segment: Segment, segment_end: int, start_offset: int, end_offset: int
) -> RangeRecords:
    # The batches before and after the range can confirm the offsets of those within it.
    first, following = segment.find(start_offset), segment.find(end_offset)
    if following is not None and following.base_offset < end_offset:  # The range ends within this batch.
        following = segment.find(following.last_offset + 1) or following
    before = max(min(start_offset, first.base_offset if first else start_offset) - 1, segment.base_offset)
    after = following.last_offset + 1 if following else end_offset
    previous = segment.find(before)
    max_bytes = RECORD_READ_BYTES + sum(each.size for each in (previous, first) if each is not None)
    data, read_end = _read(log, segment, before, after, max_bytes)
    end_offset = min(end_offset, read_end)
    found = list(BatchChain(BytesReader(data), len(data), segment.base_offset, None).with_holes())
    batches = [each for each in found if isinstance(each, RecordBatch)]
    if any(isinstance(each, Defect) for each in found) or end_offset <= start_offset:
        raise DecodeError("a batch is damaged")
    starts = [*(each.base_offset for each in batches[1:]), -1 if segment.is_active else segment_end]
    ends = [segment.base_offset, *(each.next_offset for each in batches)]
    records: list[RecordHash] = []
    for batch, previous_end, next_start in zip(batches, ends, starts, strict=False):
        if batch.next_offset <= start_offset or batch.base_offset >= end_offset:
            continue
        is_adjacent = batch.base_offset == previous_end or batch.next_offset == next_start
        is_certain = is_adjacent and batch.magic == CURRENT_MAGIC
        for record in (each for each in batch.records() if start_offset <= each.offset < end_offset):
            if len(records) == RECORDS_MAX:
                return RangeRecords(start_offset, record.offset, records)
            records.append(RecordHash(record.offset, hash_record(record, is_control=batch.is_control), is_certain))
    return RangeRecords(start_offset, end_offset, records)


def _list_segments(log: ReadableLog, start_offset: int, end_offset: int) -> Iterator[tuple[Segment, int]]:
    """Yields the segments from `start_offset` on, each with its end offset.

    Yields nothing if retention has just deleted the segment that contained `start_offset`.
    """
    segments = log.segments
    if segments[0].base_offset <= start_offset:
        for number in range(floor_of(segments, start_offset), len(segments)):
            yield segments[number], segments[number + 1].base_offset if number + 1 < len(segments) else end_offset


def _read(log: ReadableLog, segment: Segment, start_offset: int, end_offset: int, max_bytes: int) -> tuple[bytes, int]:
    """Reads the segment's batches for an offset range. A batch is included if its last offset is in the range.

    Returns the batches' bytes, and the offset at which the read ended. The read stops early after roughly `max_bytes`,
    and the returned offset is then below `end_offset`.
    """
    if segment.holes:
        raise DecodeError("the segment has holes")
    position = _find_position(segment, start_offset)
    limit = segment.offset_index.upper_bound_offset(position + max_bytes)
    if limit is not None and start_offset <= limit < end_offset:
        end_offset = limit + 1
    size = _find_position(segment, end_offset) - position
    if not 0 <= size <= READ_BYTES_MAX:
        raise DecodeError("the segment's index is damaged")
    data = open_uncached(log.files, segment.path()).pread(size, position) if size else b""
    segments = log.segments
    # A segment's replacement has the same path.
    if len(data) < size or segments[floor_of(segments, segment.base_offset)] is not segment:
        raise DecodeError("the segment has changed")
    return data, end_offset


def _find_position(segment: Segment, offset: int) -> int:
    """Returns the file position of the first batch that ends at or after `offset`, or the segment's size if there is no
    such batch.

    Unlike `Segment.position_of`, this does not change the cached positions that fetches rely on.
    """
    size = segment.size
    place = segment.find(offset)
    return size if place is None else place.position
