"""Reads files that have unreadable sectors, for the code that looks for damage.

The bytes of an unreadable block are replaced with a filler that no checksum or decoder accepts. So a bad sector is
handled like any other damage: the affected batches are marked as a hole in the log, and an affected index is rebuilt.
The filler is not zeros, because a record may really contain zeros, and a torn write leaves zeros too.

Many unreadable blocks at once point to a failing disk or cable. In that case the disk's error is raised, and the log
directory goes offline with its files unchanged. Never use this module for bytes that are sent to a client.
"""

from __future__ import annotations

from typing import Final

from storage.failures import UNREADABLE
from storage.files import BLOCK_BYTES, PositionalReader, ReadableFiles

UNREADABLE_BLOCKS_MAX: Final = 64
"""The maximum number of unreadable blocks that one read tolerates. If there are more, the read raises the disk's error.
A read usually covers a megabyte.
"""
_FILLER: Final = b"\xba\xd5\xec\xf0" * (BLOCK_BYTES // 4)
"""The bytes that stand in for an unreadable block.

Each byte has its top bit set. So a length or offset that is decoded from these bytes is negative, and therefore
invalid.
"""


class TolerantReader:
    """A reader for the first `size` bytes of a file. It returns filler bytes in place of unreadable blocks.

    It remembers these blocks and does not try them again, because each attempt can take seconds.
    """

    def __init__(self, file: PositionalReader, size: int) -> None:
        self._file = file
        self._size = size
        self._bad_blocks: set[int] = set()

    def is_unreadable(self, position: int, end: int) -> bool:
        """Whether an earlier read has failed within this range."""
        return any(position < block + BLOCK_BYTES and block < end for block in self._bad_blocks)

    def pread(self, size: int, position: int) -> bytes:
        if not (self._bad_blocks and self.is_unreadable(position, position + size)):
            try:
                return self._file.pread(size, position)
            except OSError as error:
                if error.errno not in UNREADABLE:
                    raise
        return self._read_blocks(position, min(position + size, self._size))

    def _read_blocks(self, position: int, end: int) -> bytes:
        skipped = position % BLOCK_BYTES
        parts = []
        failures = 0
        for block in range(position - skipped, end, BLOCK_BYTES):
            try:
                parts.append(_FILLER if block in self._bad_blocks else self._file.pread(BLOCK_BYTES, block))
            except OSError as error:
                failures += 1
                if error.errno not in UNREADABLE or failures > UNREADABLE_BLOCKS_MAX:
                    raise
                self._bad_blocks.add(block)
                parts.append(_FILLER)
        return b"".join(parts)[skipped : skipped + end - position]


def read_range(file: PositionalReader, size: int, position: int) -> bytes:
    """Reads a byte range, which must lie within the file. Unreadable blocks are replaced with invalid filler bytes."""
    try:
        return file.pread(size, position)
    except OSError as error:
        if error.errno not in UNREADABLE:
            raise
    return TolerantReader(file, position + size).pread(size, position)


def read_whole_file(files: ReadableFiles, path: str) -> bytes:
    """Reads an index, a checkpoint or a snapshot.

    Most of these files have no checksum, so a decoder might not notice a single block of filler bytes. Therefore, if
    any block is unreadable, the file's whole content is replaced with invalid filler bytes in the result.
    """
    try:
        return files.read_bytes(path)
    except OSError as error:
        if error.errno not in UNREADABLE:
            raise
    size = files.file_size(path)
    reader = TolerantReader(files.open(path), size)
    data = reader.pread(size, 0)
    return _FILLER[:1] * size if reader.is_unreadable(0, size) else data


def require_readable_folder(files: ReadableFiles, directory: str) -> None:
    """Raises OSError if none of the folder's files can be read, which points to a failed disk rather than a bad
    sector.
    """
    errors = []
    for name in files.list_dir(directory):
        try:
            if files.open(f"{directory}/{name}").pread(1, 0):
                return
        except OSError as error:
            if error.errno in UNREADABLE:
                errors.append(error)
    if len(errors) > 1:
        raise errors[0]
