"""Hands over the leadership of a partition whose log is offline here, although the log directory is online.

The controller learns only of failed directories, not of single failed logs. So it would keep this broker as the leader
of a log that the broker cannot serve. To force an election, the broker assigns the replica to Kafka's special LOST
directory. Every controller treats a replica in that directory as offline.

The broker does this only while another replica is in sync. Otherwise there would be an unclean election, or the
partition would have no leader left to report the error to clients.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

from broker.metadata.partitions import PartitionRegistration
from broker.metadata.registrations import LOST_DIRECTORY
from broker.replication.publisher import AssignDirectory
from broker.replication.replica_manager import ReplicaManager
from protocol.ids import TopicPartition, Uuid

logger = logging.getLogger(__name__)


def has_successor(partition: PartitionRegistration, own_id: int, is_alive: Callable[[int], bool]) -> bool:
    """Whether another in-sync replica can lead."""
    others = (each for each in partition.isr if each != own_id)
    return any(is_alive(each) and partition.directory(each) != LOST_DIRECTORY for each in others)


class OfflineLeaders:
    def __init__(self, manager: ReplicaManager, assign_directory: AssignDirectory) -> None:
        self._manager = manager
        self._assign_directory = assign_directory
        self._requested: dict[tuple[Uuid, TopicPartition], Uuid] = {}
        """The partitions for which this broker has requested a new leader. An entry stays until the metadata shows the
        new leader, or until this broker withdraws the request.

        Each partition maps to the id of the directory that really holds the replica.
        """

    def hand_over(self) -> None:
        """Gives up the leadership of each partition whose log is offline here, if another in-sync replica can take
        over. Call this periodically.

        To force an election, the broker assigns its replica to Kafka's special LOST directory. If the broker can open
        the log after a restart, it assigns the replica to its real directory again.
        """
        manager = self._manager
        own_id = manager.fetchers.settings.broker_id
        earlier = self._requested
        self._requested = {}
        for name, topic_id, partition in manager.failed_logs():
            directory_id = partition.directory(own_id)
            if partition.leader != own_id or directory_id is None:
                continue
            is_requested = (topic_id, name) in earlier
            if has_successor(partition, own_id, manager.is_alive):
                self._requested[topic_id, name] = directory_id
                if not is_requested:
                    logger.warning("%s is offline here; another in-sync replica takes over as its leader", name)
                    self._assign_directory(topic_id, name.partition, LOST_DIRECTORY)
            elif is_requested:
                self._assign_directory(topic_id, name.partition, earlier[topic_id, name])
