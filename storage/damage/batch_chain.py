"""Scans a segment for its valid batches and the damaged ranges between them.

A normal reader stops at a damaged batch. This scanner continues, to find further problems and to distinguish lost
records from a torn write. To find the next valid batch, it follows the length field of the damaged batch. If the length
is damaged too, it searches for a batch with a matching CRC.

The CRC covers neither the base offset nor the leader epoch. If damage has increased one of these fields, the batch
seems to follow a compaction gap or a leader election. Only the next batch reveals the damage.

The scrubber, the cleaner, tiering, the backup, a restore and `fsck` all check batches with this scanner. Crash recovery
has its own loop (storage/recovery.py), which stops at the first damage. Recovery uses this scanner to find how far a
hole extends.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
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
    MAGIC_POSITION,
    MESSAGE_BYTES_MIN,
    RecordBatch,
    read_batch,
)
from protocol.records.crc import crc32c
from storage.damage.holes import BatchFault, Defect, Evidence
from storage.damage.unreadable import TolerantReader
from storage.files import PositionalReader
from storage.offset_index import RELATIVE_OFFSET_MAX

CHUNK_BYTES: Final = 1 << 20
_PREFIX: Final = Struct(">qiIbI")
"""The first fields of a batch: base offset, length, CRC (formats 0 and 1), magic, CRC (format 2).

The position of the CRC depends on the format, so both positions are read.
"""
_KNOWN_ATTRIBUTES_MAX: Final = 0x7F


class DamagedRange(NamedTuple):
    """A range of the file without a valid batch."""

    position: int
    end: int
    """The position of the next valid batch, or the size of the file."""
    next_offset: int
    """The lowest offset that the damaged batches can have had. If the previous valid batch ends with offset 99, this is
    100.
    """
    problem: str
    fault: BatchFault = BatchFault.OTHER


class _Problem(NamedTuple):
    text: str
    fault: BatchFault = BatchFault.OTHER


class BatchChain:
    """A single pass over the batches of one segment."""

    def __init__(self, file: PositionalReader, size: int, base_offset: int, end_offset: int | None) -> None:
        """Prepares a scan of a segment file.

        `end_offset` is the next segment's base offset or the log end offset, if known.
        """
        self.next_offset = base_offset
        """The offset after the last valid batch so far."""
        self.position = 0
        """The file position at which the scan continues.

        The scanner reads ahead, and the property `buffered` has the bytes that it has read but not yet scanned. A
        caller may take batches from `buffered` and validate them itself. The caller must then advance `position` and
        `next_offset` past those batches.
        """
        self._file = TolerantReader(file, size)
        self._size = size
        self._end_offset = end_offset
        self._chunk = memoryview(b"")
        self._chunk_position = 0
        self._peeked: RecordBatch | None = None

    @property
    def buffered(self) -> memoryview:
        start = self.position - self._chunk_position
        return self._chunk[start if start >= 0 else len(self._chunk) :]

    def __iter__(self) -> Iterator[RecordBatch | DamagedRange]:
        while (position := self.position) < self._size:
            found = self._read(position)
            self.position = self._resume(position) if isinstance(found, _Problem) else position + found.size
            if not isinstance(found, _Problem) and found.base_offset != self.next_offset:
                found = self._check_offset(found)
            if isinstance(found, _Problem):
                yield DamagedRange(position, self.position, self.next_offset, found.text, found.fault)
            else:
                self.next_offset = found.next_offset
                yield found

    def with_holes(
        self,
        last_epoch: int = -1,
        epoch_at: Callable[[int], int | None] = lambda offset: None,
        *,
        may_overlap: bool = False,
    ) -> Iterator[RecordBatch | Defect]:
        """Yields the segment's valid batches, and a `Defect` for each damaged range between them.

        - `last_epoch` is the highest leader epoch that a valid batch can have, or -1 if unknown.
        - `epoch_at` returns the expected leader epoch at an offset. If the epochs of two batches are out of order,
          `epoch_at` decides which batch is damaged.
        - `may_overlap` allows the segment's offsets to overlap those of the next segment. Without the flag, a batch
          that goes past the segment's end offset counts as damage.
        """
        first: DamagedRange | None = None
        epoch = -1
        next_offset = self.next_offset
        for found in self:
            if not isinstance(found, DamagedRange):
                is_within = may_overlap or self._end_offset is None or found.next_offset <= self._end_offset
                if not (is_within and self._is_epoch_in_order(found, epoch, last_epoch, epoch_at)):
                    if is_within:
                        problem = _Problem("a batch has the wrong leader epoch", BatchFault.WRONG_EPOCH)
                    else:
                        problem = _Problem(f"offset {found.base_offset} is out of order")
                    found = DamagedRange(found.position, self.position, next_offset, problem.text, problem.fault)
                    self.next_offset = next_offset
            if isinstance(found, DamagedRange):
                first = first or found
                continue
            if first is not None:
                yield self._describe_hole(first, found.base_offset, found.position)
            yield found
            first = None
            epoch = max(epoch, found.partition_leader_epoch)
            next_offset = self.next_offset
        if first is not None:
            yield self._describe_hole(first, max(self._end_offset or 0, next_offset), self._size)

    def is_unreadable(self, position: int, end: int) -> bool:
        """Whether the scan has met a bad sector between the file positions `position` and `end`."""
        return self._file.is_unreadable(position, end)

    def _describe_hole(self, first: DamagedRange, end_offset: int, end_position: int) -> Defect:
        place = first.next_offset, end_offset, first.position, end_position
        if self._file.is_unreadable(first.position, end_position):
            return Defect(Evidence.UNREADABLE, *place, "the disk cannot read a sector")
        return Defect(Evidence.DAMAGED_BYTES, *place, first.problem, first.fault)

    def _check_offset(self, batch: RecordBatch) -> RecordBatch | _Problem:
        """Checks a batch whose base offset does not directly follow the previous batch's last offset.

        Returns a `_Problem` if the batch overlaps the previous or the next batch. Otherwise some offsets were simply
        skipped, and the batch itself is returned.
        """
        if batch.base_offset < self.next_offset:
            return _Problem(f"a batch with offsets {batch.base_offset} to {batch.last_offset} is out of order")
        following = self._peek(self.position)
        following_offset = self._end_offset if following is None else following.base_offset
        if following_offset is not None and self.next_offset <= following_offset < batch.next_offset:
            return _Problem(f"the base offset {batch.base_offset} of a batch conflicts with the adjacent batches")
        return batch

    def _is_epoch_in_order(
        self, batch: RecordBatch, before: int, last: int, epoch_at: Callable[[int], int | None]
    ) -> bool:
        """Whether the batch's leader epoch fits between the epochs of the neighbouring batches.

        `before` is the highest epoch of the preceding valid batches. `last` is the log's latest epoch, or -1 if
        unknown.
        """
        # Accepting an epoch that is too high would put all later batches out of order.
        epoch = batch.partition_leader_epoch
        if epoch in (before, -1) or epoch == epoch_at(batch.base_offset):
            return True
        if epoch < before or 0 <= last < epoch:
            return False
        return not self.is_epoch_outlier(epoch, before, self.position, last)

    def is_epoch_outlier(self, epoch: int, before: int, end_position: int, last: int = -1) -> bool:
        """Whether a batch's leader epoch is damaged, judging by the neighbouring batches.

        Epochs never decrease within a log. For example, if consecutive batches have the epochs 3, 9, 3 and 3, then the
        9 is damaged.

        `epoch` is the batch's own epoch, and `before` is the epoch of the previous batch. `end_position` is where the
        next batch begins. `last` is the log's latest epoch, or -1 if unknown.
        """
        following = self._peek(end_position)
        if following is None or following.partition_leader_epoch < max(before, 0):
            return False
        if epoch <= following.partition_leader_epoch:
            return epoch < before
        third = self._peek(following.position + following.size)
        return epoch != (last if third is None else third.partition_leader_epoch)

    def _peek(self, position: int) -> RecordBatch | None:
        """Returns the first batch at or after the file position `position` that matches its checksum, or None."""
        while position < self._size:
            found = self._read(position)
            if not isinstance(found, _Problem):
                self._peeked = found
                return found
            position = self._resume(position)
        return None

    def _read(self, position: int) -> RecordBatch | _Problem:
        """Returns the batch at a file position, or the reason why no valid batch is there."""
        if self._peeked is not None and self._peeked.position == position:
            return self._peeked
        try:
            start = position - self._chunk_position
            batch = read_batch(self._chunk, start, len(self._chunk)) if 0 <= start < len(self._chunk) else None
            if batch is None:
                self._load(position, self._next_chunk_bytes(start))
                batch = read_batch(self._chunk, 0, len(self._chunk))
            if batch is None:
                return self._read_large(position)
        except DecodeError:
            return _Problem("invalid batch header")
        return self._validate(batch, position)

    def _next_chunk_bytes(self, start: int) -> int:
        """Returns how many bytes to read next.

        The file is read in chunks, and a batch that crosses the end of a chunk has to be read twice. To avoid that,
        this method assumes that all remaining batches have the same size as the next batch, which is often true. It
        then picks a size that holds a whole number of such batches, plus one header.
        """
        if 0 <= start <= len(self._chunk) - _PREFIX.size:
            size: int = _PREFIX.unpack_from(self._chunk, start)[1] + LOG_OVERHEAD_BYTES
            if 0 < size < CHUNK_BYTES:
                return CHUNK_BYTES - CHUNK_BYTES % size + HEADER_BYTES
        return CHUNK_BYTES

    def _validate(self, batch: RecordBatch, position: int) -> RecordBatch | _Problem:
        if not batch.is_valid_crc():
            return _Problem("a batch does not match its checksum")
        if batch.last_offset_delta < 0:
            return _Problem(f"a batch has a negative last offset delta ({batch.last_offset_delta})")
        batch.position = position
        return batch

    def _load(self, position: int, size: int) -> None:
        self._chunk = memoryview(self._file.pread(min(size, self._size - position), position))
        self._chunk_position = position

    def _read_large(self, position: int) -> RecordBatch | _Problem:
        """Handles a batch that the scan's read buffer does not hold completely.

        If the file ends inside the batch, this method returns a `_Problem` for the incomplete batch. Otherwise the
        batch is too large for the buffer. The batch is then loaded into memory, but only if its CRC matches.
        """
        remaining = self._size - position
        if len(self._chunk) < _PREFIX.size:
            return _Problem(f"an incomplete batch: only {remaining} bytes are present", BatchFault.TORN)
        size = _PREFIX.unpack_from(self._chunk)[1] + LOG_OVERHEAD_BYTES
        if size > remaining:
            return _Problem(f"an incomplete batch: only {remaining} of {size} bytes are present", BatchFault.TORN)
        if not self._matches_checksum(position):
            return _Problem("a batch does not match its checksum")
        self._load(position, size)
        batch = read_batch(self._chunk, 0, len(self._chunk))
        return _Problem("a batch changed while it was being read") if batch is None else self._validate(batch, position)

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
        start = position + (MAGIC_POSITION if is_old else ATTRIBUTES_POSITION)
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
            found = piece.find(CURRENT_MAGIC, MAGIC_POSITION)
            while 0 <= found < len(piece) - (HEADER_BYTES - MAGIC_POSITION) + 1:
                candidate = found - MAGIC_POSITION
                if self._looks_like_batch(piece, candidate) and self._matches_checksum(start + candidate):
                    return start + candidate
                found = piece.find(CURRENT_MAGIC, found + 1)
        return self._size

    def _looks_like_batch(self, piece: bytes, start: int) -> bool:
        """Whether the bytes at `start` are a plausible batch header.

        The search for the next valid batch calls this first, so that it rarely has to compute a CRC.
        """
        offset, length, epoch, _, _, attributes, delta, _, _, _, _, _, count = HEADER.unpack_from(piece, start)
        is_one: bool = (
            0 <= offset - self.next_offset <= RELATIVE_OFFSET_MAX
            and HEADER_BYTES - LOG_OVERHEAD_BYTES <= length < self._size
            and epoch >= -1
            and 0 <= attributes <= _KNOWN_ATTRIBUTES_MAX
            and 0 <= count <= delta + 1
        )
        return is_one
