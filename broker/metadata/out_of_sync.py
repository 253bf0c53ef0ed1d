"""Tracks the peak number of out-of-sync replicas since the last sample. The console shows the peaks as a time series.

As a metadata publisher, the tracker sees every change. So it also notices an outage that begins and ends between two
samples.
"""

from __future__ import annotations

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.publishers import LoaderManifest
from protocol.ids import Uuid


class OutOfSyncReplicas:
    """Counts out-of-sync replicas. The count includes:

    - The replicas outside the ISR, in the partitions that this broker leads.
    - This broker's own replicas of leaderless partitions.
    """

    def __init__(self, node_id: int) -> None:
        self._node_id = node_id
        self._by_topic: dict[Uuid, dict[int, int]] = {}
        """The number of out-of-sync replicas by topic id and partition. Counts of zero are left out."""
        self._current = 0
        self._peak = 0

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        if delta.topics_delta is None:
            return
        changed = delta.topics_delta.changed
        replaced = [topic_id for topic_id, each in changed.items() if each.is_replaced_by_snapshot]
        for topic_id in (*delta.topics_delta.deleted_topic_ids, *replaced):
            self._current -= sum(self._by_topic.pop(topic_id, {}).values())
        for topic_id, topic in changed.items():
            counts = self._by_topic.pop(topic_id, {})
            for number, partition in topic.partition_changes.items():
                self._current -= counts.pop(number, 0)
                if count := self._count(partition):
                    counts[number] = count
                    self._current += count
            if counts:
                self._by_topic[topic_id] = counts
        self._peak = max(self._peak, self._current)

    def take_peak(self) -> int:
        """Returns the highest number of out-of-sync replicas since the previous call, and resets that peak."""
        peak, self._peak = max(self._peak, self._current), 0
        return peak

    def _count(self, partition: PartitionRegistration) -> int:
        if partition.leader == self._node_id:
            return len(partition.replicas) - len(partition.isr)
        return int(partition.leader < 0 and self._node_id in partition.replicas)
