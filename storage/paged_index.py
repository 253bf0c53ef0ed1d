"""A segment's offset index and time index, searched in their files so that memory does not grow with the segment.

    entry numbers   0 ................. tail start ......... written ......... len(index)
    in the file     [========================================)
    in memory                           [======================================)

Only the last entries, the tail, are in memory. The tail is enough for appends, and for searches near the end of the
log. Any other search finds one page of the file by binary search, and remembers that page for the next search.

As the active segment's tail grows, the thread that owns the log moves entries to the file (`spill`). Like an append,
this only writes to the page cache. A crash may lose these entries, but recovery rebuilds the indexes of every segment
with unsynced batches anyway.

The files have no checksum. A search skips a page that is unreadable or out of order. The result is still correct,
because the reader then just scans the batches from an earlier entry. The search also sets `is_damaged`, so that the log
asks for a repair.

Searches may run on any thread. A truncation makes a new index. Kafka's counterpart: AbstractIndex, which maps the file
into memory. This module avoids memory mapping, because a page fault would block the event loop.
"""

from __future__ import annotations

import weakref
from bisect import bisect_right
from contextlib import suppress
from typing import ClassVar, Final, NamedTuple, Protocol, Self

from storage.failures import UNREADABLE
from storage.files import File, Files
from storage.offset_index import CorruptIndexError, OffsetIndex
from storage.open_segments import OpenSegments
from storage.time_index import TimeIndex

TAIL_ENTRIES: Final = 128
"""How many of the latest index entries stay in memory. By default they cover at least the last 512 KiB of a segment."""
PAGE_ENTRIES: Final = 256
SPILL_ENTRIES: Final = 1024
"""How many index entries are written to the file at a time.

The number is chosen to fill whole pages in both the offset index and the time index. Writing part of a page would make
the kernel read the page first.
"""
_OVERLAP: Final = 2
"""When a page of the index file is read, this many entries of each neighboring page are read with it.

A lookup may need the last two entries that do not exceed the wanted offset or timestamp. Near the start of a page,
those entries may lie on the previous page.
"""


class IndexedSegment(Protocol):
    files: Files
    open_segments: OpenSegments
    base_offset: int
    size: int

    def path(self, suffix: str) -> str: ...

    def open_file(self, suffix: str) -> File: ...


class _Part[Entries: (OffsetIndex, TimeIndex)](NamedTuple):
    """Some consecutive index entries. `start` is the entry number of the first one, counted in the whole index."""

    start: int
    entries: Entries


class PagedIndex[Entries: (OffsetIndex, TimeIndex)]:
    __slots__ = ("_page", "_removed_file", "_segment_reference", "_tail_part", "_written", "is_damaged", "tail")

    SUFFIX: ClassVar[str]
    _OFFSET_COLUMN: ClassVar[int]

    def __init__(self, segment: IndexedSegment, entries: Entries) -> None:
        """Creates an index with all of its `entries` in memory. The index file is assumed to be out of date."""
        self._segment_reference = weakref.ref(segment)  # A cycle would keep the segment's files open.
        self.tail: Entries = entries
        """The latest entries, which are in memory. Appends to the log add their index entries here."""
        self._tail_part: _Part[Entries] = _Part(0, entries)
        self._written = 0
        self._page: _Part[Entries] | None = None
        self._removed_file: File | None = None
        self.is_damaged = False

    @property
    def _segment(self) -> IndexedSegment:
        segment = self._segment_reference()
        assert segment is not None, "the caller must hold the segment"
        return segment

    def __len__(self) -> int:
        start, entries = self._tail_part
        return start + len(entries)

    def _set_tail(self, start: int, entries: Entries) -> None:
        assert not start or start + _OVERLAP <= self._written <= start + len(entries), (start, self._written)
        self._tail_part = _Part(start, entries)
        self.tail = entries

    # reading

    def _decode(self, data: bytes) -> Entries:
        raise NotImplementedError

    def load_tail(self) -> Self:
        """Loads the last entries from the index file, replacing those in memory.

        Raises CorruptIndexError if they are invalid.
        """
        file, entry_bytes = self._open(), self.tail.ENTRY.size
        size = file.size()
        if size % entry_bytes:
            raise CorruptIndexError(f"{size} bytes are not a whole number of entries")
        self._written = size // entry_bytes
        start = max(self._written - TAIL_ENTRIES, 0)
        self._set_tail(start, self._decode(self._read(file, start, self._written, True)))
        return self

    def read_all(self) -> Entries:
        """Returns a copy of all entries. This is meant for callers that read the whole segment anyway. Raises
        CorruptIndexError if the index file is invalid.
        """
        start, entries = self._tail_part
        entries = entries.part(0, len(entries))
        if not start:
            return entries
        try:
            return self._decode(self._read(self._open(), 0, start, True) + entries.encode())
        except FileNotFoundError as e:
            raise CorruptIndexError("the file is missing") from e

    def _open(self) -> File:
        if self._removed_file is None:
            with suppress(FileNotFoundError):  # The owner may be in `remove_file` just now.
                return self._segment.open_file(self.SUFFIX)
        return self._removed_file or self._segment.open_file(self.SUFFIX)

    def _open_for_search(self, wait: bool) -> File:
        return self._open()

    def _read(self, file: File, start: int, stop: int, wait: bool) -> bytes:
        entry_bytes = self.tail.ENTRY.size
        size = (stop - start) * entry_bytes
        try:
            data = (file.pread if wait else file.pread_nowait)(size, start * entry_bytes)
        except OSError as e:
            if e.errno not in UNREADABLE:
                raise
            raise CorruptIndexError("the file has an unreadable sector") from e
        if data is None:
            raise BlockingIOError
        if len(data) < size:
            raise CorruptIndexError("the file has been truncated")
        return bytes(data)

    def _find_part(self, column: int, key: int, wait: bool) -> _Part[Entries]:
        """Returns the part of the index in which to search for `key`: either the latest entries, which are in memory,
        or a page of the file.

        Without `wait`, this raises BlockingIOError instead of waiting for the disk.
        """
        part = self._tail_part
        if not part.start or part.entries.column(column)[_OVERLAP - 1] <= key:
            return part
        page = self._page
        if page is not None:
            keys = page.entries.column(column)
            if (not page.start or keys[_OVERLAP - 1] <= key) and key < keys[-1]:
                return page
        try:
            return self._search_file(self._open_for_search(wait), column, key, wait)
        except CorruptIndexError, FileNotFoundError:
            self._note_damage(wait)
        return _Part(0, self.tail.part(0, 0))

    def _search_file(self, file: File, column: int, key: int, wait: bool) -> _Part[Entries]:
        written, unpack = self._written, self.tail.ENTRY.unpack
        firsts = range(0, written, PAGE_ENTRIES)
        count = bisect_right(firsts, key, 1, key=lambda first: unpack(self._read(file, first, first + 1, wait))[column])
        for first in reversed(firsts[:count]):
            start = max(first - _OVERLAP, 0)
            data = self._read(file, start, min(first + PAGE_ENTRIES + _OVERLAP, written), wait)
            with suppress(CorruptIndexError):
                page = _Part(start, self._decode(data))
                if not start or page.entries.column(column)[_OVERLAP - 1] <= key:
                    self._page = page
                    return page
            self._note_damage(wait)
        raise CorruptIndexError("the file has no valid page")

    def _note_damage(self, wait: bool) -> None:
        if not wait:
            raise BlockingIOError  # The search from an earlier entry would take too long for the event loop.
        self.is_damaged = True

    # writing

    def truncated_to(self, offset: int) -> Self:
        """Returns an index of the entries below `offset`."""
        start, entries = self._find_part(self._OFFSET_COLUMN, offset - 1 - self.tail.base_offset, True)
        index = type(self)(self._segment, entries.truncated_to(offset))
        index._written = min(self._written, start + len(index.tail))
        index._removed_file = self._removed_file
        index._set_tail(start, index.tail)
        return index

    def spill(self) -> None:
        """Moves index entries from memory to the index file, if enough have accumulated.

        If the write fails, the entries stay in memory.
        """
        start, entries = self._tail_part
        first = self._written if start else 0
        stop = len(self) - len(self) % SPILL_ENTRIES
        if stop > first:
            with suppress(OSError):  # `write` reports a lasting cause.
                self._write_end(first, entries.part(first - start, stop - start))
                self._drop_written(stop)

    def write(self, *, sync: bool) -> None:
        """Brings the index file up to date.

        This method may run on an executor. Afterwards, the thread that owns the log calls the method `written`.
        """
        start, entries = self._tail_part
        if start and self._removed_file is None:
            try:
                file = self._write_end(start, entries)
            except OSError as e:
                # A part of an unreadable block cannot be written. The whole file can, because it gets other blocks.
                if e.errno not in UNREADABLE:
                    raise
            else:
                if sync:
                    file.sync()
                return
        try:
            earlier = self._read(self._open(), 0, start, True) if start else b""
        except CorruptIndexError:
            earlier = bytes(start * entries.ENTRY.size)  # Searches and the scrubber take zeros for damage.
        self._segment.files.write_bytes(self._segment.path(self.SUFFIX), earlier + entries.encode(), sync=sync)
        self._removed_file = None

    def written(self) -> None:
        self._drop_written(len(self))

    def _write_end(self, first: int, entries: Entries) -> File:
        """Writes entries to the index file, starting at entry number `first`.

        If the file was deleted, it is created again, with zeros in place of the earlier entries. A search that meets
        these zeros treats the index as damaged.
        """
        file = self._removed_file or self._segment.files.open(self._segment.path(self.SUFFIX), create=True)
        position = first * entries.ENTRY.size
        if not position and file.size():
            file.truncate(0)  # After a failed sync, ext4 may lose writes to the blocks that the file already has.
        end = position + file.pwritev([entries.encode()], position)
        if file.size() > end:
            file.truncate(end)
        return file

    def _drop_written(self, written: int) -> None:
        self._written = written
        start, entries = self._tail_part
        dropped = written - TAIL_ENTRIES - start
        if dropped > 0:
            self._set_tail(start + dropped, entries.part(dropped, len(entries)))

    def remove_file(self) -> None:
        """Unlinks the index file.

        Its entries stay readable through an open descriptor until `write` creates a new file.
        """
        if self._tail_part.start:
            self._removed_file = self._open()
        self._segment.files.remove(self._segment.path(self.SUFFIX))


class PagedOffsetIndex(PagedIndex[OffsetIndex]):
    """A segment's offset index, searched in its file.

    The file stays open, because fetches search it on the event loop.
    """

    __slots__ = ("_file", "_open_segments")

    SUFFIX = ".index"
    _OFFSET_COLUMN = 0
    _POSITION_COLUMN = 1

    def __init__(self, segment: IndexedSegment, entries: OffsetIndex) -> None:
        super().__init__(segment, entries)
        self._file: File | None = None
        self._open_segments = segment.open_segments

    def _decode(self, data: bytes) -> OffsetIndex:
        return OffsetIndex.decode(self.tail.base_offset, data, self._segment.size)

    def _open_for_search(self, wait: bool) -> File:
        file = self._file
        if file is None:
            if not wait:
                raise BlockingIOError
            file = self._file = self._open()
        self._open_segments.use(self)
        return file

    def release(self) -> None:
        """Closes the file. The next search opens it again."""
        self._open_segments.forget(self)
        self._file = None

    def lookup(self, offset: int, wait: bool = True) -> int:
        return self._find_part(self._OFFSET_COLUMN, offset - self.tail.base_offset, wait).entries.lookup(offset)

    def lookup_earlier(self, offset: int, wait: bool = True) -> int:
        return self._find_part(self._OFFSET_COLUMN, offset - self.tail.base_offset, wait).entries.lookup_earlier(offset)

    def upper_bound_position(self, offset: int) -> int | None:
        part = self._find_part(self._OFFSET_COLUMN, offset - 1 - self.tail.base_offset, True)
        return part.entries.upper_bound_position(offset)

    def upper_bound_offset(self, position: int, wait: bool = True) -> int | None:
        return self._find_part(self._POSITION_COLUMN, position - 1, wait).entries.upper_bound_offset(position)

    def position_before(self, position: int) -> int:
        return self._find_part(self._POSITION_COLUMN, position - 1, True).entries.position_before(position)


class PagedTimeIndex(PagedIndex[TimeIndex]):
    """A segment's time index, searched in its file.

    The file is not kept open. Each lookup can afford to open it, because lookups by time run on an executor.
    """

    __slots__ = ()

    SUFFIX = ".timeindex"
    _TIMESTAMP_COLUMN = 0
    _OFFSET_COLUMN = 1

    def _decode(self, data: bytes) -> TimeIndex:
        return TimeIndex.decode(self.tail.base_offset, data)

    def lookup(self, timestamp: int) -> int:
        return self._find_part(self._TIMESTAMP_COLUMN, timestamp, True).entries.lookup(timestamp)

    @property
    def last_entry(self) -> tuple[int, int]:
        return self.tail.last_entry
