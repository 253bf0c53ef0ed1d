"""The file of the time series: a journal of frames and catalogs, in which the last version of each counts.

Each entry has a length, a checksum and MessagePack. The file is disposable, so it is never synced, and reading ends at
the first damaged entry. All methods block.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator
from contextlib import closing, suppress
from struct import Struct
from typing import Final, TypeAlias

import msgspec

from broker.series.frames import Frame
from broker.series.history import Catalog, SeriesHistory
from protocol.extensions.serialization import to_msgpack
from storage.files import File, Files

Entry: TypeAlias = Frame | Catalog

VERSION: Final = 1
ENTRY_BYTES_MAX: Final = 16 << 20
SMALL_BYTES: Final = 1 << 20
GROWTH_MAX: Final = 1.5
"""The file is rewritten once it is so much larger than its current entries, unless it is small."""
_PREFIX: Final = Struct("<II")


class SeriesFile:
    def __init__(self, files: Files, path: str, owner: str, interval_ms: int) -> None:
        """`owner` names the cluster and the node, because a copy of another node's series would count twice."""
        self.path = path
        self._files = files
        self._interval_ms = interval_ms
        self._header = f"barnabas series {VERSION} {owner} {interval_ms}\n".encode()
        self._size: int | None = None
        """None unless the file is intact, and has all earlier changes."""
        self._compact_size = 0

    def read(self) -> tuple[SeriesHistory, str | None]:
        """Returns all that is readable, and the reason if that is not everything."""
        history = SeriesHistory(self._interval_ms)
        try:
            with closing(self._files.open(self.path)) as file:
                for entry in self._read_entries(file):
                    if isinstance(entry, Catalog):
                        history.catalog = entry
                    else:
                        history.put(entry)
                self._size = file.size()
        except FileNotFoundError:
            pass
        except (OSError, ValueError, msgspec.DecodeError) as error:
            return history, str(error)
        self._compact_size = sum(len(to_msgpack(each)) for each in (history.catalog, *history))
        return history, None

    def _read_entries(self, file: File) -> Iterator[Entry]:
        position = len(self._header)
        if file.pread(position, 0) != self._header:
            raise ValueError("it is damaged, or from another node or release")
        decoder = msgspec.msgpack.Decoder(Entry)
        while prefix := file.pread(_PREFIX.size, position):
            size, checksum = _PREFIX.unpack(prefix.ljust(_PREFIX.size, b"\0"))
            data = file.pread(size, position + _PREFIX.size) if size <= ENTRY_BYTES_MAX else b""
            if not data or zlib.crc32(data) != checksum:
                raise ValueError(f"it is damaged from byte {position} on")
            yield decoder.decode(data)
            position += _PREFIX.size + size

    def write(self, changed: Iterable[Entry], everything: Iterable[Entry]) -> None:
        """Raises OSError. The next call then rewrites the file."""
        size, self._size = self._size, None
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


def _write_entries(file: File, entries: Iterable[Entry], position: int) -> int:
    for data in map(to_msgpack, entries):
        position += file.pwritev([_PREFIX.pack(len(data), zlib.crc32(data)), data], position)
    return position
