"""Turns the batches of a read_committed fetch into the batches of the copy. No I/O.

Committed records keep their offsets, timestamps and bytes, and are not even decompressed. Only the producer is removed
from each header: the destination assigns the same ids again, and would drop new records as duplicates.

Offsets without a committed record need a placeholder, because a gap looks like damage unless the log is compacted:

- A transaction marker and an aborted record each become a control batch (`build_placeholder`), which clients skip.
- A gap stays a gap in a compacted topic. Elsewhere, an empty batch covers it.
- The result always ends with a record or a marker, because some clients cannot read a log that ends otherwise.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import heapify, heappop
from typing import Final, NamedTuple

from protocol.errors import DecodeError
from protocol.records.batch import (
    CONTROL_FLAG,
    CURRENT_MAGIC,
    DELETE_HORIZON_FLAG,
    HEADER_BYTES,
    MARKER_ATTRIBUTES,
    NO_PARTITION_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    TRANSACTIONAL_FLAG,
    RecordBatch,
    iter_batches,
)
from protocol.records.builder import COVERED, build_batch, build_empty_batch, build_placeholder, seal
from protocol.records.fetched import Fetched, is_abort
from protocol.records.record import NO_SEQUENCE, NO_TIMESTAMP
from protocol.wire import Buffer

EMPTY_BATCH_OFFSETS_MAX: Final = 2**31 - 1
COVERED_GAP_MAX: Final = 2**40
"""A longer gap is not covered, because each of its empty batches needs a segment."""


class Chunk(NamedTuple):
    """Batches to append to a copy."""

    batches: bytes
    end_offset: int
    records_count: int = 0
    source_epoch: int = NO_PARTITION_LEADER_EPOCH
    """The source's leader epoch of the last batch."""


def rewrite(fetched: Fetched, *, is_compacted: bool, max_bytes: int) -> Chunk:
    """Returns the copy of the fetched batches, from the fetch offset on. Raises DecodeError for a damaged batch.

    The chunk ends early once it has `max_bytes`, since the markers for a compressed, aborted batch can be far larger
    than the batch.
    """
    parts: list[Buffer] = []
    end_offset, size, records_count, epoch = fetched.start, 0, 0, NO_PARTITION_LEADER_EPOCH
    last: RecordBatch | None = None
    for batch, is_committed in _classify(fetched):
        last, epoch = batch, batch.partition_leader_epoch
        if is_committed:
            kept = _normalize(batch, end_offset)
            if kept is not None:
                if kept.base_offset > end_offset and not is_compacted:
                    parts += _cover(end_offset, kept.base_offset)
                parts += _without_producer(kept)
                end_offset, size = kept.next_offset, size + kept.size
                records_count += kept.records_count
        else:
            for offset in _list_offsets(batch, end_offset):
                if offset > end_offset and not is_compacted:
                    parts += _cover(end_offset, offset)
                parts.append(build_placeholder(offset, timestamp=batch.max_timestamp))
                end_offset, size = offset + 1, size + len(parts[-1])
                if size >= max_bytes:
                    break
        if size >= max_bytes:
            break
    else:
        if last is not None and last.next_offset > end_offset:  # Compaction has removed the last records.
            parts += () if is_compacted else _cover(end_offset, last.last_offset)
            parts.append(build_placeholder(last.last_offset, timestamp=last.max_timestamp))
            end_offset = last.next_offset
    return Chunk(b"".join(parts), end_offset, records_count, epoch)


def skip_to(end_offset: int, start_offset: int) -> Chunk:
    """Returns placeholders that extend a copy from `end_offset` to the source's `start_offset`.

    The copy's own start can then move there.
    """
    marker = build_placeholder(start_offset - 1)
    return Chunk(b"".join([*_cover(end_offset, start_offset - 1), marker]), start_offset)


def ends_with_skip(fetched: Fetched) -> bool:
    """Whether the last batch is from `skip_to`. Its marker has no timestamp, unlike those for the source's batches."""
    *_, last = iter_batches(fetched.data, partial_tail=True)
    return last.is_control and last.max_timestamp == NO_TIMESTAMP


def _classify(fetched: Fetched) -> Iterator[tuple[RecordBatch, bool]]:
    """Yields each batch that reaches the fetch offset, and whether it has committed records."""
    aborted = list(fetched.aborted)
    heapify(aborted)
    aborting: set[int] = set()
    for batch in iter_batches(fetched.data, partial_tail=True):
        if not batch.is_valid_crc():
            raise DecodeError(f"the batch at offset {batch.base_offset} does not match its checksum")
        is_committed = True
        if batch.attributes & MARKER_ATTRIBUTES:
            while aborted and aborted[0][0] <= batch.last_offset:
                aborting.add(heappop(aborted)[1])
            is_committed = not (batch.attributes & CONTROL_FLAG or batch.producer_id in aborting)
            if batch.is_control and batch.producer_id in aborting and is_abort(batch):
                aborting.remove(batch.producer_id)
        if batch.base_offset + batch.last_offset_delta >= fetched.start:
            yield batch, is_committed


def _normalize(batch: RecordBatch, start_offset: int) -> RecordBatch | None:
    """Returns the batch's records from `start_offset` on, in a well-formed batch. Returns None if there are none.

    A batch is encoded again if it has an old format, begins with deleted records, or lacks its largest timestamp, as in
    older versions of Redpanda. So is one with a delete horizon: the source's deadline for its tombstones passes while
    the copy still has the values that they delete.
    """
    if not batch.records_count:
        return None
    is_well_formed = batch.magic == CURRENT_MAGIC and batch.max_timestamp != NO_TIMESTAMP
    if is_well_formed and batch.base_offset >= start_offset and not batch.attributes & DELETE_HORIZON_FLAG:
        return batch
    records = [each for each in batch.records() if each.offset >= start_offset]
    if not records:
        return None
    encoded = build_batch(
        records,
        base_offset=max(batch.base_offset, start_offset),
        last_offset=batch.last_offset,
        compression=batch.compression,
        log_append_time=batch.max_timestamp if batch.timestamp_type else None,
    )
    return RecordBatch(memoryview(encoded))


def _without_producer(batch: RecordBatch) -> tuple[Buffer, ...]:
    if batch.producer_id == NO_PRODUCER_ID and not batch.attributes & TRANSACTIONAL_FLAG:
        return (batch.buffer,)
    covered = COVERED.pack(
        batch.attributes & ~TRANSACTIONAL_FLAG,
        batch.last_offset_delta,
        batch.base_timestamp,
        batch.max_timestamp,
        NO_PRODUCER_ID,
        NO_PRODUCER_EPOCH,
        NO_SEQUENCE,
        batch.records_count,
    )
    payload = batch.buffer[HEADER_BYTES:]
    return seal(batch.base_offset, NO_PARTITION_LEADER_EPOCH, covered, payload) + covered, payload


def _list_offsets(batch: RecordBatch, start_offset: int) -> Iterable[int]:
    if batch.records_count == batch.last_offset_delta + 1:
        return range(max(batch.base_offset, start_offset), batch.next_offset)
    return (each.offset for each in batch.records() if each.offset >= start_offset)


def _cover(start_offset: int, end_offset: int) -> list[bytes]:
    if end_offset - start_offset > COVERED_GAP_MAX:
        return []
    firsts = range(start_offset, end_offset, EMPTY_BATCH_OFFSETS_MAX)
    return [build_empty_batch(first, min(first + EMPTY_BATCH_OFFSETS_MAX, end_offset) - 1) for first in firsts]
