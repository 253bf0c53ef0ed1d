"""The sparse map from timestamps to offsets in one segment, and its file, NNN.timeindex.

    | timestamp int64 | relative offset int32 |   12 bytes an entry, big-endian, timestamps ascending

An entry gives a batch's last offset and largest timestamp, and guarantees that no earlier batch has a larger timestamp.
The last entry of a rolled or closed segment has the segment's largest timestamp, which retention uses. Entries are
stored in two arrays, as in offset_index.py. Kafka's counterpart: TimeIndex.
"""

from __future__ import annotations

import operator
import sys
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from struct import Struct
from typing import Final

from protocol.records.record import NO_TIMESTAMP
from storage.offset_index import CorruptIndexError

ENTRY_BYTES: Final = 12

# Where the halves of a 64-bit number lie in memory. Whole arrays are converted at once, because a rolled segment may
# have 100,000 entries.
_HIGH, _LOW = (1, 0) if sys.byteorder == "little" else (0, 1)


class TimeIndex:
    __slots__ = ("base_offset", "relative_offsets", "timestamps")

    ENTRY: Final = Struct(">qi")

    def __init__(self, base_offset: int) -> None:
        self.base_offset = base_offset
        self.timestamps = array("q")
        self.relative_offsets = array("i")

    @classmethod
    def decode(cls, base_offset: int, data: bytes) -> TimeIndex:
        """Decodes a time index file. Raises CorruptIndexError if its size is wrong, or its entries are out of order."""
        if len(data) % ENTRY_BYTES:
            raise CorruptIndexError(f"{len(data)} bytes are not a whole number of entries")
        words = array("i", data)
        if sys.byteorder == "little":
            words.byteswap()
        index = cls(base_offset)
        halves = array("i", bytes(8 * (len(words) // 3)))
        halves[_HIGH::2] = words[::3]
        halves[_LOW::2] = words[1::3]
        index.timestamps = array("q", halves.tobytes())
        index.relative_offsets = words[2::3]
        index._check()
        return index

    def _check(self) -> None:
        timestamps, offsets = self.timestamps, self.relative_offsets
        if not timestamps:
            return
        if timestamps[0] < 0 or offsets[0] < 0 or any(map(operator.ge, timestamps, timestamps[1:], strict=False)):
            raise CorruptIndexError("the timestamps are out of order")
        if any(map(operator.gt, offsets, offsets[1:], strict=False)):
            raise CorruptIndexError("the offsets are out of order")

    def encode(self) -> bytes:
        halves = array("i", self.timestamps.tobytes())
        words = array("i", bytes(ENTRY_BYTES * len(self.timestamps)))
        words[::3] = halves[_HIGH::2]
        words[1::3] = halves[_LOW::2]
        words[2::3] = self.relative_offsets
        if sys.byteorder == "little":
            words.byteswap()
        return words.tobytes()

    def maybe_append(self, timestamp: int, offset: int) -> None:
        """Adds an entry to the index, but only if `timestamp` is larger than the timestamp of the last entry."""
        if timestamp > (self.timestamps[-1] if self.timestamps else NO_TIMESTAMP):
            self.relative_offsets.append(offset - self.base_offset)
            self.timestamps.append(timestamp)

    def extend(self, timestamps: bytes, relative_offsets: bytes) -> None:
        """Appends entries from arrays in the machine's byte order."""
        self.relative_offsets.frombytes(relative_offsets)
        self.timestamps.frombytes(timestamps)

    def column(self, number: int) -> Sequence[int]:
        return self.relative_offsets if number else self.timestamps

    def lookup(self, timestamp: int) -> int:
        """Returns the offset at which to start searching for `timestamp`. All records before that offset have
        timestamps below `timestamp`.

        The result is one index entry earlier than necessary, so that it is safe even if one entry is damaged. Without a
        suitable entry, the result is the segment's base offset.
        """
        slot = bisect_right(self.timestamps, timestamp)
        return self.base_offset + self.relative_offsets[slot - 2] if slot > 1 else self.base_offset

    def truncated_to(self, offset: int) -> TimeIndex:
        """Returns an index of the entries whose offset is below `offset`."""
        return self.part(0, bisect_left(self.relative_offsets, offset - self.base_offset))

    def part(self, start: int, stop: int, step: int = 1) -> TimeIndex:
        index = TimeIndex(self.base_offset)
        index.timestamps = self.timestamps[start:stop:step]
        index.relative_offsets = self.relative_offsets[start:stop:step]
        return index

    @property
    def last_entry(self) -> tuple[int, int]:
        """The index's last entry, as (timestamp, offset). For an empty index, this is (-1, base offset)."""
        if not self.timestamps:
            return NO_TIMESTAMP, self.base_offset
        return self.timestamps[-1], self.base_offset + self.relative_offsets[-1]

    def __len__(self) -> int:
        return len(self.timestamps)
