"""Fetches the partitions of one topic for a user who is waiting: a silent cluster soon becomes an error."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final, Self

from client.client import Client
from client.errors import ClientError, RefusedError, UnreachableError, check
from client.fetched import Fetched
from client.offsets import EARLIEST, leaders, offsets_at
from client.reader import FetchConfig, Reader
from client.tail import fetch_partition
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition

FETCH_CONFIG: Final = FetchConfig(max_wait_ms=0, max_bytes=8 << 20, partition_bytes=1 << 20)
"""The console reads only records that exist, so a broker need not wait for more."""
TIMEOUT_S: Final = 8.0
"""How long a fetcher may receive nothing before it fails with the cause."""


class PartitionFetcher:
    """Fetches many partitions at once."""

    def __init__(self, client: Client, topic: str) -> None:
        self._client = client
        self._topic = topic
        self._last_error = ""
        self._reader = Reader(client, FETCH_CONFIG, on_error=self._note_error)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *details: object) -> None:
        self._reader.close()

    def seek(self, number: int, offset: int) -> None:
        self._reader.add({TopicPartition(self._topic, number): offset})

    def drop(self, number: int) -> None:
        self._reader.drop(TopicPartition(self._topic, number))

    def next(self) -> list[Fetched]:
        """Waits for data. The only error code in it is OFFSET_OUT_OF_RANGE; the others raise ClientError."""
        until_s = time.monotonic() + TIMEOUT_S
        while not (fetched := self._reader.read(0.5)):
            if time.monotonic() > until_s:
                raise UnreachableError(self._last_error or f"{self._topic} has not been read for {TIMEOUT_S:g} s")
        for each in fetched:
            if each.is_truncated:
                raise ClientError(f"A new leader has truncated {each.partition} to offset {each.start}: read it again")
            if each.error_code not in (ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE):
                raise RefusedError(each.error_code, None, "read", topic=self._topic)
        return fetched

    def log_start(self, number: int) -> int:
        return log_start(self._client, TopicPartition(self._topic, number))

    def _note_error(self, text: str) -> None:
        self._last_error = text


class SingleFetcher:
    """Fetches one partition at a time, and never ahead."""

    def __init__(self, client: Client, topic: str, max_bytes: int, *, is_committed: bool) -> None:
        self._client = client
        self._topic = topic
        self._max_bytes = max_bytes
        self.is_committed = is_committed
        self._leaders: dict[TopicPartition, int | None] = {}

    def fetch(self, number: int, offset: int) -> Fetched:
        """The only error code in the result is OFFSET_OUT_OF_RANGE; the others raise ClientError."""
        return self._client.retry(lambda: self._attempt(TopicPartition(self._topic, number), offset))

    def _attempt(self, partition: TopicPartition, offset: int) -> Fetched:
        known, self._leaders = self._leaders or leaders(self._client, [self._topic], "read"), {}
        leader = known.get(partition)
        if leader is None:
            raise RefusedError(ErrorCode.LEADER_NOT_AVAILABLE, None, "read", topic=self._topic)
        response = fetch_partition(self._client, leader, partition, offset, self._max_bytes, int(self.is_committed))
        if response.error_code != ErrorCode.OFFSET_OUT_OF_RANGE:
            check(response.error_code, operation="read", topic=self._topic)
        end = response.last_stable_offset if self.is_committed else response.high_watermark
        if not response.records and not response.error_code and offset < end:
            raise UnreachableError(f"Broker {leader} sends no records of {partition}")  # A quota has this effect.
        self._leaders = known  # After a failure they are looked up again.
        data = response.records or b""
        assert isinstance(data, bytes | bytearray | memoryview)
        aborted = [(each.first_offset, each.producer_id) for each in response.aborted_transactions or ()]
        return Fetched(partition, offset, data, aborted, response.error_code, is_at_end=not data)


def log_start(client: Client, partition: TopicPartition) -> int:
    return offsets_at(client, [partition], EARLIEST)[partition]


@contextmanager
def reporting_damage(fetched: Fetched) -> Iterator[None]:
    """Turns the DecodeError of a damaged batch into a ClientError that names the partition."""
    try:
        yield
    except DecodeError as error:
        raise ClientError(f"{fetched.partition}: {error}") from None
