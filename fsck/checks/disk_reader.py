"""Read-only file access for the checks of `barnabas fsck`. Special files, such as named pipes, are rejected so that a
check cannot hang. `read_bytes` also rejects huge files, which could exhaust the memory.

A check works on any `ReadableFiles`, including an in-memory disk. `DiskReader` opens the host's files read-only, so
other users' directories and read-only mounts can be checked.
"""

from __future__ import annotations

import errno
import os
import stat
from typing import Final

from storage.files import DiskFile, File

SMALL_FILE_BYTES_MAX: Final = 256 << 20
"""The size limit for files that are read whole: indexes, snapshots and checkpoints. A node never writes such files
above this size.
"""


class DiskReader:
    """Read-only access to the host's file system."""

    def open(self, path: str) -> File:
        # Without O_NONBLOCK, opening a named pipe would block until a writer opens it.
        file = DiskFile(path, os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK))
        mode = os.fstat(file.fileno()).st_mode
        if not stat.S_ISREG(mode):
            number = errno.EISDIR if stat.S_ISDIR(mode) else errno.EINVAL
            raise OSError(number, "it is not a regular file", path)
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
