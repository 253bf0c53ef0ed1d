"""Computes digests of a log's batches. Replicas use the digests to compare their logs.

The log's offsets are divided into ranges, regardless of segment boundaries, and each range has one digest. A batch
belongs to the range that contains its last offset. Each batch is hashed from its last offset and its checksum, and a
range's digest is the sum of these hashes. Leader epochs are left out, since no checksum covers them.

Two replicas may choose ranges of different widths, and can still compare their digests. Each width is a power of two,
and ranges begin at multiples of their width. So a wide range consists of whole narrow ranges. Adding up the digests of
those narrow ranges gives the digest of the wide one.

`protocol/native/verify.c` computes the same sums.
"""

from __future__ import annotations

from array import array
from itertools import accumulate
from struct import pack, unpack
from typing import Final

import msgspec

from protocol.records.batch import RecordBatch

RANGES_PER_LOG: Final = 64
RANGE_BYTES_MIN: Final = 128 << 10
"""The minimum number of log bytes that one digest covers.

Replicas send their digests to each other, and a digest has 8 bytes. With this minimum, that traffic is far below 0.1 %
of the log's size.
"""
RANGE_BYTES_MAX: Final = 64 << 20
"""Limits how many log bytes one digest covers. The limit is approximate: `choose_shift` rounds the number of offsets
per digest up to a power of two, which can double the bytes.

Digests are not always enough to compare an offset range on two replicas. For example, one replica may have no digest
for the range yet. Both replicas must then read the range's batches again, and smaller ranges mean less reading.
"""
WHOLE_LOG_SHIFT: Final = 63
_MASK: Final = 2**64 - 1


def hash_batch(last_offset: int, crc: int) -> int:
    """Returns a 64-bit hash of a batch's last offset and checksum.

    Different checksums at one offset always give different hashes.
    """
    value = (last_offset * 0x9E3779B97F4A7C15 & _MASK) ^ crc
    value = (value ^ value >> 32) * 0xD6E8FEB86659FD93 & _MASK
    return value ^ value >> 32


def choose_shift(offsets: int, size: int) -> int:
    """Returns log2 of the number of offsets per digest range, for a log with `offsets` offsets and `size` bytes."""
    range_bytes = min(max(size // RANGES_PER_LOG, RANGE_BYTES_MIN), RANGE_BYTES_MAX)
    return WHOLE_LOG_SHIFT if size <= range_bytes else (offsets * range_bytes // size).bit_length()


def count_ranges(start_offset: int, end_offset: int, shift: int) -> int:
    return (end_offset - 1 >> shift) - (start_offset >> shift) + 1 if start_offset < end_offset else 0


class LogDigests(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The digests of one log, with one digest for each range of `2 ** shift` offsets. The first and the last range may
    be shorter."""

    start_offset: int
    end_offset: int
    shift: int
    sums: bytes
    """The digests, as eight bytes for each range of offsets."""
    unknown: tuple[int, ...] = ()
    """The indexes of the offset ranges that have no valid digest, because their batches were damaged or not read."""

    def __post_init__(self) -> None:
        is_valid = 0 <= self.shift <= WHOLE_LOG_SHIFT and 0 <= self.start_offset <= self.end_offset
        if not is_valid or len(self.sums) != 8 * count_ranges(self.start_offset, self.end_offset, self.shift):
            raise ValueError("the digests do not fit their offsets")

    def number_of(self, offset: int) -> int:
        return (offset >> self.shift) - (self.start_offset >> self.shift)

    @property
    def boundaries(self) -> list[int]:
        """The offsets that separate the digest ranges: each range's first offset, and finally the last range's end
        offset.
        """
        aligned = (self.start_offset >> self.shift) + 1 << self.shift
        return sorted({self.start_offset, *range(aligned, self.end_offset, 1 << self.shift), self.end_offset})


class DigestLookup:
    """Computes the combined digest of the offsets between any two range boundaries of a `LogDigests`."""

    def __init__(self, digests: LogDigests) -> None:
        self.numbers = {offset: number for number, offset in enumerate(digests.boundaries)}
        """Maps each range's first offset to the range's index."""
        self._totals = [0, *accumulate(unpack(f"<{len(digests.sums) // 8}Q", digests.sums))]
        self._unknown = frozenset(digests.unknown)

    def find_sum(self, start_offset: int, end_offset: int) -> int | None:
        """Returns the combined digest of the offsets from `start_offset` to `end_offset`.

        Each digest covers a whole range of offsets, so both arguments must be range boundaries
        (`LogDigests.boundaries`). Returns None if any batches in between were damaged or not read.
        """
        first, end = self.numbers[start_offset], self.numbers[end_offset]
        return self._totals[end] - self._totals[first] & _MASK if self._unknown.isdisjoint(range(first, end)) else None


class DigestBuilder:
    """Computes a log's digests from its batches, with one digest and one byte count for each range of offsets.

    Batches that end outside [start_offset, end_offset) are ignored.
    """

    def __init__(self, start_offset: int, end_offset: int, shift: int) -> None:
        self.start_offset = start_offset
        self.end_offset = max(start_offset, end_offset)
        self.shift = shift
        self.table = array("Q", bytes(16 * count_ranges(start_offset, end_offset, shift)))
        """Two numbers for each range of offsets: its digest and its size in bytes."""
        self._unknown: set[int] = set()

    def _number_of(self, offset: int) -> int:
        return (offset >> self.shift) - (self.start_offset >> self.shift)

    def add(self, batch: RecordBatch) -> None:
        if self.start_offset <= (offset := batch.last_offset) < self.end_offset:
            slot = 2 * self._number_of(offset)
            self.table[slot] = self.table[slot] + hash_batch(offset, batch.crc) & _MASK
            self.table[slot + 1] += batch.size

    def begin_part(self, start_offset: int, end_offset: int) -> DigestBuilder:
        """Returns a new, empty builder for a subrange of this builder's offsets.

        The caller adds the subrange's batches to the new builder, and then merges that builder into this one with
        `add_part`. If reading the batches fails halfway, the caller discards the new builder, and this one is
        unaffected.
        """
        return DigestBuilder(max(start_offset, self.start_offset), min(end_offset, self.end_offset), self.shift)

    def add_part(self, part: DigestBuilder) -> None:
        for slot, value in enumerate(part.table, 2 * self._number_of(part.start_offset)):
            self.table[slot] = self.table[slot] + value & _MASK

    def mark_unknown(self, start_offset: int, end_offset: int) -> None:
        start_offset, end_offset = max(start_offset, self.start_offset), min(end_offset, self.end_offset)
        if start_offset < end_offset:
            self._unknown.update(range(self._number_of(start_offset), self._number_of(end_offset - 1) + 1))

    @property
    def sizes(self) -> array[int]:
        return self.table[1::2]

    def build(self) -> LogDigests:
        sums = pack(f"<{len(self.table) // 2}Q", *self.table[::2])
        return LogDigests(self.start_offset, self.end_offset, self.shift, sums, tuple(sorted(self._unknown)))
