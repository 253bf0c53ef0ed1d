"""Reports this broker's log end offsets to the controller, for partitions that have no leader.

`LogReporter` is a metadata publisher, and must run after `ReplicaPublisher`. `broker/controller/longest_log.py` uses
the reports.
"""

from __future__ import annotations

from collections.abc import Callable
from itertools import islice
from typing import Final

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage
from broker.metadata.losses import Losses
from broker.metadata.partitions import PartitionRegistration
from broker.metadata.publishers import LoaderManifest
from broker.replication.replica import Replica
from broker.replication.replica_manager import ReplicaManager
from protocol.extensions.log_recovery import REPORTED_EPOCHS_MAX, UNKNOWN, LogReport, LogReports, RecoveryStatus
from protocol.ids import Uuid
from protocol.internal_topics import COORDINATOR_TOPICS

STATUS_PARTITIONS_MAX: Final = 60
"""The maximum number of leaderless partitions in the broker's recovery status.

The status must fit into one string of a DescribeConfigs response, even with the longest topic names.
"""


class LogReporter:
    def __init__(self, node_id: int, replicas: ReplicaManager, losses: Losses, on_change: Callable[[], None]) -> None:
        self._node_id = node_id
        self._replicas = replicas
        self._losses = losses
        self._on_change = on_change
        self._image = EMPTY_IMAGE
        self._wanted: dict[tuple[Uuid, int], PartitionRegistration] = {}

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        self._image = image
        topics = delta.topics_delta
        if topics is None:
            return
        if topics.deleted_topic_ids:
            self._wanted = {key: each for key, each in self._wanted.items() if key[0] in image.topics.by_id}
        for topic in topics.changed.values():
            for index, partition in topic.partition_changes.items():
                if self._is_wanted(partition):
                    self._wanted[topic.id, index] = partition
                    self._on_change()
                elif self._wanted:
                    self._wanted.pop((topic.id, index), None)

    def _is_wanted(self, partition: PartitionRegistration) -> bool:
        if partition.leader == self._node_id:
            return bool(partition.losses) and partition.losses[-1].end_offset == UNKNOWN
        return not partition.has_leader and self._node_id in partition.replicas

    def reports(self) -> LogReports | None:
        is_active = self._image.cluster.is_active(self._node_id)
        logs = []
        for key, partition in self._wanted.items():
            replica = self._replicas.by_id.get(key)
            if replica is None or replica.state.leader_epoch != partition.leader_epoch:
                continue
            # After a clean stop, the controller elects an eligible replica when it unfences the broker.
            if is_active or self._node_id not in partition.elr:
                logs.append(_report(replica, partition))
        return LogReports(self._time_ms(), logs) if logs else None

    def _time_ms(self) -> int:
        """Returns the wall-clock timestamp to put in this broker's report of its log end offsets.

        After a boot, the clock may be behind if it has no battery. So the result is never earlier than these times:

        - the timestamp of the newest record in this broker's coordinator logs;
        - the time of the latest leader election that may have lost records, in any partition.
        """
        logs = (each.log for each in self._replicas if each.topic_partition.topic in COORDINATOR_TOPICS)
        written_ms = max((segment.max_timestamp or 0 for log in logs for segment in log.segments[-2:]), default=0)
        return max(self._replicas.clock.wall_ms(), written_ms, self._losses.latest_ms + 1)

    def status(self) -> RecoveryStatus:
        replicas = (self._replicas.by_id.get(key) for key, each in self._wanted.items() if not each.has_leader)
        ordered = sorted(filter(None, replicas), key=lambda each: each.topic_partition.topic in COORDINATOR_TOPICS)
        ends = {str(each.topic_partition): each.log.log_end_offset for each in islice(ordered, STATUS_PARTITIONS_MAX)}
        return RecoveryStatus(adjustments=self._losses.describe_adjustments(), end_offsets=ends)


def _report(replica: Replica, partition: PartitionRegistration) -> LogReport:
    log = replica.log
    if partition.has_leader:
        epoch, end_offset = partition.losses[-1].leader_epoch, log.producer_state.surviving_end
    else:
        epoch, end_offset = partition.leader_epoch, log.log_end_offset
    # Only damage gives a batch an epoch that the partition has not reached.
    epochs = [each for each in log.leader_epochs.entries if each.epoch <= partition.leader_epoch]
    last_epoch = max((each.epoch for each in epochs if each.start_offset < end_offset), default=UNKNOWN)
    tail, suspect_end = log.unconfirmed_tail, UNKNOWN
    if tail is not None and (tail.is_suspect or tail.leader_epoch > partition.leader_epoch):
        suspect_end = end_offset - tail.gap
    index = replica.topic_partition.partition
    return LogReport(
        replica.topic_id, index, epoch, last_epoch, end_offset, tuple(epochs[-REPORTED_EPOCHS_MAX:]), suspect_end
    )
