"""Reads all records in a given offset range of each partition.

An empty fetch response does not mean that a range has no more records. A broker also returns no records while it waits
for tiered storage or a quota, and a new leader's log may seem shorter for a moment. So the reader normally continues to
the end of the range. It stops early only if the leader's start and end offsets show that the records are gone.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from enum import Enum
from typing import NamedTuple, Self

from client.client import Client
from client.errors import ClientError, UnreachableError, check
from client.offsets import offsets_at
from client.reader import FetchConfig, Reader
from protocol.constants import EARLIEST, LATEST
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.records.batch import RecordBatch
from protocol.records.fetched import Fetched, batches_of, next_offset
from protocol.records.record import Record


class Missing(Enum):
    DELETED = "deleted"
    """The offsets lie before the log's start."""
    BEYOND_END = "beyond the end"


class RangePart(NamedTuple):
    """The piece of an offset range that one fetch has returned.

    The first and the last fetched batch may have records outside `offsets`.
    """

    offsets: range
    fetched: Fetched
    missing: Missing | None = None
    log_start: int = 0
    """The partition's log start offset, if this part's whole offset range lies below that offset. Otherwise 0."""

    @property
    def partition(self) -> TopicPartition:
        return self.fetched.partition

    def batches(self) -> Iterator[RecordBatch]:
        """Yields the fetched batches that begin before the end of `offsets`.

        Raises DecodeError at a damaged batch; see `damage_error`.
        """
        return (each for each in batches_of(self.fetched) if each.base_offset < self.offsets.stop)

    def records(self) -> Iterator[Record]:
        """Yields the records within `offsets`. Raises ClientError at a damaged batch."""
        try:
            yield from (each for batch in self.batches() for each in batch.records() if each.offset in self.offsets)
        except DecodeError as error:
            raise damage_error(self.fetched, error) from None


def damage_error(fetched: Fetched, error: DecodeError) -> ClientError:
    return ClientError(f"{fetched.partition} cannot be read from offset {fetched.start}: {error}")


class RangeReader:
    def __init__(self, client: Client, config: FetchConfig, timeout_s: float) -> None:
        """Creates a reader that uses `client`. When the reader has to wait, it passes the reason to `client.warn`.

        If reading makes no progress for `timeout_s`, it fails with an error that names the cause.
        """
        self._client = client
        self._isolation = int(config.is_committed)
        self._timeout_s = timeout_s
        self._cause = ""
        self._reader = Reader(client, config, self._note_cause, on_wait=self._note_wait)
        self._remaining: dict[TopicPartition, range] = {}

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *details: object) -> None:
        self._reader.close()

    def read(self, ranges: Mapping[TopicPartition, range]) -> Iterator[RangePart]:
        """Reads each partition's offset range, and yields the fetched pieces in offset order. Raises ClientError."""
        for partition in list(self._remaining):
            self.drop(partition)
        self._remaining = {partition: offsets for partition, offsets in ranges.items() if offsets}
        self._reader.add({partition: offsets.start for partition, offsets in self._remaining.items()})
        progress_s = time.monotonic()
        while self._remaining:
            discarded_bytes = self._reader.discarded_bytes
            for fetched in self._reader.read(0.5):
                if fetched.partition in self._remaining and (part := self._part_of(fetched)).offsets:
                    self._advance(part)
                    yield part
                    self._cause, progress_s = "", time.monotonic()
            if self._reader.discarded_bytes > discarded_bytes:  # The next fetch had to wait for that transfer.
                progress_s = time.monotonic()
            if self._remaining and time.monotonic() - progress_s > self._timeout_s:
                cause = self._cause or "its leader does not respond"
                raise UnreachableError(f"{next(iter(self._remaining))} cannot be read: {cause}")

    def read_first_parts(self, ranges: Mapping[TopicPartition, range]) -> Iterator[RangePart]:
        """Yields only the start of each partition's offset range: as much as one fetch returns. Raises ClientError."""
        for part in self.read(ranges):
            self.drop(part.partition)
            yield part

    def drop(self, partition: TopicPartition) -> None:
        """Stops reading a partition before the end of its range."""
        self._remaining.pop(partition, None)
        self._reader.drop(partition)

    def skip_to(self, partition: TopicPartition, offset: int) -> None:
        remaining = self._remaining.get(partition)
        if remaining is not None and offset > remaining.start:
            self._remaining[partition] = range(offset, remaining.stop)
            self._reader.add({partition: offset})

    def _advance(self, part: RangePart) -> None:
        partition, position = part.partition, part.offsets.stop
        remaining = self._remaining[partition] = range(position, self._remaining[partition].stop)
        if not remaining:
            self.drop(partition)
        elif part.missing is not None:
            self._reader.add({partition: position})

    def _part_of(self, fetched: Fetched) -> RangePart:
        partition, start, stop = fetched.partition, fetched.start, self._remaining[fetched.partition].stop
        if fetched.is_truncated:
            raise ClientError(f"A new leader has truncated {partition} to offset {start}: read it again")
        if fetched.error_code != ErrorCode.OFFSET_OUT_OF_RANGE:
            check(fetched.error_code, operation="read", topic=partition.topic)
        if fetched.data:
            try:
                return RangePart(range(start, min(next_offset(fetched), stop)), fetched)
            except DecodeError as error:
                raise damage_error(fetched, error) from None
        if (log_start := offsets_at(self._client, [partition], EARLIEST)[partition]) > start:
            return RangePart(range(start, min(log_start, stop)), fetched, Missing.DELETED, log_start)
        if offsets_at(self._client, [partition], LATEST, isolation=self._isolation)[partition] <= start:
            return RangePart(range(start, stop), fetched, Missing.BEYOND_END)
        self._reader.add({partition: start})
        return RangePart(range(0), fetched)

    def _note_cause(self, text: str) -> None:
        self._cause = text

    def _note_wait(self, text: str) -> None:
        if text != self._cause:
            self._client.warn(text)
        self._cause = text
