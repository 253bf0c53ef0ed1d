"""A snapshot of the cluster, limited to what one user is allowed to see. This module does no I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import NamedTuple
from zlib import crc32

from admin.diagnosis.down_nodes import NodeStates, list_replica_holders
from admin.diagnosis.rates import GroupLag, OffsetSample, Rates
from admin.diagnosis.snapshot import Snapshot, Topic
from gateway.console.charts.live_history import Point
from protocol.extensions.group_lag import TimeLag
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS


class TopicRow(NamedTuple):
    name: str
    partitions: int
    replicas: int
    records: int | None
    """The number of offsets in the topic, or None unless the number is known for every partition.

    It can exceed the number of records, because it includes the offsets of transaction markers and of records that
    compaction has removed.
    """
    size: int | None
    """The topic's size in bytes, or None unless the brokers report the size of every partition."""
    records_per_s: float
    trouble: str
    """A short description of a problem with the topic's partitions; empty if there is none."""
    remote_size: int | None = None
    """The topic's bytes in tiered storage. None unless the brokers report this size for every partition."""


@dataclass(frozen=True)
class ClusterView:
    snapshot: Snapshot
    sample: OffsetSample
    rates: Rates
    starts: Mapping[TopicPartition, int]
    sizes: Mapping[TopicPartition, int]
    """The size of each partition's log on its leader, in bytes."""
    points: tuple[Point, ...] = ()
    has_rates: bool = True
    """Whether the records-per-second figures are valid.

    False for the first poll of the cluster, because computing a rate takes two polls.
    """
    remote_sizes: Mapping[TopicPartition, int] = field(default_factory=dict)
    """The bytes of each tiered partition in remote storage."""
    time_lags: Mapping[str, TimeLag] = field(default_factory=dict)
    unfinished_copies: frozenset[str] = frozenset()
    """The topics that reject writes until `barnabas migrate topics` has finished them."""
    protected_topics: frozenset[str] = frozenset()

    @cached_property
    def topics(self) -> Mapping[str, Topic]:
        return {topic.name: topic for topic in self.snapshot.topics}

    @cached_property
    def rows(self) -> list[TopicRow]:
        return [self.row_of(topic) for topic in self.snapshot.topics]

    @cached_property
    def size(self) -> int | None:
        return sum_sizes(self.sizes)

    @cached_property
    def is_size_whole(self) -> bool:
        return all(row.size is not None for row in self.rows)

    @cached_property
    def is_lag_whole(self) -> bool:
        """Whether the lag is known for every partition of every group."""
        groups = self.rates.groups
        if self.sample.lacks_groups:
            return False  # Such a broker may coordinate groups that are not listed.
        return len(groups) == len(self.sample.states) and all(each.lag_is_whole for each in groups)

    @cached_property
    def readers(self) -> list[GroupLag]:
        """The groups that read topics. Those of Kafka Connect and schema registries only share work."""
        return [each for each in self.groups if each.group not in self.sample.non_consumers]

    @cached_property
    def groups(self) -> list[GroupLag]:
        """All groups. With many groups, one poll reads the offsets of only some, and the others' lag is unknown."""
        sample = self.sample
        unread = [name for name in sample.states if name not in sample.positions]
        return [*self.rates.groups, *(GroupLag(name, sample.states[name], 0, 0.0, False) for name in unread)]

    @cached_property
    def health_version(self) -> str:
        """A value that changes when the poll sees a failure or a recovery, which outdates the last `doctor` check."""
        partitions = [each for topic in self.snapshot.topics for each in topic.partitions]
        facts = (
            sorted(each.id for each in self.snapshot.brokers),
            *map(sorted, (self.sample.silent, self.sample.without_ends, self.sample.without_groups)),
            any(each.leader is None for each in partitions),
            any(len(each.isr) < len(each.replicas) for each in partitions),
        )
        return f"{crc32(repr(facts).encode()):x}"

    def count_nodes(self, checked: NodeStates) -> NodeStates:
        """Returns which nodes are up and which are down, by combining two sources.

        The first source is the console's own poll of the cluster. It covers only brokers that are unfenced or hold
        replicas. The second source, `checked`, is the result of the last `barnabas doctor` check. It is used for the
        remaining nodes, such as dedicated controllers.
        """
        listed = {each.id for each in self.snapshot.brokers}
        brokers = listed | list_replica_holders(self.snapshot)
        up = listed - self.sample.silent.keys() | checked.up - brokers
        return NodeStates(frozenset(up), frozenset((brokers | checked.down) - up))

    def row_of(self, topic: Topic) -> TopicRow:
        partitions = [TopicPartition(topic.name, each.number) for each in topic.partitions]
        return TopicRow(
            topic.name,
            len(partitions),
            max((len(each.replicas) for each in topic.partitions), default=0),
            _sum(map(self.records_in, partitions)),
            _sum(map(self.sizes.get, partitions)),
            self._speeds.get(topic.name, 0.0),
            _trouble(topic),
            _sum(map(self.remote_sizes.get, partitions)) if self.remote_sizes else None,
        )

    def records_in(self, partition: TopicPartition) -> int | None:
        """Returns the number of offsets in a partition; None if its leader does not respond."""
        end, start = self.sample.ends.get(partition), self.starts.get(partition)
        return None if end is None or start is None else max(0, end - start)

    def sum_rates(self, topics: Iterable[str]) -> float:
        """Returns how many records per second are written to these topics."""
        return sum(self._speeds.get(each, 0.0) for each in topics)

    @cached_property
    def _speeds(self) -> Mapping[str, float]:
        return {each.topic: each.records_per_s for each in self.rates.topics}


def sum_sizes(sizes: Mapping[TopicPartition, int]) -> int | None:
    """Returns the total size of all topics except the internal ones; None if no sizes are known."""
    return sum(size for each, size in sizes.items() if each.topic not in INTERNAL_TOPICS) if sizes else None


def _sum(values: Iterable[int | None]) -> int | None:
    total = 0
    for each in values:
        if each is None:
            return None
        total += each
    return total


def _trouble(topic: Topic) -> str:
    leaderless = sum(each.leader is None for each in topic.partitions)
    if leaderless:
        return f"{leaderless} without a leader"
    behind = sum(len(each.isr) < len(each.replicas) for each in topic.partitions)
    return f"{behind} not in sync" if behind else ""
