"""The fast path for many small batches: checks and indexes consecutive batches in C, for recovery, followers and
backups.

One call handles a *run*: consecutive intact batches in the current format, with one leader epoch and ascending offsets.
The run ends before the first batch that breaks one of these conditions. The caller handles that batch in Python.

The C code does not check producer sequences or epochs. It only selects the batches that the caller must apply to the
producer state. If a producer has many consecutive data batches, only its first batch and its last five are selected.
The first batch matters because it may begin a transaction. The last five matter because the producer state remembers
five batches, to recognize retries.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from typing import Final, NamedTuple

from protocol.native import native as _native
from protocol.records.batch import LOG_OVERHEAD_BYTES, RecordBatch
from protocol.records.record import NO_TIMESTAMP
from storage.batch_search import SCAN_BYTES, batches_of
from storage.damage.unreadable import read_range
from storage.files import File
from storage.offset_index import OffsetIndex
from storage.time_index import TimeIndex


class RunStart(NamedTuple):
    segment_base_offset: int
    next_offset: int
    position: int
    leader_epoch: int
    allows_gaps: bool


class IndexState(NamedTuple):
    """The state needed to add further entries to a segment's offset index and time index. An example is the position of
    the last indexed batch.
    """

    interval_bytes: int
    last_indexed_position: int
    max_timestamp: int
    offset_of_max_timestamp: int
    last_indexed_timestamp: int


_NO_INDEXES: Final = IndexState(2**31, 0, NO_TIMESTAMP, 0, NO_TIMESTAMP)


class BatchRun(NamedTuple):
    size: int
    records_count: int
    last_base_offset: int
    next_offset: int
    max_timestamp: int
    last_indexed_position: int
    """The file position of the last batch that has an offset index entry.

    This field, `segment_max_timestamp` and `offset_of_max_timestamp` describe the whole segment, including the batches
    that were just scanned.
    """
    segment_max_timestamp: int
    offset_of_max_timestamp: int
    offset_entries: tuple[bytes, bytes]
    time_entries: tuple[bytes, bytes]
    producer_positions: bytes

    @property
    def last_offset(self) -> int:
        return self.next_offset - 1

    def add_entries(self, offsets: OffsetIndex, times: TimeIndex) -> None:
        offsets.extend(*self.offset_entries)
        times.extend(*self.time_entries)

    def producer_batches(self, data: memoryview) -> list[RecordBatch]:
        """Returns the batches that affect the producer state. `data` must be the buffer that was passed to
        `scan_run`.
        """
        return [RecordBatch(data[at : _end_of_batch(data, at)], at) for at in array("i", self.producer_positions)]

    def has_all_whole_batches(self, data: memoryview) -> bool:
        """Whether the scan has accepted every complete batch in `data`.

        A partial batch may remain, as at the end of a fetch response.
        """
        return len(data) - self.size < LOG_OVERHEAD_BYTES or _end_of_batch(data, self.size) > len(data)


def _end_of_batch(data: memoryview, position: int) -> int:
    length = int.from_bytes(data[position + 8 : position + LOG_OVERHEAD_BYTES], signed=True)
    return position + LOG_OVERHEAD_BYTES + length


def scan_run(data: memoryview, start: RunStart, indexes: IndexState) -> BatchRun | None:
    """Checks and indexes the consecutive valid batches of one leader epoch at the start of `data`.

    Returns None if there are none, or if the C extension is missing.
    """
    if _native is None:
        return None
    run = BatchRun(*_native.scan_run(data, start, indexes))
    return run if run.size else None


def is_complete_run(data: memoryview, start_offset: int, end_offset: int) -> bool:
    """Whether `data` consists of valid batches of one leader epoch, with exactly one record for each offset in
    [start_offset, end_offset).

    Always False without the C extension.
    """
    run = scan_run(data, RunStart(start_offset, start_offset, 0, max(_first_epoch(data), 0), False), _NO_INDEXES)
    expected = len(data), end_offset, end_offset - start_offset
    return run is not None and (run.size, run.next_offset, run.records_count) == expected


def read_producer_batches(file: File, base_offset: int, position: int, end: int, name: str) -> Iterator[RecordBatch]:
    """Reads the file from `position` to `end`, and yields the batches that can affect the producer state."""
    while position < end:
        data = memoryview(read_range(file, min(SCAN_BYTES, end - position), position))
        chunk_end = position + len(data)
        while run := scan_run(data, RunStart(base_offset, base_offset, 0, _first_epoch(data), True), _NO_INDEXES):
            yield from run.producer_batches(data)
            position += run.size
            data = data[run.size :]
        # Usually only the batch that crosses the end of the chunk is left.
        for batch in batches_of(file, position, end, name):
            if batch.has_producer_id:
                yield batch
            position += batch.size
            if position >= chunk_end:
                break


def _first_epoch(data: memoryview) -> int:
    return int.from_bytes(data[LOG_OVERHEAD_BYTES : LOG_OVERHEAD_BYTES + 4], signed=True)
