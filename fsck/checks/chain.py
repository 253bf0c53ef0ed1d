"""The batches of a segment, one behind the other, and the places where there is none.

A reader of a log stops where a batch is damaged. A check goes on, because it has to tell what else is wrong, and
whether records are lost with the damage or only what a crash has torn. It finds the next sound batch by the length of
the damaged one or, if that is damaged too, by looking for anything that is a batch with a matching checksum.

The checksum of a batch does not cover its offset. An offset that was damaged upwards looks like the gap that compaction
leaves, and only the next batch tells the two apart.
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
    """A part of the file without a sound batch."""

    position: int
    end: int
    """Where the next sound batch begins, or the size of the file."""
    next_offset: int
    """What the offset of a batch here would be at least."""
    problem: str


class BatchChain:
    """Goes through the batches of one segment, once."""

    def __init__(self, file: File, size: int, base_offset: int, end_offset: int | None) -> None:
        """`end_offset` is where the next segment begins, or the log ends, if that is known."""
        self.next_offset = base_offset
        """The offset behind the last sound batch so far."""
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
        """Decide about a batch with a gap before it, by the offset that follows it."""
        if following_offset is not None and self.next_offset <= following_offset < batch.next_offset:
            problem = f"the offset {batch.base_offset} of a batch does not fit between those around it"
            return DamagedRange(batch.position, batch.position + batch.size, self.next_offset, problem)
        self.next_offset = batch.next_offset
        return batch

    def _read(self, position: int) -> RecordBatch | str:
        """Return the batch at a position of the file, or what is wrong with it."""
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
        return self._checked(batch, position)

    def _checked(self, batch: RecordBatch, position: int) -> RecordBatch | str:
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
        """Read a batch that is larger than a chunk, or torn. Only if its checksum matches it is worth the memory."""
        remaining = self._size - position
        if len(self._chunk) < _PREFIX.size:
            return f"a torn batch: the file ends {remaining} bytes behind its beginning"
        size = _PREFIX.unpack_from(self._chunk)[1] + LOG_OVERHEAD_BYTES
        if size > remaining:
            return f"a torn batch: {remaining} of {size} bytes are there"
        if not self._matches_checksum(position):
            return "a batch does not match its checksum"
        self._load(position, size)
        batch = read_batch(self._chunk, 0, len(self._chunk))
        return "a batch changes while it is read" if batch is None else self._checked(batch, position)

    def _matches_checksum(self, position: int) -> bool:
        """Whether what seems to be a batch is one, read piece by piece."""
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
        """Return where the next sound batch begins, behind a damaged one; the size of the file if there is none."""
        head = self._file.pread(LOG_OVERHEAD_BYTES, position)
        if len(head) == LOG_OVERHEAD_BYTES:
            following = position + LOG_OVERHEAD_BYTES + int.from_bytes(head[8:], "big", signed=True)
            if position < following < self._size and self._matches_checksum(following):
                return following
        for start in range(position + 1, self._size - HEADER_BYTES + 1, CHUNK_BYTES):
            # Pieces overlap by a header, so that one of them has each header whole.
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
