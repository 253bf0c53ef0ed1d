"""Finds a partition that gets most of its topic's records, for `explain group`.

One member reads such a partition alone, so more consumers do not help. The usual cause is one frequent key.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Final

import msgspec

from client.advice import command
from client.client import Client
from client.lag import PartitionLag
from client.offsets import UNKNOWN
from client.partial_reader import PartialReader
from protocol.constants import EARLIEST
from protocol.ids import TopicPartition, by_topic

RECENT_MS: Final = 3_600_000
RECORDS_MIN: Final = 100
"""Fewer records than this can be uneven by chance."""
SHARE_MIN: Final = 0.5
EVEN_SHARES_MIN: Final = 1.5
"""How many times an even share a partition must have. Of two partitions, one nearly always has more than half."""
QUERIED_RECORDS_MAX: Final = 100_000


class HotPartition(msgspec.Struct, kw_only=True):
    topic: str
    partition: int
    records: int
    topic_records: int
    end_offset: int
    is_recent: bool
    """Whether the numbers are those of the last hour. If that had few records, they cover all that the topic keeps."""


def collect_facts(client: Client, lags: Sequence[PartitionLag], now_ms: int) -> list[HotPartition]:
    """Examines the topics of `lags`, except those with a partition whose offsets are unknown."""
    ends = {each.partition: each.end for each in lags if each.end is not None}
    topics = {}
    for topic, numbers in by_topic(each.partition for each in lags).items():
        partitions = [TopicPartition(topic, number) for number in numbers]
        has_all_ends = all(each in ends for each in partitions)
        if len(partitions) > 1 and has_all_ends and sum(ends[each] for each in partitions) >= RECORDS_MIN:
            topics[topic] = partitions
    reader, found = PartialReader(client), []
    for since in (now_ms - RECENT_MS, EARLIEST):
        if not topics:
            break
        starts = reader.offsets({each: since for partitions in topics.values() for each in partitions})
        for topic, partitions in list(topics.items()):
            if any(each not in starts for each in partitions):
                del topics[topic]
                continue
            counts = {each: _count(starts[each].offset, ends[each]) for each in partitions}
            if sum(counts.values()) >= RECORDS_MIN:
                del topics[topic]
                if hot := find_hot(counts, ends, is_recent=since != EARLIEST):
                    found.append(hot)
    return found


def _count(start: int, end: int) -> int:
    return 0 if start == UNKNOWN else max(0, end - start)


def find_hot(
    counts: Mapping[TopicPartition, int], ends: Mapping[TopicPartition, int], *, is_recent: bool
) -> HotPartition | None:
    """`counts` has the number of records in each partition of one topic."""
    busiest, total = max(counts, key=counts.__getitem__), sum(counts.values())
    if counts[busiest] / total <= max(SHARE_MIN, EVEN_SHARES_MIN / len(counts)):
        return None
    return HotPartition(
        topic=busiest.topic,
        partition=busiest.partition,
        records=counts[busiest],
        topic_records=total,
        end_offset=ends[busiest],
        is_recent=is_recent,
    )


def sentences(partitions: Iterable[HotPartition]) -> Iterator[str]:
    for hot in partitions:
        share = f"{hot.records / hot.topic_records:.0%} of the records of {hot.topic}"
        fact = f"got {share} in the last hour" if hot.is_recent else f"has {share}"
        first = hot.end_offset - min(hot.records, QUERIED_RECORDS_MAX)
        query = (
            f'select _key, count(*) as records from "{hot.topic}" where _partition = {hot.partition} '
            f"and _offset >= {first} group by 1 order by 2 desc limit 5"
        )
        yield (
            f"{hot.topic}-{hot.partition} {fact}. If one key is the cause, more consumers or partitions do not help. "
            f"To find the key: `{command('sql', names=[query])}`"
        )
