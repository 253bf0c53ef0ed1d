"""Writes the segment that compaction produces: the file NNN.log.cleaned and its indexes. This segment will replace the
original segments.

Output is buffered, so that a log of small batches costs few writes. Kafka's counterparts:
LocalLog.createNewCleanedSegment creates the segment, and LogSegment writes it.
"""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from typing import Final

from protocol.records.batch import ATTRIBUTES_POSITION, CONTROL_FLAG, DELETE_HORIZON_FLAG, RecordBatch
from protocol.records.record import NO_TIMESTAMP
from protocol.wire import Buffer
from storage import transaction_index
from storage.files import Files
from storage.offset_index import RELATIVE_OFFSET_MAX, OffsetIndex
from storage.segment import CLEANED, INDEX, LOG, SUFFIXES, TIME_INDEX, TRANSACTION_INDEX, file_name
from storage.time_index import TimeIndex
from storage.transaction_index import AbortedTransaction

_PLACES_MAX: Final = 4096
_PLACE_NUMBERS: Final = 3
_FLAGS_POSITION: Final = ATTRIBUTES_POSITION + 1
"""The position, within a batch, of the low byte of the attributes field."""


class CleanedSegment:
    """Writes the segment that compaction produces, with its indexes. All segments of one compaction pass reuse the same
    `buffer`.
    """

    def __init__(
        self,
        files: Files,
        directory: str,
        base_offset: int,
        buffer: memoryview,
        *,
        index_interval_bytes: int,
        offset_entries_max: int,
    ) -> None:
        self._files = files
        self._prefix = f"{directory}/{file_name(base_offset, '')}"
        self.base_offset = base_offset
        self.removed_tombstones_end = 0
        """The offset below which this compaction has removed expired tombstones or transaction markers; 0 if it has
        removed none.

        It is the exclusive end offset of the last affected batch.
        """
        self.latest_horizon_ms = 0
        """The latest delete horizon among the data batches written so far; 0 if no such batch has a delete horizon."""
        self._written = 0
        self._buffer = buffer
        self._used = 0
        self._places = array("q", bytes(8 * _PLACE_NUMBERS * _PLACES_MAX))
        """The size, last offset and largest timestamp of each buffered batch. The indexes are built from these
        numbers.
        """
        self._places_view = memoryview(self._places)
        self._places_count = 0
        self._index_interval_bytes = index_interval_bytes
        self._offset_entries_max = offset_entries_max
        self._offset_index = OffsetIndex(base_offset)
        self._time_index = TimeIndex(base_offset)
        self._bytes_since_entry = 0
        self._max_timestamp = NO_TIMESTAMP
        self._offset_of_max_timestamp = base_offset
        self.remove()  # leftovers of a killed pass
        self._file = files.open(self._path(LOG), exclusive=True)

    def _path(self, suffix: str) -> str:
        return self._prefix + suffix + CLEANED

    @property
    def size(self) -> int:
        return self._written + self._used

    # appending

    def append(self, batch: Buffer) -> None:
        header = RecordBatch(memoryview(batch))
        if self._places_count == _PLACES_MAX or len(batch) > len(self._buffer) - self._used:
            self.flush()
        place = _PLACE_NUMBERS * self._places_count
        self._places[place : place + _PLACE_NUMBERS] = array(
            "q", (header.size, header.last_offset, header.max_timestamp)
        )
        self._places_count += 1
        if len(batch) > len(self._buffer):
            self._write(batch)
        else:
            self._buffer[self._used : self._used + len(batch)] = batch
            self._used += len(batch)

    def note_removed_tombstones(self, end_offset: int) -> None:
        self.removed_tombstones_end = max(self.removed_tombstones_end, end_offset)

    def room(self) -> memoryview:
        """Returns the free part of the write buffer. The caller writes batches into it, and then calls `filled`."""
        return self._buffer[self._used :]

    def places(self) -> memoryview:
        """Returns the free part of an array that describes the buffered batches. The indexes are built from this array.

        The caller writes batches into `room()`. For each batch, the caller also writes three numbers into this array:
        the batch's size, last offset and largest timestamp.
        """
        return self._places_view[_PLACE_NUMBERS * self._places_count :]

    def filled(self, size: int, count: int) -> None:
        self._used += size
        self._places_count += count

    def flush(self) -> bool:
        """Writes the buffered batches to the segment file. Returns whether there were any."""
        if not self._places_count:
            return False
        self._write(self._buffer[: self._used])
        self._used = 0
        return True

    def _write(self, data: Buffer) -> None:
        self._file.pwritev([data], self._written)
        self._note_horizons(memoryview(data))
        self._index()
        self._written += len(data)

    def _note_horizons(self, batches: memoryview) -> None:
        position = 0
        for size in self._places[: _PLACE_NUMBERS * self._places_count : _PLACE_NUMBERS]:
            if batches[position + _FLAGS_POSITION] & (DELETE_HORIZON_FLAG | CONTROL_FLAG) == DELETE_HORIZON_FLAG:
                horizon_ms = RecordBatch(batches[position : position + size]).base_timestamp
                self.latest_horizon_ms = max(self.latest_horizon_ms, horizon_ms)
            position += size

    def _index(self) -> None:
        places = self._places[: _PLACE_NUMBERS * self._places_count]
        self._places_count = 0
        position, since_entry = self._written, self._bytes_since_entry
        for size, last_offset, max_timestamp in zip(places[::3], places[1::3], places[2::3], strict=True):
            if max_timestamp > self._max_timestamp:
                self._max_timestamp, self._offset_of_max_timestamp = max_timestamp, last_offset
            if since_entry > self._index_interval_bytes and len(self._offset_index) < self._offset_entries_max:
                assert last_offset - self.base_offset <= RELATIVE_OFFSET_MAX
                self._offset_index.append(last_offset, position)
                self._time_index.maybe_append(self._max_timestamp, self._offset_of_max_timestamp)
                since_entry = 0
            position += size
            since_entry += size
        self._bytes_since_entry = since_entry

    # the end

    def finish(self, aborted: Sequence[AbortedTransaction], last_modified_ms: int) -> None:
        """Writes the buffered batches and the indexes, and syncs the files.

        The caller still has to sync the directory.
        """
        self.flush()
        self._time_index.maybe_append(self._max_timestamp, self._offset_of_max_timestamp)
        write = self._files.write_bytes
        write(self._path(INDEX), self._offset_index.encode(), sync=True)
        write(self._path(TIME_INDEX), self._time_index.encode(), sync=True)
        if aborted:
            write(self._path(TRANSACTION_INDEX), transaction_index.encode(aborted), sync=True)
        self._file.sync()
        self._files.set_modified_ms(self._path(LOG), last_modified_ms)

    def remove(self) -> None:
        for suffix in SUFFIXES:
            if self._files.exists(self._path(suffix)):
                self._files.remove(self._path(suffix))
