"""Reads a closed segment in large chunks for compaction, and reports the position of any corruption."""

from __future__ import annotations

from collections.abc import Iterator

from protocol.errors import DecodeError
from protocol.records.batch import (
    ATTRIBUTES_POSITION,
    CRC_POSITION,
    LOG_OVERHEAD_BYTES,
    RecordBatch,
    read_batch,
)
from protocol.records.crc import crc32c
from storage.failures import CorruptLogError
from storage.files import File


def corrupt(path: str, position: int, cause: object) -> CorruptLogError:
    return CorruptLogError(path.rpartition("/")[0], f"{path} at position {position}: {cause}")


class SegmentChunk:
    """A piece of a segment file, held in memory. The piece starts at a batch boundary.

    `at` is the position of the next batch within the chunk. The caller must advance `at` past all complete batches
    before it asks for the next chunk, which reuses the same memory.
    """

    __slots__ = ("at", "data", "path", "position")

    def __init__(self, path: str, position: int, data: memoryview) -> None:
        self.path = path
        self.position = position
        self.data = data
        self.at = 0

    def next_batch(self) -> RecordBatch | None:
        """Returns the batch at position `at`, or None if it is incomplete.

        Raises CorruptLogError if the bytes are not a batch, or if the checksum is wrong.
        """
        try:
            batch = read_batch(self.data, self.at, len(self.data))
        except DecodeError as error:
            raise self.corrupt(error) from None
        if batch is not None and not batch.is_valid_crc():
            raise self.corrupt("the checksum of the batch is wrong")
        return batch

    def corrupt(self, cause: object) -> CorruptLogError:
        return corrupt(self.path, self.position + self.at, cause)


def read_chunks(
    file: File, path: str, position: int, end: int, buffer: memoryview, batch_bytes_max: int
) -> Iterator[SegmentChunk]:
    """Yields a segment in chunks from `position` on. `position` must be the start of a batch. Raises CorruptLogError if
    the segment ends within a batch.

    A batch that does not fit in `buffer` is read into newly allocated memory. A batch length above `batch_bytes_max`
    has two possible causes: the length field is damaged, or the batch was written when the limit was higher. So the
    checksum of such a batch is verified first, and the memory is allocated only if the batch is intact.
    """
    while position < end:
        room = buffer
        chunk = SegmentChunk(path, position, room[: file.pread_into(room[: end - position], position)])
        if len(chunk.data) < min(len(room), end - position):
            raise chunk.corrupt("the segment file is shorter than expected")
        yield chunk
        if not chunk.at:
            size = int.from_bytes(chunk.data[8:LOG_OVERHEAD_BYTES], "big") + LOG_OVERHEAD_BYTES
            if len(chunk.data) == end - position or size > end - position:
                raise chunk.corrupt("the segment ends within a batch")
            if size > batch_bytes_max and not _is_sound(file, position, size, buffer):
                raise chunk.corrupt(f"there is no valid batch of {size} bytes")
            chunk = SegmentChunk(path, position, memoryview(file.pread(size, position)))
            yield chunk
        position += chunk.at


def _is_sound(file: File, position: int, size: int, buffer: memoryview) -> bool:
    """Whether a batch in message format 2 matches its checksum. The batch is read in pieces, so it need not fit in
    memory."""
    crc, at, end = 0, position + ATTRIBUTES_POSITION, position + size
    while at < end:
        count = file.pread_into(buffer[: end - at], at)
        if not count:
            return False
        crc = crc32c(buffer[:count], crc, 0)
        at += count
    return crc == int.from_bytes(file.pread(4, position + CRC_POSITION), "big")
