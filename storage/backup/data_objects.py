"""Encodes and checks a backup's data objects: the files in the object store that hold the record batches of many
partitions. A *range* is a run of consecutive batches of one partition. An object has these parts, in order:

    header     see encoding.py
    ranges     the batches themselves
    table      size: uint32 and CRC-32C: uint32 for each range
    count      uint32, the number of ranges
    CRC-32C    uint32, of the header, the table and the count

Each byte is checksummed only once. With the table, an object can be checked without the backup points that refer to it.
A restore does not need the table, because the backup points also store each range's position and checksum.
"""

from __future__ import annotations

import struct
from collections.abc import Iterable, Iterator
from typing import Final

from protocol.records.crc import crc32c
from protocol.wire import Buffer
from storage.backup.encoding import CHECKSUM, HEADER, BackupFormatError, encode_header
from storage.backup.points import Range

RANGE_BYTES_MAX: Final = 8 << 20
"""The target size of one partition's range of batches in a data object.

A range can be somewhat larger, because it is split only at a batch that the segment's offset index lists. The excess is
about one batch, or the distance between two index entries.
"""
OBJECT_BYTES_MAX: Final = 64 << 20
"""The target size of a data object (a file of record batches in the backup).

An object may exceed this size when its last range of batches is added.
"""

_DATA: Final = b"D"
_ENTRY: Final = struct.Struct(">II")
_COUNT: Final = struct.Struct(">I")
ENTRY_BYTES: Final = _ENTRY.size
EMPTY_OBJECT_BYTES: Final = HEADER.size + _COUNT.size + CHECKSUM.size


class DataObjectEncoder:
    """Encodes one data object of a backup as a stream of bytes.

    After encoding, `entries` has the position, size and checksum of each range of batches in the object.
    """

    def __init__(self) -> None:
        self.entries: list[tuple[int, int, int]] = []
        self.size = 0

    def encode(self, ranges: Iterable[Iterable[Buffer]]) -> Iterator[Buffer]:
        """Yields the bytes of the data object. Each item of `ranges` is one partition's batches, as chunks of bytes."""
        header = encode_header(_DATA)
        self.entries, position = [], len(header)
        yield header
        for chunks in ranges:
            size = crc = 0
            for chunk in chunks:
                size += len(chunk)
                crc = crc32c(chunk, crc)
                yield chunk
            self.entries.append((position, size, crc))
            position += size
        table = b"".join(_ENTRY.pack(size, crc) for _, size, crc in self.entries) + _COUNT.pack(len(self.entries))
        self.size = position + len(table) + CHECKSUM.size
        yield table + CHECKSUM.pack(crc32c(header + table))


def check_range(expected: Range, data: Buffer) -> None:
    """Checks a downloaded range of batches against the size and checksum in `expected`.

    Raises BackupFormatError if either differs.
    """
    if len(data) != expected.size or crc32c(data) != expected.crc:
        offsets = f"offsets {expected.start_offset} to {expected.end_offset - 1}"
        raise BackupFormatError(f"{expected.key} is damaged at byte {expected.position}: wrong checksum of {offsets}")
