"""Replication quotas: limits in bytes per second for replicas that are catching up (KIP-73, KIP-113).

Topic settings list the throttled replicas, and broker settings give the rates; both are dynamic. There are three
quotas:

- The leader quota is checked when the leader serves a follower's fetch.
- The follower quota is checked when a follower sends a fetch.
- The quota for moves between log directories is checked before each piece of a log is copied.

An in-sync replica is never throttled, since it would fall out of sync, but its traffic still counts against the quota.
A quota is checked before a read and charged after it, so one read may exceed the quota and delay later reads.

Pure except for the clock. Counterpart: ReplicationQuotaManager, SensorAccess, SimpleRate; TopicConfigHandler and
BrokerConfigHandler, which read the settings.
"""

from __future__ import annotations

from typing import Final

from broker.environment.environment import Clock
from broker.environment.samples import WindowedSum
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import ConfigResourceType, MetadataImage
from broker.metadata.publishers import LoaderManifest
from common.digits import is_digits
from config.dynamic import ConfigLayers
from config.node_config import NodeConfig
from protocol.ids import TopicPartition
from protocol.throttled_replicas import DIRECTORY_RATE, FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS

ALL: Final = None
"""Used instead of a set of partition numbers if all partitions of a topic are throttled."""


class SampledRate(WindowedSum):
    """Measures bytes per second over the last `samples` windows of `window_s` each.

    The rate is the number of bytes divided by the age of the oldest window. That age counts as at least `window_s`, so
    that the first bytes do not look like a spike.
    """

    __slots__ = ()

    def of(self, now_s: float) -> float:
        self.expire(now_s)
        return self.total / max(self.elapsed(now_s), self._window)

    def until_below(self, bound: float, now_s: float) -> float:
        """Returns how many seconds to wait before checking again whether the rate has dropped to `bound`. The estimate
        assumes that no more bytes are recorded.

        The result is 0 if the rate is already within the bound. Otherwise it is at least a millisecond, and at most the
        time until the oldest sample expires.
        """
        if self.of(now_s) <= bound:
            return 0.0
        wait_s = self.until_oldest_goes(now_s)
        if bound > 0:
            wait_s = min(wait_s, self.total / bound - self.elapsed(now_s))
        return max(wait_s, 0.001)


class ReplicationQuota:
    """One replication quota, such as the leader quota: a limit in bytes per second, and the throttled partitions."""

    def __init__(self, clock: Clock, samples: int, window_s: float) -> None:
        self._clock = clock
        self._rate = SampledRate(samples, window_s)
        self._throttled: dict[str, frozenset[int] | None] = {}
        self.bound: float | None = None
        """The limit in bytes per second, or None for no limit."""

    def mark(self, topic: str, partitions: frozenset[int] | None) -> None:
        """Sets the throttled partitions of the topic. ALL stands for all of them."""
        self._throttled[topic] = partitions

    def unmark(self, topic: str) -> None:
        self._throttled.pop(topic, None)

    def is_marked(self, topic: str) -> bool:
        return topic in self._throttled

    def is_throttled(self, topic_partition: TopicPartition) -> bool:
        throttled = self._throttled
        if not throttled or topic_partition.topic not in throttled:
            return False
        partitions = throttled[topic_partition.topic]
        return partitions is ALL or topic_partition.partition in partitions

    @property
    def is_exceeded(self) -> bool:
        return self.bound is not None and self._rate.of(self._clock.monotonic()) > self.bound

    def record(self, size: int) -> None:
        self._rate.record(size, self._clock.monotonic())

    def record_of(self, topic_partition: TopicPartition, size: int) -> None:
        """Counts `size` bytes against the quota, if the partition is throttled."""
        if self._throttled and self.is_throttled(topic_partition):
            self.record(size)

    @property
    def wait_s(self) -> float:
        """The seconds to wait before the quota allows more bytes, or 0 if it allows them now."""
        return 0.0 if self.bound is None else self._rate.until_below(self.bound, self._clock.monotonic())

    @property
    def byte_rate(self) -> float:
        return self._rate.of(self._clock.monotonic())


class ReplicationQuotas:
    """All replication quotas of a broker. `on_metadata` applies the topic settings, and `reconfigure` applies the
    broker settings."""

    def __init__(self, config: NodeConfig, clock: Clock) -> None:
        self._node_id = config.node_id
        of_replication = config.replication_quota_window_num, float(config.replication_quota_window_size_seconds)
        self.leader = ReplicationQuota(clock, *of_replication)
        self.follower = ReplicationQuota(clock, *of_replication)
        self.moves = ReplicationQuota(
            clock,
            config.alter_log_dirs_replication_quota_window_num,
            float(config.alter_log_dirs_replication_quota_window_size_seconds),
        )

    def is_listed(self, topic: str) -> bool:
        """Whether the topic has throttled replicas, on this broker or another."""
        return self.leader.is_marked(topic) or self.follower.is_marked(topic)

    def reconfigure(self, layers: ConfigLayers) -> None:
        for key, quota in ((LEADER_RATE, self.leader), (FOLLOWER_RATE, self.follower), (DIRECTORY_RATE, self.moves)):
            text = layers.broker.get(key) or layers.cluster_default.get(key)
            quota.bound = None if text is None else float(text)

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.configs_delta is None:
            return
        for resource in delta.configs_delta.changes:
            if resource.type == ConfigResourceType.TOPIC:
                config = image.configs.of(resource)
                for key, quota in ((LEADER_REPLICAS, self.leader), (FOLLOWER_REPLICAS, self.follower)):
                    text = config.get(key, "").strip()
                    if text:
                        quota.mark(resource.name, throttled_partitions(text, self._node_id))
                    else:
                        quota.unmark(resource.name)


def throttled_partitions(text: str, broker_id: int) -> frozenset[int] | None:
    """Parses a list of throttled replicas (`partition:broker,...`), and returns the partitions that it lists for
    `broker_id`. Returns ALL for `*`.
    """
    if text == "*":
        return ALL
    pairs = (entry.strip().split(":") for entry in text.split(","))
    # Apache Kafka and earlier releases store numbers of any length.
    numbers = (map(int, pair) for pair in pairs if all(map(is_digits, pair)))
    return frozenset(partition for partition, broker in numbers if broker == broker_id)
