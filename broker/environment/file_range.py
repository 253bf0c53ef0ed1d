"""A byte range of a log file, to be read and sent to a client one chunk at a time.

A `FileRange` stands in for the bytes of a response's `records` field. The range's length is known, but its bytes are
read only as the socket accepts them. So a client that requests 50 MB and does not read costs one chunk of memory.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from protocol.native import native as _native
from protocol.wire import Buffer

SendCached = Callable[[int, Buffer, int, int, int, Buffer], int]
send_cached: Final[SendCached | None] = getattr(_native, "send_cached", None)


class ReadableFile(Protocol):
    def pread(self, size: int, offset: int) -> bytes: ...

    def pread_nowait(self, size: int, offset: int) -> Buffer | None: ...

    def fileno(self) -> int: ...


class FileRange:
    __slots__ = ("disk", "file", "position", "size")

    def __init__(self, file: ReadableFile, position: int, size: int, disk: str = "") -> None:
        """Creates a range of `size` bytes at `position` in the file.

        `disk` names the file's log directory. Data that is not in the page cache is read on the I/O threads that serve
        that directory.
        """
        self.file = file
        self.position = position
        self.size = size
        self.disk = disk

    def __len__(self) -> int:
        return self.size

    def send_cached(self, socket: int, head: Buffer, offset: int, size: int, tail: Buffer) -> int:
        """Sends the bytes of `head`, then `size` bytes at `offset` of this range with sendfile, and then the bytes of
        `tail`. Returns the number of bytes sent.

        The socket must be non-blocking. Sending stops early when the socket is full, or at the first byte that is not
        in the page cache.

        If sendfile is unavailable or the peer has disconnected, this method returns 0 and raises no error. The next
        write on the socket reports the disconnect.
        """
        file = self.file.fileno()
        if send_cached is None or file < 0:
            return 0
        return send_cached(socket, head, file, self.position + offset, size, tail)

    def read_nowait(self, offset: int, size: int) -> Buffer | None:
        """Returns `size` bytes at `offset` of the range, or None if the read would block on the disk."""
        return self.file.pread_nowait(size, self.position + offset)

    def read(self, offset: int, size: int) -> Buffer:
        """Returns `size` bytes at `offset` of the range, blocking on the disk. Must not be called on the event loop."""
        return self.file.pread(size, self.position + offset)
