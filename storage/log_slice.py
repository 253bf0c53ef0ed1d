"""A byte range of a segment file. Reading a log returns such a slice instead of the bytes themselves.

The slice holds the open file, so it stays readable after the segment is deleted. If the segment is truncated, a read
returns fewer bytes. On the event loop, use `read_nowait`. If that returns None, the range is not in the page cache, and
`read` must run on an executor. Kafka's counterpart: FileRecords.slice in a FetchDataInfo.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import copy
from typing import TYPE_CHECKING

from protocol.errors import StorageError
from protocol.wire import Buffer
from storage.batch_search import end_of_first_record
from storage.failures import UNREADABLE, TransientStorageError, storage_error
from storage.files import File

if TYPE_CHECKING:
    from storage.segment import Segment


class LogSlice:
    __slots__ = (
        "directory",
        "file",
        "first_batch_size",
        "first_offset",
        "number",
        "position",
        "segments",
        "size",
        "suspect",
    )

    def __init__(
        self,
        file: File | None,
        position: int,
        size: int,
        *,
        first_offset: int,
        segments: Sequence[Segment],
        number: int,
        directory: str,
        first_batch_size: int = 0,
        suspect: Callable[[int], None] | None = None,
    ) -> None:
        """Creates a slice of the segment `segments[number]`. `segments` are the log's segments at the time of the read.

        `first_offset` is the base offset of the slice's first batch. For an empty slice, `first_offset` is normally the
        offset at which the read began. But if the log has no batch at or after that offset, `first_offset` is the end
        of the range that was read. For example, it is 20 after such a read of the offsets 10 to 19.

        If the slice finds signs of damage, it calls `suspect` with an offset in the affected segment.
        """
        self.file = file
        self.position = position
        self.size = size
        self.first_offset = first_offset
        self.first_batch_size = first_batch_size
        self.segments = segments
        self.number = number
        self.directory = directory
        self.suspect = suspect

    def prefix(self, size: int) -> LogSlice:
        shorter = copy(self)
        shorter.size = min(size, self.size)
        return shorter

    def read_nowait(self) -> Buffer | None:
        """Returns the bytes, or None if reading them would have to wait for the disk."""
        if self.file is None or not self.size:
            return b""
        try:
            return self.file.pread_nowait(self.size, self.position)
        except OSError as e:
            raise self._on_read_error(e) from e

    def read(self) -> Buffer:
        if self.file is None or not self.size:
            return b""
        try:
            return self.file.pread(self.size, self.position)
        except OSError as e:
            raise self._on_read_error(e) from e

    def size_with_first_record(self, offset: int, *, wait: bool) -> int | None:
        """Returns how many bytes of the slice a reader needs in order to get at least one record at or after `offset`.

        The size ends at a batch boundary. Returns None if no whole batch in the slice is sure to contain such a record.
        If `wait` is False, raises BlockingIOError instead of waiting for the disk.
        """
        if self.file is None:
            return None
        try:
            end = end_of_first_record(self.file, self.position, self.position + self.size, offset, wait)
        except BlockingIOError:
            raise
        except OSError as e:
            raise self._on_read_error(e) from e
        return None if end is None else end - self.position

    def _on_read_error(self, error: OSError) -> StorageError:
        """Converts a read error into a StorageError.

        If the cause may be a bad sector, the method asks for the segment to be verified, and returns a transient error.
        The verification then decides whether the whole disk has failed.
        """
        if error.errno not in UNREADABLE or self.suspect is None:
            return storage_error(self.directory, error, "reading a segment")
        segment = self.segments[self.number]
        self.suspect(segment.base_offset)
        return TransientStorageError(self.directory, f"reading {segment.path()}: {error}")

    def __len__(self) -> int:
        return self.size

    def __repr__(self) -> str:
        return f"LogSlice(position={self.position}, size={self.size}, first_offset={self.first_offset})"
