"""The sparse map from offsets to positions in one segment, and its file, NNN.index.

    | relative offset int32 | position int32 |   8 bytes per entry, big-endian; both columns ascend

An entry gives the file position of a batch, and that batch's last offset relative to the segment's base offset. A
lookup finds the entry at or below an offset, and the reader scans the batches from there. So any subset of the entries
is a correct index, and an empty index is merely slow.

This class holds all entries in two integer arrays, whereas paged_index.py leaves most of them in the file. The arrays
only grow, and an offset is appended after its position, so a reader on another thread always sees complete entries.
Kafka's counterpart: OffsetIndex.
"""

from __future__ import annotations

import operator
import sys
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from struct import Struct
from typing import Final

ENTRY_BYTES: Final = 8
RELATIVE_OFFSET_MAX: Final = 2**31 - 1


class CorruptIndexError(Exception):
    """An index file is not valid for its segment, and has to be rebuilt from the log."""


class OffsetIndex:
    __slots__ = ("base_offset", "positions", "relative_offsets")

    ENTRY: Final = Struct(">ii")

    def __init__(self, base_offset: int) -> None:
        self.base_offset = base_offset
        self.relative_offsets = array("i")
        self.positions = array("i")

    @classmethod
    def decode(cls, base_offset: int, data: bytes, log_bytes: int) -> OffsetIndex:
        """Decodes an offset index file.

        Raises CorruptIndexError if the entries are not valid for a segment of `log_bytes` bytes, for example because a
        crash has left zeros.
        """
        if len(data) % ENTRY_BYTES:
            raise CorruptIndexError(f"{len(data)} bytes are not a whole number of entries")
        if data and not any(data):
            raise CorruptIndexError("the file contains only zeros")
        values = array("i", data)
        if sys.byteorder == "little":
            values.byteswap()
        index = cls(base_offset)
        index.relative_offsets = values[::2]
        index.positions = values[1::2]
        index._check(log_bytes)
        return index

    def _check(self, log_bytes: int) -> None:
        offsets, positions = self.relative_offsets, self.positions
        if not offsets:
            return
        if offsets[0] < 0 or positions[0] < 0 or positions[-1] >= log_bytes:
            raise CorruptIndexError(
                f"invalid entry {offsets[-1]} -> {positions[-1]} for a segment of {log_bytes} bytes"
            )
        for values in (offsets, positions):
            if any(map(operator.ge, values, values[1:], strict=False)):
                raise CorruptIndexError("the entries are out of order")

    def encode(self) -> bytes:
        values = array("i", bytes(ENTRY_BYTES * len(self.positions)))
        values[::2] = self.relative_offsets
        values[1::2] = self.positions
        if sys.byteorder == "little":
            values.byteswap()
        return values.tobytes()

    def append(self, offset: int, position: int) -> None:
        relative_offset = offset - self.base_offset
        assert not self.relative_offsets or relative_offset > self.relative_offsets[-1]
        self.positions.append(position)
        self.relative_offsets.append(relative_offset)

    def extend(self, relative_offsets: bytes, positions: bytes) -> None:
        """Appends entries from arrays in the machine's byte order."""
        self.positions.frombytes(positions)
        self.relative_offsets.frombytes(relative_offsets)

    def column(self, number: int) -> Sequence[int]:
        return self.positions if number else self.relative_offsets

    def lookup(self, offset: int) -> int:
        """Returns where to start reading for `offset`: the position of the last entry at or below that offset, or 0 if
        there is none.
        """
        slot = bisect_right(self.relative_offsets, offset - self.base_offset)
        return self.positions[slot - 1] if slot else 0

    def lookup_earlier(self, offset: int) -> int:
        """Like `lookup`, but returns the position from one index entry earlier.

        Reading from there reaches `offset` even if one index entry is damaged.
        """
        slot = bisect_right(self.relative_offsets, offset - self.base_offset)
        return self.positions[slot - 2] if slot > 1 else 0

    def upper_bound_offset(self, position: int) -> int | None:
        """Returns the offset of the first entry at or after `position`; None if there is none."""
        slot = bisect_right(self.positions, position - 1)
        return self.base_offset + self.relative_offsets[slot] if slot < len(self) else None

    def upper_bound_position(self, offset: int) -> int | None:
        """Returns the position of the first entry at or after `offset`; None if there is none."""
        slot = bisect_left(self.relative_offsets, offset - self.base_offset)
        return self.positions[slot] if slot < len(self) else None

    def position_before(self, position: int) -> int:
        """Returns the position of the last entry before `position`, else 0."""
        slot = bisect_left(self.positions, position)
        return self.positions[slot - 1] if slot else 0

    def truncated_to(self, offset: int) -> OffsetIndex:
        """Returns an index of the entries below `offset`."""
        return self.part(0, bisect_left(self.relative_offsets, offset - self.base_offset))

    def part(self, start: int, stop: int, step: int = 1) -> OffsetIndex:
        index = OffsetIndex(self.base_offset)
        index.relative_offsets = self.relative_offsets[start:stop:step]
        index.positions = self.positions[start:stop:step]
        return index

    @property
    def last_offset(self) -> int:
        """The offset of the last entry, or the base offset if there is none."""
        return self.base_offset + self.relative_offsets[-1] if self.relative_offsets else self.base_offset

    def __len__(self) -> int:
        return len(self.relative_offsets)
