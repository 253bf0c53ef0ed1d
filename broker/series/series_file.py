"""The append-only file that stores a broker's time series.

The file has two kinds of entries. `PeriodValues` has the values of all series for one period: a minute or a quarter of
an hour. `Catalog` has the topic and group names, and the broker's start times. An entry is updated by appending a new
version of it.

Each entry consists of a length, a checksum, and data in MessagePack format. The file is disposable, so it is never
synced, and reading ends at the first damaged entry. All methods block.
"""

from __future__ import annotations

import zlib
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing, suppress
from struct import Struct
from typing import Final, TypeAlias

import msgspec

from broker.series.history import Catalog, SeriesHistory
from broker.series.period_values import PeriodValues
from protocol.extensions.serialization import to_msgpack
from storage.files import File, Files

Entry: TypeAlias = PeriodValues | Catalog

VERSION: Final = 2
ENTRY_BYTES_MAX: Final = 16 << 20
ENTRIES_AT_ONCE: Final = 16
SMALL_BYTES: Final = 1 << 20
GROWTH_MAX: Final = 1.5
"""The factor by which the append-only series file may outgrow its compacted size. At that limit, the file is rewritten
without its outdated entries. A small file is not rewritten."""
_PREFIX: Final = Struct("<II")


class SeriesFile:
    def __init__(self, files: Files, path: str, owner: str, interval_ms: int) -> None:
        """Prepares access to the series file at `path`.

        `owner` identifies the cluster and the node, and is stored in the file's header. A file with a different owner
        is rejected. Otherwise a file copied from another node would make that node's values count twice.
        """
        self.path = path
        self._files = files
        self._header = f"barnabas series {VERSION} {owner} {interval_ms}\n".encode()
        self._size: int | None = None
        """The file's size in bytes. None if the next `write` must rewrite the whole file, for example because the file
        is damaged or an earlier write has failed.
        """
        self._compact_size = 0

    def read_batches(self) -> Iterator[list[bytes]]:
        """Yields the file's encoded entries, several at a time. If the file is damaged, it yields the readable entries
        and then raises OSError or ValueError.
        """
        with suppress(FileNotFoundError), closing(self._files.open(self.path)) as file:
            position = len(self._header)
            if file.pread(position, 0) != self._header:
                raise ValueError("it is damaged, or from another node or release")
            batch = []
            while data := _read_entry(file, position):
                batch.append(data)
                position += _PREFIX.size + len(data)
                if len(batch) == ENTRIES_AT_ONCE:
                    yield batch
                    batch = []
            yield batch
            if position != file.size():
                raise ValueError(f"it is damaged from byte {position} on")
            self._size = position

    def write(self, changed: Iterable[Entry], everything: Collection[Entry]) -> None:
        """Appends the changed entries, or rewrites the file with `everything` if it is too large or not intact.

        Raises OSError if writing fails. After such a failure, the next call rewrites the whole file.
        """
        size, self._size = self._size, None
        self._compact_size = self._compact_size or sum(len(to_msgpack(each)) for each in everything)
        if size is not None and size < max(SMALL_BYTES, GROWTH_MAX * self._compact_size):
            with suppress(FileNotFoundError), closing(self._files.open(self.path)) as file:
                if file.size() == size:
                    self._size = _write_entries(file, changed, size)
                    return
        self._size = self._compact_size = self._rewrite(everything)

    def _rewrite(self, entries: Iterable[Entry]) -> int:
        temporary = f"{self.path}.tmp"
        try:
            with closing(self._files.open(temporary, create=True)) as file:
                file.truncate(0)
                size = _write_entries(file, entries, file.pwritev([self._header], 0))
            self._files.rename(temporary, self.path)
        except OSError:
            with suppress(OSError):
                self._files.remove(temporary)
            raise
        return size


def restore_entries(history: SeriesHistory, batch: Iterable[bytes]) -> None:
    """Decodes entries of the series file, and adds them to the history. Raises msgspec.DecodeError."""
    for entry in map(msgspec.msgpack.Decoder(Entry).decode, batch):
        if isinstance(entry, Catalog):
            history.catalog = entry
        else:
            history.put(entry)


def _read_entry(file: File, position: int) -> bytes:
    """Returns the encoded entry at `position`, or empty bytes at the end of the file or if the entry is damaged."""
    size, checksum = _PREFIX.unpack(file.pread(_PREFIX.size, position).ljust(_PREFIX.size, b"\0"))
    data = file.pread(size, position + _PREFIX.size) if size <= ENTRY_BYTES_MAX else b""
    return data if zlib.crc32(data) == checksum else b""


def _write_entries(file: File, entries: Iterable[Entry], position: int) -> int:
    for data in map(to_msgpack, entries):
        position += file.pwritev([_PREFIX.pack(len(data), zlib.crc32(data)), data], position)
    return position
