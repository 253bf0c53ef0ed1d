"""The files of a log directory as a check reads them: nothing can be written, and no file is too large or too odd.

A check works on any `ReadableFiles`, a disk in memory among them. `DiskReader` is the file system of the host. It opens
files for reading only, so that directories of other users and of read-only mounts can be checked.
"""

from __future__ import annotations

import errno
import os
import stat
from typing import Final

from storage.files import DiskFile, File

SMALL_FILE_BYTES_MAX: Final = 256 << 20
"""Indexes, snapshots and checkpoints are read whole. No node writes any that are as large as this."""


class DiskReader:
    """The file system of the host, for reading."""

    def open(self, path: str) -> File:
        # Without O_NONBLOCK, opening a named pipe would wait for whoever writes to it.
        file = DiskFile(path, os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK))
        mode = os.fstat(file.fileno()).st_mode
        if not stat.S_ISREG(mode):
            number = errno.EISDIR if stat.S_ISDIR(mode) else errno.EINVAL
            raise OSError(number, "it is no regular file", path)
        return file

    def exists(self, path: str) -> bool:
        return os.path.lexists(path)

    def is_dir(self, path: str) -> bool:
        return os.path.isdir(path)

    def list_dir(self, path: str) -> list[str]:
        return sorted(os.listdir(path))

    def read_bytes(self, path: str) -> bytes:
        file = self.open(path)
        size = file.size()
        if size > SMALL_FILE_BYTES_MAX:
            raise OSError(errno.EFBIG, f"{size} bytes are too many for such a file", path)
        return file.pread(size, 0)

    def file_size(self, path: str) -> int:
        return os.stat(path).st_size
