"""Reads offset ranges of partitions, and keeps the records that match a search."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Mapping
from typing import NamedTuple

from client.range_reader import Missing, RangePart, RangeReader
from gateway.console.records.fetching import reporting_damage
from gateway.console.records.searching import Search
from gateway.console.records.shown import Row
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch
from protocol.records.record import Record

MakeRow = Callable[[int, Record, RecordBatch], Row]


class Part(NamedTuple):
    start: int
    end: int
    """The offset after the last one in the range."""


class ScanResult(NamedTuple):
    rows: list[Row]
    """The matching records, in the order in which they were read."""
    next_offset: int
    """The offset at which the next scan continues. When reading backwards, this is the lowest offset scanned."""
    timestamp: int | None = None
    """The timestamp at the point where the scan stopped, or None if the scan read no batch."""
    log_start: int = 0
    """The partition's log start offset if retention has deleted a part of the scanned range, and otherwise 0."""
    truncated: int = 0
    """How many offsets of the scanned range lie beyond the log end offset."""


def scan(
    reader: RangeReader,
    topic: str,
    parts: Mapping[int, Part],
    search: Search,
    make_row: MakeRow,
    count: int,
    *,
    is_backwards: bool,
) -> dict[int, ScanResult]:
    """Scans one offset range per partition, and returns the results by partition number. Raises ClientError.

    Each result has the first `count` matching records, in the order in which they were read.
    """
    scans = {number: _Scan(number, part, search, make_row, count, is_backwards) for number, part in parts.items()}
    for found in reader.read({TopicPartition(topic, number): range(*part) for number, part in parts.items()}):
        if scans[found.partition.partition].process(found):
            reader.drop(found.partition)
    return {number: each.result() for number, each in scans.items()}


class _Scan:
    """The state of a search through one offset range of one partition."""

    def __init__(
        self, number: int, part: Part, search: Search, make_row: MakeRow, count: int, is_backwards: bool
    ) -> None:
        self._number = number
        self._part = part
        self._search = search
        self._make_row = make_row
        self._count = count
        self._is_backwards = is_backwards
        self._rows: deque[Row] = deque(maxlen=count)
        self._timestamp: int | None = None
        self._log_start = self._truncated = 0

    def process(self, found: RangePart) -> bool:
        """Searches one fetched part of the offset range for matching records.

        Returns whether the scan now has the requested number of matches.
        """
        if found.missing is Missing.DELETED:
            self._log_start = found.log_start
        elif found.missing is Missing.BEYOND_END:
            self._truncated = len(found.offsets)
        with reporting_damage(found.fetched):
            return any(self._add_batch(batch, found.offsets.start) for batch in found.batches())

    def result(self) -> ScanResult:
        rows = list(reversed(self._rows) if self._is_backwards else self._rows)
        if len(rows) == self._count:
            last = rows[-1]
            reached = last.offset if self._is_backwards else last.offset + 1
            return ScanResult(rows, reached, last.timestamp, self._log_start, self._truncated)
        reached = self._part.start if self._is_backwards else self._part.end
        return ScanResult(rows, reached, self._timestamp, self._log_start, self._truncated)

    def _add_batch(self, batch: RecordBatch, start: int) -> bool:
        """Adds a batch's matching records to the result. Returns whether the scan now has enough matches."""
        end = self._part.end
        if self._timestamp is None if self._is_backwards else batch.next_offset <= end:
            self._timestamp = batch.max_timestamp
        records = self._search.among(batch, start, end)
        if self._is_backwards:
            records = deque(records, self._count)
        for record in records:
            self._rows.append(self._make_row(self._number, record, batch))
            if len(self._rows) == self._count and not self._is_backwards:
                return True
        return False
