"""Metadata publishers that tell the coordinators when a topic is deleted, or a shard's leader changes. A shard is a
partition of a coordinator's internal topic.

The order of the publishers matters:

1. `ResignationPublisher` unloads the shards that this broker no longer leads, which fails their pending requests.
2. The replica manager gets the metadata change. Only now may it truncate those shards' logs or fetch from a new leader.
3. `ElectionPublisher` loads the shards that this broker has gained. By now, this broker leads their logs.

Counterpart: BrokerMetadataPublisher.updateCoordinator.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Protocol

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.metadata.topics_delta import LocalReplicaChanges
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.ids import Uuid


class Coordinator(Protocol):
    def on_election(self, partition: int, leader_epoch: int) -> None: ...

    def on_resignation(self, partition: int, leader_epoch: int | None) -> None: ...


class Startable(Protocol):
    def startup(self, partitions: int) -> None: ...


class TopicAwareCoordinator(Coordinator, Startable, Protocol):
    def on_topics_created(self, metadata_offset: int) -> None: ...

    def on_partitions_added(self) -> None: ...

    def on_topics_deleted(self, topics: Sequence[tuple[str, Uuid]]) -> None: ...


class ResignationPublisher:
    def __init__(self, broker_id: int, topic: str, coordinator: Coordinator) -> None:
        self._broker_id = broker_id
        self._topic = topic
        self._coordinator = coordinator

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        topics = delta.topics_delta
        if topics is None:
            return
        base = topics.image.by_name.get(self._topic)
        if base is not None and base.id in topics.deleted_topic_ids:
            for partition in base.partitions:
                self._coordinator.on_resignation(partition, None)
        changes = _local_changes(delta, self._broker_id, self._topic)
        for topic_partition, info in changes.followers.items():
            self._coordinator.on_resignation(topic_partition.partition, info.partition.leader_epoch)
        for topic_partition in changes.deletes:
            self._coordinator.on_resignation(topic_partition.partition, None)


class ElectionPublisher:
    def __init__(self, broker_id: int, topic: str, coordinator: Coordinator) -> None:
        self._broker_id = broker_id
        self._topic = topic
        self._coordinator = coordinator

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        changes = _local_changes(delta, self._broker_id, self._topic)
        for topic_partition, info in changes.elected_leaders.items():
            self._coordinator.on_election(topic_partition.partition, info.partition.leader_epoch)


class StartupPublisher:
    """Starts a coordinator when the first metadata image arrives. The coordinator is told how many partitions its
    internal topic has.

    If the topic does not exist yet, the configured count is passed, and the real count follows when the topic is
    created. This publisher must run before `ElectionPublisher`.
    """

    def __init__(self, topic: str, coordinator: Startable, partitions_configured: Callable[[], int]) -> None:
        self._topic = topic
        self._coordinator = coordinator
        self._partitions_configured = partitions_configured
        self._is_started = False
        self._topic_id: Uuid | None = None

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        topic = image.topics.by_name.get(self._topic)
        if topic is not None and topic.id != self._topic_id:
            self._topic_id = topic.id
            self._start(len(topic.partitions))
        elif not self._is_started:
            self._start(self._partitions_configured())

    def _start(self, partitions: int) -> None:
        self._is_started = True
        self._coordinator.startup(partitions)


class GroupTopicsPublisher(StartupPublisher):
    """Starts the group coordinator, and notifies it when topics are created, deleted or given more partitions."""

    def __init__(self, groups: TopicAwareCoordinator, partitions_configured: Callable[[], int]) -> None:
        super().__init__(GROUP_METADATA_TOPIC, groups, partitions_configured)
        self._groups = groups

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> None:
        super().on_metadata(delta, image, manifest)
        topics = delta.topics_delta
        if topics is None:
            return
        if any(not topic.image.partitions for topic in topics.changed.values()):
            self._groups.on_topics_created(image.offset)
        grown = (topic.image for topic in topics.changed.values() if topic.image.partitions)
        if any(len(image.topics.by_id[before.id].partitions) > len(before.partitions) for before in grown):
            self._groups.on_partitions_added()
        if topics.deleted_topic_ids:
            deleted = [(topics.image.by_id[topic_id].name, topic_id) for topic_id in topics.deleted_topic_ids]
            self._groups.on_topics_deleted(deleted)


def _local_changes(delta: MetadataDelta, broker_id: int, topic: str) -> LocalReplicaChanges:
    changes = LocalReplicaChanges()
    if delta.topics_delta is not None:
        for topic_delta in delta.topics_delta.changed.values():
            if topic_delta.name == topic:
                for _ in topic_delta.collect_local_changes(broker_id, changes):
                    pass
    return changes
