"""The file lock that prevents two nodes from using the same log directory."""

from __future__ import annotations

import errno
import fcntl
import os
import sys
from struct import Struct
from typing import ClassVar, Final

from storage.ownership import open_file

# struct flock: start, length, process, type, whence on macOS; type, whence, start, length, process on Linux.
_FLOCK: Final = Struct("qqihh") if sys.platform == "darwin" else Struct("hhqqi0q")
_PROCESS_AT, _TYPE_AT = (2, 3) if sys.platform == "darwin" else (4, 0)

type _Identity = tuple[int, int] | None
"""A file's device and inode, or None if the file does not exist.

Paths cannot identify a file, because links give a file several paths, and most Macs ignore letter case.
"""


def _identity(file: str | int) -> _Identity:
    try:
        found = os.stat(file)
    except FileNotFoundError:
        return None
    return found.st_dev, found.st_ino


class DiskLock:
    """A POSIX record lock on a file. Java's FileChannel.lock takes the same kind of lock, so Kafka and Barnabas exclude
    each other.

    A POSIX lock does not stop the same process from locking the file a second time. And closing any descriptor of the
    file releases the process's lock. So this class keeps a list of the files that the process has locked. A second
    attempt to lock one of them fails before the file is opened.
    """

    _held: ClassVar[set[_Identity]] = set()
    __slots__ = ("_fd", "_identity")

    def __init__(self, path: str) -> None:
        if _identity(path) in self._held:
            raise BlockingIOError(errno.EAGAIN, "the lock is held by this process", path)
        self._fd = open_file(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC)
        try:
            fcntl.lockf(self._fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as e:
            os.close(self._fd)
            if e.errno in (errno.EACCES, errno.EAGAIN):
                raise BlockingIOError(e.errno, "another process, perhaps a node, holds the lock", path) from None
            raise
        self._identity = _identity(self._fd)
        self._held.add(self._identity)

    @classmethod
    def holder_of(cls, path: str) -> int | None:
        """Returns the id of the process that holds the lock, or None if the lock is free.

        Returns 0 if the lock's holder is not visible, for example because it runs in another container.

        The query does not take the lock, so it never gets in the way of a process that wants the lock.
        """
        if _identity(path) in cls._held:
            return os.getpid()
        try:
            fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
        except FileNotFoundError:
            return None
        try:
            # The other fields are 0, which means the whole file.
            question = [fcntl.F_WRLCK if at == _TYPE_AT else 0 for at in range(5)]
            answer = _FLOCK.unpack(fcntl.fcntl(fd, fcntl.F_GETLK, _FLOCK.pack(*question)))
        finally:
            os.close(fd)
        return None if answer[_TYPE_AT] == fcntl.F_UNLCK else max(answer[_PROCESS_AT], 0)

    def release(self) -> None:
        fd, self._fd = self._fd, -1
        if fd >= 0:
            self._held.discard(self._identity)
            os.close(fd)
