"""Scans a segment for its valid batches and the damaged ranges between them.

A normal reader stops at a damaged batch. A check continues, to find further problems and to distinguish lost records
from a torn write. It finds the next valid batch by the damaged one's length or, if that is damaged too, by searching
for a batch with a matching CRC.

The CRC does not cover the base offset. An offset that was corrupted upwards looks like a compaction gap, and only the
next batch distinguishes the two.
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import Struct
from typing import Final, NamedTuple
from zlib import crc32

from protocol.errors import DecodeError
from protocol.records.batch import (
    ATTRIBUTES_POSITION,
    CURRENT_MAGIC,
    HEADER,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MESSAGE_BYTES_MIN,
    RecordBatch,
    read_batch,
)
from protocol.records.crc import crc32c
from storage.files import File
from storage.offset_index import RELATIVE_OFFSET_MAX

CHUNK_BYTES: Final = 1 << 20
_MAGIC_POSITION: Final = 16
_PREFIX: Final = Struct(">qiIbI")
"""Base offset, length, the CRC of an old message, magic, the CRC of a batch."""
_KNOWN_ATTRIBUTES_MAX: Final = 0x7F


class DamagedRange(NamedTuple):
    """A range of the file without a valid batch."""

    position: int
    end: int
    """The position of the next valid batch, or the size of the file."""
    next_offset: int
    """The lowest offset that a batch here could have."""
    problem: str


class BatchChain:
    """A single pass over the batches of one segment."""

    def __init__(self, file: File, size: int, base_offset: int, end_offset: int | None) -> None:
        """`end_offset` is the next segment's base offset or the log end offset, if known."""
        self.next_offset = base_offset
        """The offset after the last valid batch so far."""
        self._file = file
        self._size = size
        self._end_offset = end_offset
        self._chunk = memoryview(b"")
        self._chunk_position = 0

    def __iter__(self) -> Iterator[RecordBatch | DamagedRange]:
        position, size = 0, self._size
        ahead: RecordBatch | None = None
        """A batch with a gap before it, which the next one has not confirmed yet."""
        while position < size:
            found = self._read(position)
            if ahead is not None:
                yield self._judge(ahead, None if isinstance(found, str) else found.base_offset)
                ahead = None
            if isinstance(found, str):
                end = self._resume(position)
                yield DamagedRange(position, end, self.next_offset, found)
                position = end
                continue
            position += found.size
            if found.base_offset == self.next_offset:
                self.next_offset = found.next_offset
                yield found
            elif found.base_offset > self.next_offset:
                ahead = found
            else:
                problem = f"a batch with the offsets {found.base_offset} to {found.last_offset}"
                yield DamagedRange(found.position, position, self.next_offset, f"{problem} is behind later ones")
        if ahead is not None:
            yield self._judge(ahead, self._end_offset)

    def _judge(self, batch: RecordBatch, following_offset: int | None) -> RecordBatch | DamagedRange:
        """Decides by the following offset whether a batch after a gap is valid."""
        if following_offset is not None and self.next_offset <= following_offset < batch.next_offset:
            problem = f"the offset {batch.base_offset} of a batch does not fit between those around it"
            return DamagedRange(batch.position, batch.position + batch.size, self.next_offset, problem)
        self.next_offset = batch.next_offset
        return batch

    def _read(self, position: int) -> RecordBatch | str:
        """Returns the batch at a position, or its problem."""
        try:
            start = position - self._chunk_position
            batch = read_batch(self._chunk, start, len(self._chunk)) if start < len(self._chunk) else None
            if batch is None:
                self._load(position, CHUNK_BYTES)
                batch = read_batch(self._chunk, 0, len(self._chunk))
            if batch is None:
                return self._read_large(position)
        except DecodeError:
            return "no batch begins here"
        return self._validate(batch, position)

    def _validate(self, batch: RecordBatch, position: int) -> RecordBatch | str:
        if not batch.is_valid_crc():
            return "a batch does not match its checksum"
        if batch.last_offset_delta < 0:
            return f"a batch ends {-batch.last_offset_delta} offsets before it begins"
        batch.position = position
        return batch

    def _load(self, position: int, size: int) -> None:
        self._chunk = memoryview(self._file.pread(min(size, self._size - position), position))
        self._chunk_position = position

    def _read_large(self, position: int) -> RecordBatch | str:
        """Reads a batch that is torn or larger than a chunk. It is loaded into memory only if its CRC matches."""
        remaining = self._size - position
        if len(self._chunk) < _PREFIX.size:
            return f"a torn batch: the file ends {remaining} bytes after its beginning"
        size = _PREFIX.unpack_from(self._chunk)[1] + LOG_OVERHEAD_BYTES
        if size > remaining:
            return f"a torn batch: {remaining} of {size} bytes are there"
        if not self._matches_checksum(position):
            return "a batch does not match its checksum"
        self._load(position, size)
        batch = read_batch(self._chunk, 0, len(self._chunk))
        return "a batch changes while it is read" if batch is None else self._validate(batch, position)

    def _matches_checksum(self, position: int) -> bool:
        """Verifies the CRC of a candidate batch, one chunk at a time."""
        head = self._file.pread(_PREFIX.size, position)
        if len(head) < _PREFIX.size:
            return False
        _, length, old_crc, magic, crc = _PREFIX.unpack(head)
        end = position + LOG_OVERHEAD_BYTES + length
        if not 0 <= magic <= CURRENT_MAGIC or length < MESSAGE_BYTES_MIN or end > self._size:
            return False
        is_old = magic < CURRENT_MAGIC
        start = position + (_MAGIC_POSITION if is_old else ATTRIBUTES_POSITION)
        found = 0
        for at in range(start, end, CHUNK_BYTES):
            piece = self._file.pread(min(CHUNK_BYTES, end - at), at)
            found = crc32(piece, found) if is_old else int(crc32c(piece, found))
        return found == int(old_crc if is_old else crc)

    def _resume(self, position: int) -> int:
        """Returns the position of the next valid batch after a damaged one, or the file size if there is none."""
        head = self._file.pread(LOG_OVERHEAD_BYTES, position)
        if len(head) == LOG_OVERHEAD_BYTES:
            following = position + LOG_OVERHEAD_BYTES + int.from_bytes(head[8:], "big", signed=True)
            if position < following < self._size and self._matches_checksum(following):
                return following
        for start in range(position + 1, self._size - HEADER_BYTES + 1, CHUNK_BYTES):
            # Chunks overlap by a header, so that every header is complete in one of them.
            piece = self._file.pread(min(CHUNK_BYTES + HEADER_BYTES - 1, self._size - start), start)
            found = piece.find(CURRENT_MAGIC, _MAGIC_POSITION)
            while 0 <= found < len(piece) - (HEADER_BYTES - _MAGIC_POSITION) + 1:
                candidate = found - _MAGIC_POSITION
                if self._looks_like_batch(piece, candidate) and self._matches_checksum(start + candidate):
                    return start + candidate
                found = piece.find(CURRENT_MAGIC, found + 1)
        return self._size

    def _looks_like_batch(self, piece: bytes, start: int) -> bool:
        offset, length, epoch, _, _, attributes, delta, _, _, _, _, _, count = HEADER.unpack_from(piece, start)
        is_one: bool = (
            0 <= offset - self.next_offset <= RELATIVE_OFFSET_MAX
            and HEADER_BYTES - LOG_OVERHEAD_BYTES <= length < self._size
            and epoch >= -1
            and 0 <= attributes <= _KNOWN_ATTRIBUTES_MAX
            and 0 <= count <= delta + 1
        )
        return is_one
