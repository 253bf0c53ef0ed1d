"""Reads a file from the disk itself. A check for damage needs this: an ordinary read could return the copy in the page
cache, and could also push useful data out of that cache.
"""

from __future__ import annotations

import errno
import fcntl
import mmap
import os

from storage.files import BLOCK_BYTES, File, Files, PositionalReader


def open_uncached(files: Files, path: str) -> PositionalReader:
    return read_uncached(files.open(path))


def read_uncached(file: File) -> PositionalReader:
    """Returns a reader of the file that bypasses the page cache. Nothing else may use `file` afterwards."""
    file.bypass_cache()
    return file if file.fileno() < 0 else _AlignedReader(file)  # A simulated disk needs no alignment.


class _AlignedReader:
    """Reads whole blocks into aligned memory, as O_DIRECT requires."""

    def __init__(self, file: File) -> None:
        self._file = file
        self._buffer = memoryview(b"")

    def pread(self, size: int, offset: int) -> bytes:
        skipped = offset % BLOCK_BYTES
        length = -(-(skipped + size) // BLOCK_BYTES) * BLOCK_BYTES
        if len(self._buffer) < length:
            self._buffer = memoryview(mmap.mmap(-1, length + BLOCK_BYTES))
            # Btrfs falls back to the page cache if the buffer's pages are not mapped yet.
            self._buffer[::BLOCK_BYTES] = bytes(len(self._buffer) // BLOCK_BYTES)
        count = self._read(self._buffer[:length], offset - skipped)
        return bytes(self._buffer[skipped : min(count, skipped + size)])

    def _read(self, buffer: memoryview, offset: int) -> int:
        try:
            return os.preadv(self._file.fileno(), (buffer,), offset)
        except OSError as error:
            if error.errno == errno.EINVAL:  # The file system needs larger blocks.
                fcntl.fcntl(self._file.fileno(), fcntl.F_SETFL, 0)
                return self._file.pread_into(buffer, offset)
            raise
