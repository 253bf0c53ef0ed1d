"""Reads a range of one partition from a given leader. Unlike `Reader`, it never retries, and skips damaged batches."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from client.client import Client
from client.errors import check
from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import iter_batches
from protocol.records.record import Record

PIECE_BYTES: Final = 1 << 20
_NAMES_TOPICS: Final = 12
"""The last Fetch version that identifies topics by name."""


def tail(
    client: Client, leader: int, partition: TopicPartition, start: int, end: int, bytes_max: int
) -> Iterator[Record]:
    """Yields the records from `start` to below `end`, and stops early after `bytes_max`."""
    while start < end and bytes_max > 0:
        response = fetch_partition(client, leader, partition, start, min(PIECE_BYTES, bytes_max))
        data = response.records
        if response.error_code or not data:
            check(response.error_code, operation="read", topic=partition.topic)
            return
        assert isinstance(data, bytes | bytearray | memoryview)
        bytes_max -= len(data)
        before = start
        for batch in iter_batches(data, partial_tail=True):
            start = batch.last_offset + 1
            if batch.is_control:
                continue
            try:
                yield from (record for record in batch.records() if before <= record.offset < end)
            except DecodeError:
                continue
        if start == before:
            return


def fetch_partition(
    client: Client, leader: int, partition: TopicPartition, offset: int, bytes_max: int, isolation: int = 0
) -> FetchResponse.PartitionData:
    """Sends one fetch that does not wait. The first batch comes whole, even if it is larger than `bytes_max`."""
    wanted = FetchRequest.FetchPartition(
        partition=partition.partition, fetch_offset=offset, partition_max_bytes=bytes_max
    )
    request = FetchRequest(
        topics=[FetchRequest.FetchTopic(topic=partition.topic, partitions=[wanted])],
        max_bytes=bytes_max,
        isolation_level=isolation,
    )
    response = client.ask(request, FetchResponse, leader, newest=_NAMES_TOPICS)
    check(response.error_code, operation="read", topic=partition.topic)
    return response.responses[0].partitions[0]
