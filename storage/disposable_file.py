"""An append-only file of entries that a node can do without, such as the console's time series.

After a header, each entry consists of a length, a checksum, and data in MessagePack format. Appended entries are not
synced, and reading ends at the first damaged entry. So a power failure can cost the newest entries, but no others. All
methods block.
"""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing, suppress
from struct import Struct
from typing import Final

from protocol.extensions.serialization import to_msgpack
from storage.files import File, Files

ENTRY_BYTES_MAX: Final = 16 << 20
BATCH_BYTES: Final = 32 << 10
"""About how much is read or written with one system call. A thread waits for the interpreter lock after each."""
SMALL_BYTES: Final = 1 << 20
GROWTH_MAX: Final = 1.5
"""The factor by which the file may outgrow its compacted size. At that limit, the file is rewritten without its
outdated entries. A small file is not rewritten."""
_PREFIX: Final = Struct("<II")


class DisposableFile:
    def __init__(self, files: Files, path: str, header: str) -> None:
        """`header` names the format and the node. A file with another header, such as a copy from another node, is
        rejected.
        """
        self.path = path
        self._files = files
        self._header = f"{header}\n".encode()
        self._size: int | None = None
        """The file's size in bytes. None if the next `write` must rewrite the whole file, for example because the file
        is damaged or an earlier write has failed.
        """
        self._compact_size = 0

    def is_stored(self) -> bool:
        return self._files.exists(self.path)

    def read_batches(self) -> Iterator[list[bytes]]:
        """Yields the file's encoded entries, several at a time. If the file is damaged, it yields the readable entries
        and then raises OSError or ValueError.
        """
        with suppress(FileNotFoundError), closing(self._files.open(self.path)) as file:
            position = len(self._header)
            if file.pread(position, 0) != self._header:
                raise ValueError("it is damaged, or from another node or release")
            while batch := _read_batch(file, position):
                position += sum(_PREFIX.size + len(each) for each in batch)
                yield batch
            if position != file.size():
                raise ValueError(f"it is damaged from byte {position} on")
            self._size = position

    def write(self, changed: Iterable[object] | None, everything: Collection[object]) -> None:
        """Appends the changed entries. Rewrites the file with `everything` instead if `changed` is None, or if the file
        is too large or not intact.

        Raises OSError if writing fails. After such a failure, the next call rewrites the whole file.
        """
        size, self._size = self._size, None
        self._compact_size = self._compact_size or sum(len(to_msgpack(each)) for each in everything)
        if changed is not None and size is not None and size < max(SMALL_BYTES, GROWTH_MAX * self._compact_size):
            with suppress(FileNotFoundError), closing(self._files.open(self.path)) as file:
                if file.size() == size:
                    self._size = _write_entries(file, changed, size)
                    return
        self._size = self._compact_size = self._rewrite(everything)

    def _rewrite(self, entries: Iterable[object]) -> int:
        temporary = f"{self.path}.tmp"
        try:
            with closing(self._files.open(temporary, create=True)) as file:
                file.truncate(0)
                size = _write_entries(file, entries, file.pwritev([self._header], 0))
                # Otherwise the new name can reach the disk before the data, which would lose all entries.
                file.sync()
            self._files.rename(temporary, self.path)
        except OSError:
            with suppress(OSError):
                self._files.remove(temporary)
            raise
        return size


def _read_batch(file: File, position: int) -> list[bytes]:
    """Returns some encoded entries from `position` on, or none at the end of the file or at a damaged entry."""
    first_size, _ = _PREFIX.unpack(file.pread(_PREFIX.size, position).ljust(_PREFIX.size, b"\0"))
    chunk = file.pread(max(BATCH_BYTES, _PREFIX.size + min(first_size, ENTRY_BYTES_MAX)), position)
    batch, end = [], 0
    while (start := end + _PREFIX.size) <= len(chunk):
        size, checksum = _PREFIX.unpack_from(chunk, end)
        data, end = chunk[start : start + size], start + size
        if not data or end > len(chunk) or zlib.crc32(data) != checksum:
            break
        batch.append(data)
    return batch


def _write_entries(file: File, entries: Iterable[object], position: int) -> int:
    batch = bytearray()
    for data in map(to_msgpack, entries):
        if len(batch) >= BATCH_BYTES:
            position += file.pwritev([batch], position)
            batch = bytearray()
        batch += _PREFIX.pack(len(data), zlib.crc32(data)) + data
    return position + file.pwritev([batch], position) if batch else position
