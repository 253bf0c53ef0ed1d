"""Measures how close unread records are to being deleted by retention."""

from __future__ import annotations

from typing import TYPE_CHECKING

from broker.metadata.image import MetadataImage
from broker.replication.replica_manager import ReplicaManager
from broker.replication.topic_settings import effective_overrides, topic_settings
from config.dynamic import ConfigLayers
from protocol.ids import TopicPartition

if TYPE_CHECKING:
    from storage.log_config import LogConfig


class RetentionUsage:
    """Measures how close unread records are to deletion, as a fraction of their topic's retention limit.

    An instance caches topic settings, so create a new instance for each report.
    """

    def __init__(self, replicas: ReplicaManager, layers: ConfigLayers, image: MetadataImage) -> None:
        self._replicas = replicas
        self._layers = layers
        self._image = image
        self._configs: dict[frozenset[tuple[str, str]], LogConfig] = {}

    def measure(self, partition: TopicPartition, offset: int, waited_s: float) -> float:
        """Returns how close the unread record at `offset` is to deletion by retention. At 1.0, the record is due for
        deletion.

        The result is the larger of two fractions: the record's waiting time divided by retention.ms, and the estimated
        size of the log from `offset` on divided by retention.bytes.

        retention.bytes is considered only if this broker has a replica of the partition.
        """
        replica = self._replicas.find(*partition)
        config = self._resolve(partition.topic) if replica is None else replica.log.config
        if not config.deletes_old_segments:
            return 0.0
        used = waited_s * 1000 / config.retention_ms if config.retention_ms > 0 else 0.0
        if replica is not None and config.retention_bytes > 0:
            log = replica.log
            if offset < log.segments[-1].base_offset:  # The active segment is not deleted for its size.
                record_bytes = log.size_bytes / max(1, log.log_end_offset - log.segments[0].base_offset)
                used = max(used, (log.log_end_offset - offset) * record_bytes / config.retention_bytes)
        return used

    def _resolve(self, topic: str) -> LogConfig:
        overrides = effective_overrides(topic, self._image.configs.of_topic(topic))
        key = frozenset(overrides.items())
        if key not in self._configs:
            self._configs[key] = topic_settings(self._layers, overrides).log_config
        return self._configs[key]
