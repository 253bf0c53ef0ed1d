"""Reads single records and small topics by offset."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import Final

from client.client import Client
from client.offsets import leaders, offsets_at
from client.range_reader import RangeReader
from client.reader import FetchConfig
from protocol.constants import EARLIEST, LATEST
from protocol.ids import TopicPartition
from protocol.records.record import Record

READ_TIMEOUT_S: Final = 30.0


def log_ranges(client: Client, topic: str, *, is_committed: bool = False) -> dict[TopicPartition, range]:
    """Returns the range of offsets in each partition of a topic. The result is empty if the topic is missing.

    With `is_committed`, a range ends at the first open transaction.
    """
    partitions = sorted(leaders(client, [topic]))
    starts = offsets_at(client, partitions, EARLIEST)
    ends = offsets_at(client, partitions, LATEST, isolation=int(is_committed))
    return {each: range(starts[each], ends[each]) for each in partitions}


def read_records(
    client: Client, partition: TopicPartition, offsets: Sequence[int], *, is_committed: bool = False
) -> Iterator[Record]:
    """Yields the partition's records at `offsets`, which must be sorted. Offsets without a record are skipped."""
    if not offsets:
        return
    with RangeReader(client, FetchConfig(max_wait_ms=0, is_committed=is_committed), READ_TIMEOUT_S) as reader:
        for part in reader.read({partition: range(offsets[0], offsets[-1] + 1)}):
            end = bisect_left(offsets, part.offsets.stop)
            wanted = set(offsets[bisect_left(offsets, part.offsets.start) : end])
            yield from (each for each in part.records() if each.offset in wanted)
            if end < len(offsets):
                reader.skip_to(partition, offsets[end])
