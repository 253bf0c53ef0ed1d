"""Reads offset ranges of partitions, and keeps the records that match a search."""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from typing import Final, NamedTuple

from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError
from client.fetched import Fetched, batches_of, next_offset
from client.reader import FetchConfig, Reader
from gateway.console.records.searching import Search
from gateway.console.records.shown import Row, row_of
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch
from protocol.records.record import Record

FETCH_CONFIG: Final = FetchConfig(max_wait_ms=100, max_bytes=8 << 20, partition_bytes=1 << 20)
TIMEOUT_S: Final = 8.0
"""How long a scan may receive nothing before it fails with the cause."""


class Part(NamedTuple):
    start: int
    end: int
    """Exclusive."""


class ScanResult(NamedTuple):
    rows: list[Row]
    """In the order of their offsets."""
    is_whole: bool
    """Whether there were no more than these."""


def scan(
    client: Client, topic: str, parts: Mapping[int, Part], search: Search, count: int, *, keeps_last: bool
) -> dict[int, ScanResult]:
    """Returns the first `count` matching records of each range or, with `keeps_last`, the last ones.

    Raises ClientError.
    """
    rows: dict[int, deque[Row]] = {number: deque() for number in parts}
    overflowed: set[int] = set()

    def take(number: int, record: Record) -> bool:
        if len(rows[number]) == count:
            overflowed.add(number)
            if not keeps_last:
                return False
            rows[number].popleft()
        rows[number].append(row_of(number, record))
        return True

    for _ in steps(client, topic, parts, search, take):
        pass
    return {number: ScanResult(list(found), number not in overflowed) for number, found in rows.items()}


def steps(
    client: Client, topic: str, parts: Mapping[int, Part], search: Search, take: Callable[[int, Record], bool]
) -> Iterator[None]:
    """Calls `take` with the partition and each matching record, and yields periodically.

    A range ends early when `take` wants no more of it. Raises ClientError.
    """
    scan = _Scan(topic, parts, search, take)
    reader = Reader(client, FETCH_CONFIG, on_error=scan.note_error)
    try:
        yield from scan.run(reader)
    finally:
        reader.close()


class _Scan:
    def __init__(
        self, topic: str, parts: Mapping[int, Part], search: Search, take: Callable[[int, Record], bool]
    ) -> None:
        self._topic = topic
        self._left = {number: part for number, part in parts.items() if part.start < part.end}
        self._search = search
        self._take = take
        self._last_error = ""
        """The reader's last retriable error."""

    def note_error(self, text: str) -> None:
        self._last_error = text

    def run(self, reader: Reader) -> Iterator[None]:
        reader.add({TopicPartition(self._topic, number): part.start for number, part in self._left.items()})
        progress_s = time.monotonic()
        while self._left:
            fetched = reader.read(0.5)
            if fetched:
                progress_s = time.monotonic()
            elif time.monotonic() - progress_s > TIMEOUT_S:
                raise UnreachableError(self._last_error or f"{self._topic} has not been read for {TIMEOUT_S:g} s")
            for each in fetched:
                if each.partition.partition in self._left and self._is_done_with(each):
                    del self._left[each.partition.partition]
                    reader.drop(each.partition)
                yield

    def _is_done_with(self, fetched: Fetched) -> bool:
        """Processes fetched records, and returns whether their range is finished."""
        number = fetched.partition.partition
        if fetched.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
            return True  # Its records were deleted a moment ago.
        if fetched.error_code:
            raise RefusedError(fetched.error_code, None, "read", topic=self._topic)
        if fetched.is_at_end:
            return True
        try:
            is_enough = any(not self._go_through(number, batch, fetched.start) for batch in batches_of(fetched))
            return is_enough or next_offset(fetched) >= self._left[number].end
        except DecodeError as error:
            raise ClientError(f"{fetched.partition}: {error}") from None

    def _go_through(self, number: int, batch: RecordBatch, start: int) -> bool:
        """Returns whether more of the part is wanted."""
        part = self._left[number]
        if batch.base_offset >= part.end:
            return False
        return all(self._take(number, record) for record in self._search.among(batch, start, part.end))
