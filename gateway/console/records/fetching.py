"""Fetches records from one topic. The timeouts are short, because a user is waiting for the page."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from client.client import Client
from client.errors import RefusedError, UnreachableError, check
from client.offsets import leaders, offsets_at
from client.range_reader import RangeReader, damage_error
from client.reader import LAST_VERSION_WITH_TOPIC_NAMES, FetchConfig, waiting_text
from protocol.constants import EARLIEST
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.fetched import Fetched

FETCH_CONFIG: Final = FetchConfig(max_wait_ms=0, max_bytes=8 << 20, partition_bytes=1 << 20)
"""The console's fetch settings. The console reads only records that already exist, so brokers need not wait."""
TIMEOUT_S: Final = 8.0
"""How long a fetch may go without receiving any data before it fails with an error."""


def range_reader(client: Client) -> RangeReader:
    return RangeReader(client, FETCH_CONFIG, TIMEOUT_S)


class SingleFetcher:
    """Fetches one partition at a time, without prefetching."""

    def __init__(self, client: Client, topic: str, max_bytes: int, *, is_committed: bool) -> None:
        self._client = client
        self._topic = topic
        self._max_bytes = max_bytes
        self.is_committed = is_committed
        self._leaders: dict[TopicPartition, int | None] = {}

    def fetch(self, number: int, offset: int) -> Fetched:
        """Fetches partition `number` from `offset` on.

        The error OFFSET_OUT_OF_RANGE is returned in the result, and any other error raises ClientError.
        """
        return self._client.retry(lambda: self._attempt(TopicPartition(self._topic, number), offset))

    def _attempt(self, partition: TopicPartition, offset: int) -> Fetched:
        known, self._leaders = self._leaders or leaders(self._client, [self._topic], "read"), {}
        leader = known.get(partition)
        if leader is None:
            raise RefusedError(ErrorCode.LEADER_NOT_AVAILABLE, None, "read", topic=self._topic)
        response = self._ask(leader, partition, offset)
        if response.error_code != ErrorCode.OFFSET_OUT_OF_RANGE:
            check(response.error_code, operation="read", topic=self._topic)
        end = response.last_stable_offset if self.is_committed else response.high_watermark
        if not response.records and not response.error_code and offset < end:
            raise UnreachableError(waiting_text(self._topic))
        self._leaders = known  # After a failure they are looked up again.
        return Fetched.from_response(partition, offset, response)._replace(is_at_end=not response.records)

    def _ask(self, leader: int, partition: TopicPartition, offset: int) -> FetchResponse.PartitionData:
        """Sends one Fetch request with no wait time.

        The broker returns the first batch in full, however large it is.
        """
        wanted = FetchRequest.FetchPartition(
            partition=partition.partition, fetch_offset=offset, partition_max_bytes=self._max_bytes
        )
        request = FetchRequest(
            topics=[FetchRequest.FetchTopic(topic=self._topic, partitions=[wanted])],
            max_bytes=self._max_bytes,
            isolation_level=int(self.is_committed),
        )
        response = self._client.ask(request, FetchResponse, leader, newest=LAST_VERSION_WITH_TOPIC_NAMES)
        check(response.error_code, operation="read", topic=self._topic)
        return response.responses[0].partitions[0]


def log_start(client: Client, partition: TopicPartition) -> int:
    return offsets_at(client, [partition], EARLIEST)[partition]


@contextmanager
def reporting_damage(fetched: Fetched) -> Iterator[None]:
    """Turns the DecodeError of a damaged batch into a ClientError that names the partition."""
    try:
        yield
    except DecodeError as error:
        raise damage_error(fetched, error) from None
