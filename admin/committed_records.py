"""Tells offsets from records by reading a little of a log.

An offset can belong to a transaction marker or an aborted record, or be a gap that compaction has left. No request
reports that, so only a fetch can rule it out. Whatever cannot be read quickly is left out of the results.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from typing import Final

from client.client import Client
from client.errors import ClientError
from client.permissions import has_topic_permission
from client.range_reader import RangePart, RangeReader
from client.reader import FetchConfig
from protocol.acls import Operation
from protocol.errors import DecodeError
from protocol.ids import TopicPartition

TIMEOUT_S: Final = 3.0
OFFSETS_MAX: Final = 100_000
"""The longest range whose records are counted."""
BYTES_MAX: Final = 8 << 20
_FETCH: Final = FetchConfig(
    max_wait_ms=50, max_bytes=1 << 20, partition_bytes=256 << 10, is_committed=True, prefetches=False
)


def count_records(client: Client, ranges: Mapping[TopicPartition, range]) -> dict[TopicPartition, int]:
    """Returns the number of committed records in each range that could be read to its end."""
    short = {key: offsets for key, offsets in ranges.items() if 0 < len(offsets) <= OFFSETS_MAX}
    counts = dict.fromkeys(short, 0)
    unread = {key: len(offsets) for key, offsets in short.items()}
    with suppress(ClientError, DecodeError), RangeReader(client, _FETCH, TIMEOUT_S) as reader:
        for part in _read(client, reader, short):
            if part.missing is None:
                counts[part.partition] += _count(part)
                unread[part.partition] -= len(part.offsets)
    return {key: count for key, count in counts.items() if not unread[key]}


def find_first_records(client: Client, ranges: Mapping[TopicPartition, range]) -> dict[TopicPartition, int | None]:
    """Returns the offset of the first committed record in each range, or None for a range that has none now."""
    found: dict[TopicPartition, int | None] = {}
    with suppress(ClientError), RangeReader(client, _FETCH, TIMEOUT_S) as reader:
        for part in _read(client, reader, ranges):
            if (record := next(part.records(), None)) is not None:
                found[part.partition] = record.offset
                reader.drop(part.partition)
            elif part.offsets.stop == ranges[part.partition].stop:
                found[part.partition] = None
    return found


def _read(client: Client, reader: RangeReader, ranges: Mapping[TopicPartition, range]) -> Iterator[RangePart]:
    readable = _select_readable(client, {key.topic for key in ranges})
    read_bytes = 0
    for part in reader.read({key: offsets for key, offsets in ranges.items() if key.topic in readable}):
        yield part
        read_bytes += len(part.fetched.data)
        if read_bytes > BYTES_MAX:
            return


def _select_readable(client: Client, topics: Collection[str]) -> set[str]:
    with client.timeout(TIMEOUT_S):
        allowed = client.map_by_key(lambda topic: has_topic_permission(client, topic, Operation.READ), topics)
    return {topic for topic in topics if allowed[topic] is not False}


def _count(part: RangePart) -> int:
    count = 0
    for batch in part.batches():
        if batch.records_count == batch.next_offset - batch.base_offset:  # Without gaps, it needs no decompression.
            count += len(range(max(batch.base_offset, part.offsets.start), min(batch.next_offset, part.offsets.stop)))
        else:
            count += sum(record.offset in part.offsets for record in batch.records())
    return count
