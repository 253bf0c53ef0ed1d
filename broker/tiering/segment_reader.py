"""Finds batches in one remote segment, by offset or by timestamp.

A search looks up a nearby position in the segment's index, and then follows the batch headers in the cached blocks.
Each reader serves one request. Counterpart: RemoteLogManager.read and lookupTimestamp.
"""

from __future__ import annotations

from bisect import bisect_right
from struct import Struct
from typing import Final, NamedTuple

from broker.environment.environment import Executor
from broker.environment.file_range import FileRange
from broker.tiering.block_cache import Block, SegmentBlocks
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.records.batch import (
    CURRENT_MAGIC,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MESSAGE_BYTES_MIN,
    RecordBatch,
    read_batch,
)
from protocol.records.compression import DEFAULT_MAX_DECOMPRESSED_BYTES, DecompressionLimitError
from protocol.records.record import NO_TIMESTAMP
from protocol.wire import Buffer
from storage.empty_batches import ends_before, has_no_records, may_end_before
from storage.offset_index import OffsetIndex
from storage.remote.errors import CorruptObjectError, LocalFileError
from storage.remote.segment_metadata import RemoteSegment
from storage.time_lookup import TimestampAndOffset, first_in_batch, largest_in_batch

_HEADER: Final = Struct(">qi4xB6xi8xq")
"""The fields that a search reads from a batch header: base offset, length, magic, last offset delta and largest
timestamp. The last two exist only in format 2.
"""
_SEARCH_BYTES: Final = 4096
_SKIP_BYTES: Final = 32_768


class RemoteSlice(NamedTuple):
    """Whole batches of a remote segment."""

    ranges: list[FileRange]
    size: int
    first_batch_size: int
    first_offset: int
    upper_bound_offset: int
    """An offset that is higher than every offset in these batches."""


class _Batch(NamedTuple):
    position: int
    end: int
    base_offset: int
    last_offset: int
    max_timestamp: int | None
    """The batch's largest timestamp; None for message formats 0 and 1."""


class SegmentReader:
    def __init__(self, segment: RemoteSegment, blocks: SegmentBlocks, index: OffsetIndex, executor: Executor) -> None:
        self._segment = segment
        self._blocks = blocks
        self._index = index
        self._executor = executor
        self._held: dict[int, Block] = {}
        """The cache blocks that hold the record batch being read and the batches after it, by block number. These
        references keep the blocks usable even if the cache evicts them.
        """
        self._buffer: Buffer = b""
        self._buffer_position = 0

    def without_index(self) -> SegmentReader:
        """Returns a reader that scans the segment from its start."""
        return SegmentReader(self._segment, self._blocks, OffsetIndex(self._segment.start_offset), self._executor)

    async def read(self, offset: int, max_bytes: int, end_offset: int) -> RemoteSlice | None:
        """Reads whole batches, starting with the first one that has a record at or after `offset`. Returns None
        if the segment has no such batch. `storage/empty_batches.py` says why the others are skipped.

        The read waits only for the first batch to be downloaded. Further batches are included if they are cached and
        fit into `max_bytes`. Only batches that end below `end_offset` are returned, so the slice may be empty.
        """
        # A read that finds nothing cached may be a single lookup, so only the next one downloads ahead.
        is_sequential = self._blocks.cached(self._index.lookup(offset) // self._blocks.block_bytes) is not None
        first = await self._skip_empty_batches(await self._find(offset), offset)
        if first is None:
            return None
        if first.last_offset >= end_offset:
            return RemoteSlice([], 0, 0, offset, offset)
        await self._ranges(first.position, first.end)
        limit = self._cached_end(first.end, min(first.position + max_bytes, self._blocks.size))
        end, upper_bound_offset = await self._end_of_batches(first, limit, end_offset)
        ranges = await self._ranges(first.position, end)
        # The next read starts its search at an index entry, which may lie before `end`.
        self._blocks.mark_passed(end if end == self._blocks.size else self._index.lookup(first.base_offset))
        if is_sequential:
            self._blocks.read_ahead((end - 1) // self._blocks.block_bytes + 1)
        first_size = first.end - first.position
        return RemoteSlice(ranges, end - first.position, first_size, first.base_offset, upper_bound_offset)

    async def first_at_or_after(
        self, timestamp: int, from_offset: int, start_offset: int, max_decompressed_bytes: int
    ) -> TimestampAndOffset | None:
        """Finds the first record whose timestamp is at least `timestamp`. Records below `start_offset` are ignored.

        `from_offset` is a hint from the time index, which lets the search skip the earlier batches.
        """
        if from_offset > max(start_offset, self._segment.start_offset):
            # The index has no checksum. If the batch contradicts its entry, the record may be an earlier one.
            indexed = await self._find(from_offset)
            if indexed is None or (indexed.max_timestamp or NO_TIMESTAMP) > timestamp:
                from_offset = start_offset
        position = await self._search_start(max(from_offset, start_offset))
        while position < self._blocks.size:
            self._release_before(position)
            batch = await self._batch_at(position)
            if batch.last_offset >= start_offset and (batch.max_timestamp is None or batch.max_timestamp >= timestamp):
                data = await self._read(position, batch.end)
                found = await self._executor.run(_search, data, timestamp, start_offset, max_decompressed_bytes)
                if found is not None:
                    return found
            position = await self._skip(batch, self._blocks.size, self._segment.end_offset, timestamp)
        return None

    async def largest_timestamp(self, start_offset: int, end_offset: int, max_decompressed_bytes: int) -> int:
        """Returns the largest timestamp of the records between `start_offset` and `end_offset`, or NO_TIMESTAMP if
        there is none.
        """
        position, largest = await self._search_start(start_offset), NO_TIMESTAMP
        while position < self._blocks.size:
            self._release_before(position)
            batch = await self._batch_at(position)
            if batch.last_offset >= end_offset:
                break
            if batch.base_offset >= start_offset and batch.max_timestamp is not None:
                largest = max(largest, batch.max_timestamp)
            elif batch.last_offset >= start_offset:
                data = await self._read(position, batch.end)
                in_batch = await self._executor.run(_largest_in, data, start_offset, max_decompressed_bytes)
                largest = max(largest, in_batch)
            position = batch.end
        return largest

    async def _skip_empty_batches(self, batch: _Batch | None, offset: int) -> _Batch | None:
        """Returns the first batch from `batch` on that has a record from `offset` on or is damaged, or else None."""
        while batch is not None and await self._is_empty_from(batch, offset):
            self._release_before(batch.end)
            batch = await self._batch_at(batch.end) if batch.end < self._blocks.size else None
        return batch

    async def _is_empty_from(self, batch: _Batch, offset: int) -> bool:
        header_end = batch.position + HEADER_BYTES
        if batch.end == header_end:
            return has_no_records(await self._read(batch.position, batch.end))
        if batch.base_offset >= offset or not may_end_before(await self._read(batch.position, header_end), offset):
            return False
        data = await self._read(batch.position, batch.end)
        try:
            return await self._executor.run(ends_before, data, offset, DEFAULT_MAX_DECOMPRESSED_BYTES)
        except DecompressionLimitError:
            return False

    async def _find(self, offset: int) -> _Batch | None:
        position = await self._search_start(offset)
        while position < self._blocks.size:
            self._release_before(position)
            batch = await self._batch_at(position)
            if batch.last_offset >= offset:
                return batch
            position = await self._skip(batch, self._blocks.size, offset)
        return None

    async def _skip(self, batch: _Batch, limit: int, offset: int, timestamp: int = 2**63) -> int:
        """Returns the file position at which a search for `offset` or `timestamp` should continue after `batch`.

        This is a fast path that skips many small batches with one read. A batch is skipped only if all three hold:

        - All its offsets are below `offset`.
        - All its timestamps are below `timestamp`.
        - It ends at or before the file position `limit`.

        If nothing can be skipped, the result is the end of `batch`.
        """
        block_bytes = self._blocks.block_bytes
        end = min(batch.end + _SKIP_BYTES, batch.position - batch.position % block_bytes + block_bytes, limit)
        if batch.end - batch.position > _SEARCH_BYTES or end <= batch.end:
            return batch.end
        data, size = await self._read(batch.end, end), end - batch.end
        skipped = start = 0
        while start <= len(data) - _HEADER.size:
            base_offset, length, magic, delta, max_timestamp = _HEADER.unpack_from(data, start)
            following = start + LOG_OVERHEAD_BYTES + length
            if magic != CURRENT_MAGIC or length < MESSAGE_BYTES_MIN or following > size:
                break
            if not batch.last_offset < base_offset + delta < offset or max_timestamp >= timestamp:
                break
            skipped = start
            start = following
        return batch.end + skipped

    async def _search_start(self, offset: int) -> int:
        """Returns the file position at which to start searching for an offset.

        The position comes from the segment's offset index. If the index entry points past the offset, the index is
        wrong, and the result is 0.
        """
        position = self._index.lookup(offset)
        return position if not position or (await self._batch_at(position)).base_offset <= offset else 0

    def _cached_end(self, start: int, limit: int) -> int:
        """Finds the unbroken run of cache blocks that begins at the file position `start`, and returns the position at
        which the run ends. The result is at most `limit`.

        The reader keeps references to those blocks, so that they stay usable if the cache evicts them.
        """
        block_bytes = self._blocks.block_bytes
        for number in range(start // block_bytes, -(-limit // block_bytes)):
            block = self._held.get(number) or self._blocks.cached(number)
            if block is None:
                return number * block_bytes
            self._held[number] = block
        return limit

    async def _end_of_batches(self, first: _Batch, limit: int, end_offset: int) -> tuple[int, int]:
        """Finds how far a read that starts with the batch `first` can go.

        The read includes only whole batches. Each batch must end at or before the file position `limit`, and its
        offsets must be below `end_offset`.

        Returns a pair:

        - the file position after the read's last batch
        - an offset that is higher than all offsets in the read
        """
        positions = self._index.positions
        # The scan starts at the last index entry within both limits.
        slot = bisect_right(positions, min(limit - _HEADER.size, self._index.lookup(end_offset)))
        position = max(first.end, positions[slot - 1] if slot else 0)
        upper_bound_offset = first.last_offset + 1 if position == first.end else None
        while position + _HEADER.size <= limit:
            batch = await self._batch_at(position)
            if batch.end > limit or batch.last_offset >= end_offset:
                return position, upper_bound_offset or batch.base_offset
            upper_bound_offset = batch.last_offset + 1
            position = await self._skip(batch, limit, end_offset)
        assert upper_bound_offset is not None
        return position, upper_bound_offset

    async def _batch_at(self, position: int) -> _Batch:
        size, start = self._blocks.size, position - self._buffer_position
        if not 0 <= start <= len(self._buffer) - _HEADER.size:
            # Reads into the next block only for a header that continues there.
            block_end = position - position % self._blocks.block_bytes + self._blocks.block_bytes
            end = max(min(position + _SEARCH_BYTES, block_end), position + _HEADER.size)
            # A message of an old format may be shorter than the header.
            self._buffer = (await self._read(position, min(end, size))).ljust(_HEADER.size, b"\0")
            self._buffer_position, start = position, 0
        base_offset, length, magic, delta, max_timestamp = _HEADER.unpack_from(self._buffer, start)
        end = position + LOG_OVERHEAD_BYTES + length
        if length < MESSAGE_BYTES_MIN or magic > CURRENT_MAGIC or end > size:
            raise ApiError(
                ErrorCode.CORRUPT_MESSAGE,
                f"remote segment {self._blocks.name} at position {position}: length {length}, magic {magic}",
            )
        last_offset = base_offset if magic < CURRENT_MAGIC else base_offset + delta
        if not self._segment.start_offset <= last_offset <= self._segment.end_offset:
            message = f"remote segment {self._blocks.name} has offset {last_offset}, which is outside of its range"
            raise CorruptObjectError(message)
        return _Batch(position, end, base_offset, last_offset, None if magic < CURRENT_MAGIC else max_timestamp)

    async def _read(self, start: int, end: int) -> bytes:
        parts = []
        try:
            for each in await self._ranges(start, end):
                data = each.read_nowait(0, each.size)
                parts.append(data if data is not None else await self._executor.run(each.read, 0, each.size))
        except OSError as error:
            raise LocalFileError(f"cannot read the cache of remote segments: {error}") from None
        return b"".join(parts)

    async def _ranges(self, start: int, end: int) -> list[FileRange]:
        ranges = []
        while start < end:
            number, position = divmod(start, self._blocks.block_bytes)
            block = self._held.get(number)
            if block is None:
                block = self._held[number] = await self._blocks.get(number)
            ranges.append(FileRange(block.file, position, min(block.size - position, end - start), block.directory))
            start += ranges[-1].size
        return ranges

    def _release_before(self, position: int) -> None:
        for number in [number for number in self._held if number < position // self._blocks.block_bytes]:
            del self._held[number]


def _search(data: bytes, timestamp: int, start_offset: int, max_decompressed_bytes: int) -> TimestampAndOffset | None:
    return first_in_batch(_decode(data), timestamp, start_offset, max_decompressed_bytes)


def _largest_in(data: bytes, start_offset: int, max_decompressed_bytes: int) -> int:
    return largest_in_batch(_decode(data), start_offset, max_decompressed_bytes)


def _decode(data: bytes) -> RecordBatch:
    try:
        batch = read_batch(memoryview(data), 0, len(data))
    except DecodeError as error:
        raise ApiError(ErrorCode.CORRUPT_MESSAGE, str(error)) from None
    assert batch is not None
    return batch
