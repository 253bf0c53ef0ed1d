"""Takes a sample (`PeriodValues`) of a broker's counters, its log sizes and the latest lag of each group.

The console adds up the values of all brokers, so each value must be counted by only one broker. Only a partition's
leader counts its writes and reports its size.

For sizes, that rule is not enough, because brokers do not sample at exactly the same moment. Suppose that broker 1
samples, a partition's leadership moves to broker 2, and then broker 2 samples. The partition's size would be counted
twice. After a move in the other direction, it would not be counted at all. So a broker reports a topic's size as
unknown if it has gained or lost the leadership of one of the topic's partitions since its previous sample.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Generator, Iterator
from operator import ne, sub
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from broker.series.history import Catalog
from broker.series.period_values import GROUP_RULES, TOPIC_RULES, PeriodValues
from broker.series.selection import Candidate, RowSelector
from config.dead_letters import is_named_for_dead_letters
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.extensions.series_call import MINUTES, NodeValues, TopicValues

if TYPE_CHECKING:
    from broker.environment.counters import TopicStats
    from broker.lag.monitor import LagMonitor
    from broker.metadata.image import MetadataImage
    from broker.replication.replica_manager import ReplicaManager

_NO_COUNTS: Final = (0, 0, 0, 0)


class _Leaderships:
    """The partitions that a broker leads at the moment when a sample of the time series is taken."""

    def __init__(self) -> None:
        self.flags: dict[str, bytes] = {}
        """For each topic name, one byte per partition: 1 if this broker leads the partition, and otherwise 0."""
        self.sizes: dict[str, float] = {}


class SeriesSampler:
    def __init__(
        self,
        node_id: int,
        replicas: ReplicaManager,
        lag: LagMonitor,
        image: Callable[[], MetadataImage],
        read_node: Callable[[], NodeValues],
        is_ready: Callable[[], bool],
    ) -> None:
        """Creates a sampler for one broker.

        `read_node` returns the node's counters since its start, and the highest number of out-of-sync replicas since
        `read_node` was last called. While `is_ready` returns False, other brokers may have taken over this broker's
        partitions, so topic sizes and group lags are not sampled.
        """
        self._node_id = node_id
        self._replicas = replicas
        self._lag = lag
        self._image = image
        self._read_node = read_node
        self._is_ready = is_ready
        self._node = read_node()
        self._counts: dict[TopicStats, tuple[int, ...]] = {}
        self._led: dict[str, bytes] | None = None
        self._topics = RowSelector(TOPIC_RULES)
        self._groups = RowSelector(GROUP_RULES)

    def sample(
        self, minute: int, counted_s: float, *, ends_minute: bool
    ) -> Generator[None, None, tuple[PeriodValues, Catalog]]:
        image, is_ready = self._image(), self._is_ready()
        led = _Leaderships()
        candidates: dict[str, Candidate] = {}
        if is_ready:
            yield from self._read_leaderships(image, led)
            for name, lag, is_used, read in self._lag.list_samples():
                candidates[name] = Candidate(lag, is_used * (1 + math.log1p(lag.lag)), read)
                yield
        self._led = led.flags if is_ready else None
        shards = [number for number, leads in enumerate(led.flags.get(GROUP_METADATA_TOPIC, b"")) if leads]
        have_groups_moved = math.isnan(led.sizes.get(GROUP_METADATA_TOPIC, 0))
        groups, group_names = yield from self._groups.select(candidates)
        topics, topic_names = yield from self._topics.select((yield from self._read_topics(led.sizes)))
        before, self._node = self._node, self._read_node()
        period = PeriodValues(
            resolution=MINUTES,
            number=minute,
            counted_s=counted_s,
            sizes_minute=minute if is_ready and ends_minute else None,
            brokers=tuple(sorted(image.cluster.brokers)),
            topics=topics,
            groups=groups,
            lacks_groups=not is_ready or have_groups_moved or not self._lag.has_sampled(shards),
            node=replace(
                self._node,
                cpu_s=self._node.cpu_s - before.cpu_s,
                failed_requests=self._node.failed_requests - before.failed_requests,
                replicas_out_of_sync=self._node.replicas_out_of_sync if is_ready else None,
            ),
            fenced_brokers=tuple(sorted(number for number, each in image.cluster.brokers.items() if each.fenced)),
        )
        return period, Catalog(topic_names, group_names)

    def read_unsampled(self, topic: str) -> TopicValues:
        """Returns a topic's traffic since the last sample, without its size."""
        stats = self._replicas.topics_stats.by_name.get(topic)
        if stats is None:
            return TopicValues(0, 0, 0, 0)
        records, written, read, _ = map(sub, _read_counts(stats), self._counts.get(stats, _NO_COUNTS), strict=False)
        return TopicValues(records, written, read, 0)

    def _read_leaderships(self, image: MetadataImage, led: _Leaderships) -> Iterator[None]:
        has_peers = len(image.cluster.brokers) > 1
        for name, topic in image.topics.by_name.items():
            flags, size = bytearray(max(topic.partitions, default=-1) + 1), 0.0
            for number, partition in topic.partitions.items():
                if partition.leader == self._node_id:
                    flags[number] = True
                    replica = self._replicas.by_id.get((topic.id, number))
                    size += math.nan if replica is None else replica.log.size_bytes
                elif partition.leader < 0 and self._node_id in partition.replicas:
                    size = math.nan
                yield
            has_moved = any(flags) if self._led is None else any(map(ne, flags, self._led.get(name, b""), strict=False))
            led.flags[name] = bytes(flags)
            if size := math.nan if has_moved and has_peers else size:
                led.sizes[name] = size

    def _read_topics(self, sizes: dict[str, float]) -> Generator[None, None, dict[str, Candidate]]:
        """Returns each topic's size, its traffic since the last sample, and its activity score, by topic name.

        The activity score is the number of bytes that were produced, consumed or replicated to this broker. A broker
        records time series only for the topics with the highest scores.

        The console computes a topic's total from the series of all brokers that have a replica. A broker must therefore
        record a busy topic even if it is only a follower. That is why replicated bytes count towards the score.
        """
        topics_stats = self._replicas.topics_stats
        counts: dict[TopicStats, tuple[int, ...]] = {}
        found = {}
        for name, size in sizes.items():
            found[name] = Candidate(TopicValues(0, 0, 0, size), 0)
            yield
        for name, stats in [*topics_stats.take_forgotten(), *topics_stats.by_name.items()]:
            counts[stats] = _read_counts(stats)
            records, written, read, copied = map(sub, counts[stats], self._counts.get(stats, _NO_COUNTS), strict=False)
            new = Candidate(TopicValues(records, written, read, 0), written + read + copied)
            if (known := found.get(name)) is not None:
                new = Candidate(TOPIC_RULES.add(known.row, new.row), known.activity + new.activity)
            if records and is_named_for_dead_letters(name):  # `doctor` must see even one among many busy topics.
                new = new._replace(is_preferred=True)
            found[name] = new
            yield
        self._counts = counts
        return found


def _read_counts(stats: TopicStats) -> tuple[int, ...]:
    consumed = stats.bytes_out - stats.debugging_bytes_out
    return stats.messages_in, stats.bytes_in, consumed, stats.replication_bytes_in
