"""Finds batches in a segment file by following their headers.

Everything here only reads, and works on any thread. Kafka's counterpart: FileRecords, FileLogInputStream.
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import Struct
from typing import Final, NamedTuple

from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.records.batch import (
    CONTROL_FLAG,
    CURRENT_MAGIC,
    HEADER,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MESSAGE_BYTES_MIN,
    RecordBatch,
    read_batch,
)
from protocol.wire import Buffer
from storage.damage.unreadable import read_range
from storage.files import File

_BATCH_PREFIX: Final = Struct(">qiiBIhi")
"""The header fields that a search needs: base offset, length, leader epoch, magic, CRC, attributes, last offset
delta."""
_SEARCH_BYTES: Final = 8192
SCAN_BYTES: Final = 1 << 20


class BatchLocation(NamedTuple):
    """Where a batch lies in the file, and which offsets it has."""

    position: int
    size: int
    base_offset: int
    last_offset: int


def find_batch(file: File, position: int, end: int, offset: int, wait: bool, name: str) -> BatchLocation | None:
    """Finds the first batch that ends at or after `offset`, searching from the batch at file position `position`.
    Returns None if there is none.

    If `wait` is False, raises BlockingIOError instead of waiting for the disk. Raises ApiError(CORRUPT_MESSAGE) if a
    batch is incomplete or has an invalid header. `name` identifies the file in that error.
    """
    while position < end:
        size = min(_SEARCH_BYTES, end - position)
        data = read_range(file, size, position) if wait else file.pread_nowait(size, position)
        if data is None:
            raise BlockingIOError
        if len(data) < _BATCH_PREFIX.size:
            # Only the smallest message of format 0 is that short: it lacks one byte, and gets a zero.
            if len(data) < _BATCH_PREFIX.size - 1:
                raise _corrupt(name, position, "the last batch is incomplete")
            data = bytes(data) + b"\0"
        start, limit = 0, len(data) - _BATCH_PREFIX.size
        while start <= limit:
            base_offset, length, _, magic, _, _, delta = _BATCH_PREFIX.unpack_from(data, start)
            if length < MESSAGE_BYTES_MIN or magic > CURRENT_MAGIC:
                raise _corrupt(name, position + start, f"invalid batch header (length {length}, magic {magic})")
            last_offset = base_offset + delta if magic == CURRENT_MAGIC else base_offset
            if not 0 <= base_offset <= last_offset:  # The search would pass this batch, and its reader skip it.
                raise _corrupt(name, position + start, f"invalid batch offsets {base_offset} to {last_offset}")
            if position + start + length + LOG_OVERHEAD_BYTES > end:
                raise _corrupt(name, position + start, "the last batch extends past the end of the segment")
            if last_offset >= offset:
                return BatchLocation(position + start, length + LOG_OVERHEAD_BYTES, base_offset, last_offset)
            start += length + LOG_OVERHEAD_BYTES
        position += start
    return None


def end_of_batches(file: File, position: int, end: int, next_offset: int) -> tuple[int, int]:
    """Finds the end of the complete batches in a segment file, by reading batch headers from `position` up to `end`.

    Returns the offset after the last complete batch, and the file position where that batch ends. Without any complete
    batch, it returns `next_offset` and `position`.
    """
    while position < end:
        data = read_range(file, min(_SEARCH_BYTES, end - position), position)
        start = 0
        while len(data) - start >= _BATCH_PREFIX.size:
            base_offset, length, _, magic, _, _, delta = _BATCH_PREFIX.unpack_from(data, start)
            batch_end = position + start + length + LOG_OVERHEAD_BYTES
            if length < MESSAGE_BYTES_MIN or magic > CURRENT_MAGIC or batch_end > end or base_offset < next_offset:
                return next_offset, position + start
            if magic == CURRENT_MAGIC and delta < 0:
                return next_offset, position + start
            next_offset = base_offset + 1 + (delta if magic == CURRENT_MAGIC else 0)
            start += length + LOG_OVERHEAD_BYTES
        if start == 0:
            break
        position += start
    return next_offset, position


def end_of_first_record(file: File, position: int, end: int, offset: int, wait: bool) -> int | None:
    """Finds the first batch that is sure to have a record at or after `offset`, and returns the file position where
    that batch ends.

    The search covers the file positions from `position` to `end`. Returns None if it finds no such batch.

    The search skips transaction markers only within `_SEARCH_BYTES` of `position`. Further on, it treats a marker like
    any other record. This limit keeps the search fast in a compacted log with a long run of markers.

    If `wait` is False, raises BlockingIOError instead of waiting for the disk.
    """
    markers_end = position + _SEARCH_BYTES
    while end - position >= HEADER_BYTES:
        size = min(_SEARCH_BYTES, end - position)
        data = file.pread(size, position) if wait else file.pread_nowait(size, position)
        if data is None:
            raise BlockingIOError
        start = 0
        while len(data) - start >= HEADER_BYTES:
            base_offset, length, _, magic, _, attributes, *_, count = HEADER.unpack_from(data, start)
            start += length + LOG_OVERHEAD_BYTES
            if length < MESSAGE_BYTES_MIN or position + start > end:
                return None
            # Compaction may have removed any records of a batch, so only their number shows how far they reach.
            has_record = count > 0 and base_offset + count > offset
            is_passed_over = attributes & CONTROL_FLAG and position + start <= markers_end
            if (has_record and not is_passed_over) or magic != CURRENT_MAGIC:
                return int(position + start)
        if not start:
            break  # The file was truncated meanwhile.
        position += start
    return None


def find_last_gap(batches: Buffer, next_offset: int) -> int:
    """Finds the last offset gap in `batches`, and returns the base offset of the batch after it. Returns 0 if there is
    no gap.

    The first batch is expected at `next_offset`. The batches must be whole and valid, and must use the current format.
    """
    position = gap_end = 0
    while position < len(batches):
        base_offset, length, _, _, _, _, delta = _BATCH_PREFIX.unpack_from(batches, position)
        if base_offset > next_offset:
            gap_end = base_offset
        next_offset = base_offset + delta + 1
        position += length + LOG_OVERHEAD_BYTES
    return gap_end


def batches_of(file: File, position: int, end: int, name: str) -> Iterator[RecordBatch]:
    """Yields the batches between the file positions `position` and `end`. A batch must start at `position`.

    Each batch's `position` attribute is its position in the file. Raises ApiError(CORRUPT_MESSAGE) at bytes that are
    not a whole batch. `name` identifies the file in that error.
    """
    chunk_bytes = 2 * _SEARCH_BYTES  # Many callers need only the first few batches.
    while position < end:
        data = memoryview(read_range(file, min(chunk_bytes, end - position), position))
        start = 0
        try:
            while (batch := read_batch(data, start, len(data))) is not None:
                batch.position = position + start
                yield batch
                start += batch.size
        except DecodeError as e:
            raise _corrupt(name, position + start, str(e)) from None
        position += start
        if start:
            chunk_bytes = min(4 * chunk_bytes, SCAN_BYTES)
        elif len(data) < chunk_bytes:
            raise _corrupt(name, position, "the last batch is incomplete")
        else:
            # The batch is larger than a chunk.
            chunk_bytes = int.from_bytes(data[8:LOG_OVERHEAD_BYTES], "big") + LOG_OVERHEAD_BYTES
            if position + chunk_bytes > end:
                raise _corrupt(name, position, f"a batch of {chunk_bytes} bytes extends past the end of the segment")


def _corrupt(name: str, position: int, reason: str) -> ApiError:
    return ApiError(ErrorCode.CORRUPT_MESSAGE, f"{name} at position {position}: {reason}")
