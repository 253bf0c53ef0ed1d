"""Checksums of a file's expected content, used to verify the bytes that are really on the disk."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from protocol.records.crc import crc32c
from protocol.wire import Buffer
from storage.damage.uncached_file import read_uncached
from storage.damage.unreadable import read_range
from storage.failures import UNREADABLE
from storage.files import File


class RangeChecksum(NamedTuple):
    position: int
    size: int
    crc: int


def checksum_range(position: int, data: Buffer) -> RangeChecksum:
    return RangeChecksum(position, len(data), crc32c(data))


def is_on_disk(file: File, ranges: Iterable[RangeChecksum]) -> bool:
    """Whether the bytes on the disk match these checksums. The reads bypass the page cache.

    The file must already be synced. `file` cannot be used for other reads afterwards.
    """
    reader = read_uncached(file)
    try:
        return all(checksum_range(each.position, reader.pread(each.size, each.position)) == each for each in ranges)
    except OSError as error:
        if error.errno not in UNREADABLE:
            raise
        return False


def cut_ranges(file: File, ranges: Iterable[RangeChecksum], end: int) -> tuple[RangeChecksum, ...]:
    """Returns the checksums that cover the file up to position `end`.

    A byte range that crosses `end` is shortened, and its checksum is computed again.
    """
    return tuple(
        each
        if each.position + each.size <= end
        else checksum_range(each.position, read_range(file, end - each.position, each.position))
        for each in ranges
        if each.position < end
    )
