"""The changes to topics between two metadata images, and their effect on the replicas of one broker.

`changed` holds a TopicDelta for each topic that was created or altered; `deleted_topic_ids` has the topics of the base
image that are gone. A topic that was deleted and recreated with the same name is in both: its old id is in
`deleted_topic_ids`, and its new id is in `changed`.

Counterpart: TopicsDelta, TopicDelta, LocalReplicaChanges.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator, Mapping
from typing import Final, NamedTuple

from broker.metadata.image import TopicImage, TopicsImage
from broker.metadata.partitions import PartitionRegistration
from protocol.ids import TopicIdPartition, TopicPartition, Uuid
from protocol.metadata.topics import (
    ClearElrRecord,
    PartitionChangeRecord,
    PartitionRecord,
    RemoveTopicRecord,
    TopicRecord,
)

DELETED_TOPICS_MAX: Final = 10_000
"""The maximum number of deleted topics whose last leader epoch is remembered. It equals the number of topics that one
request can delete."""


class PartitionInfo(NamedTuple):
    topic_id: Uuid
    partition: PartitionRegistration


class LocalReplicaChanges:
    """The changes to one broker's replicas.

    `leaders` has the changed partitions that the broker leads. Those with a new leader epoch are also in
    `elected_leaders`. `directory_ids` has the log directory of each replica that is new on this broker, or was assigned
    to another directory.
    """

    __slots__ = ("deletes", "directory_ids", "elected_leaders", "followers", "leaders")

    def __init__(self) -> None:
        self.deletes: dict[TopicPartition, Uuid] = {}
        self.elected_leaders: dict[TopicPartition, PartitionInfo] = {}
        self.leaders: dict[TopicPartition, PartitionInfo] = {}
        self.followers: dict[TopicPartition, PartitionInfo] = {}
        self.directory_ids: dict[TopicIdPartition, Uuid] = {}


class TopicDelta:
    """The changes to one topic. `image` is the topic before the changes. For a new topic, `image` has no partitions.

    `is_replaced_by_snapshot` is set if the topic already existed, and its changes come from a snapshot. The snapshot's
    partitions then replace all of the old ones.
    """

    __slots__ = ("image", "is_replaced_by_snapshot", "partition_changes", "removed_replicas")

    def __init__(self, image: TopicImage, *, is_replaced_by_snapshot: bool = False) -> None:
        self.image = image
        self.is_replaced_by_snapshot = is_replaced_by_snapshot
        self.partition_changes: dict[int, PartitionRegistration] = {}
        self.removed_replicas: set[tuple[int, int]] = set()
        """The (partition number, broker id) of each replica that a record in this delta has removed."""

    @property
    def name(self) -> str:
        return self.image.name

    @property
    def id(self) -> Uuid:
        return self.image.id

    @property
    def new_partitions(self) -> dict[int, PartitionRegistration]:
        known = self.image.partitions
        return {index: partition for index, partition in self.partition_changes.items() if index not in known}

    def partition(self, partition_id: int) -> PartitionRegistration | None:
        changed = self.partition_changes.get(partition_id)
        return self.image.partitions.get(partition_id) if changed is None else changed

    def replay_partition(self, record: PartitionRecord) -> None:
        self.partition_changes[record.partition_id] = PartitionRegistration.from_record(record)

    def replay_change(self, record: PartitionChangeRecord) -> None:
        previous = self.partition(record.partition_id)
        if previous is None:
            raise ValueError(f"change of the unknown partition {self.name}-{record.partition_id}")
        self.partition_changes[record.partition_id] = previous.merge(record)
        if record.replicas is not None:
            self.removed_replicas.update(
                (record.partition_id, each) for each in {*previous.replicas} - {*record.replicas}
            )

    def clear_elr(self) -> None:
        for partition_id in {**self.image.partitions, **self.partition_changes}:
            partition = self.partition(partition_id)
            assert partition is not None
            if partition.elr or partition.last_known_elr:
                change = PartitionChangeRecord(
                    partition_id=partition_id, topic_id=self.id, eligible_leader_replicas=[], last_known_elr=[]
                )
                self.partition_changes[partition_id] = partition.merge(change)

    def apply(self) -> TopicImage:
        kept = {} if self.is_replaced_by_snapshot else self.image.partitions
        return TopicImage(self.image.name, self.image.id, {**kept, **self.partition_changes})

    def collect_local_changes(self, broker_id: int, changes: LocalReplicaChanges) -> Iterator[None]:
        """Adds the changes that affect the replicas of broker `broker_id` to `changes`.

        Yields after each partition, to allow time slicing.
        """
        if self.is_replaced_by_snapshot:
            for partition_id, partition in self.image.partitions.items():
                if partition_id not in self.partition_changes and broker_id in partition.replicas:
                    changes.deletes[TopicPartition(self.name, partition_id)] = self.id
        for partition_id, partition in self.partition_changes.items():
            yield
            previous = self.image.partitions.get(partition_id)
            topic_partition = TopicPartition(self.name, partition_id)
            if broker_id not in partition.replicas:
                if previous is not None and broker_id in previous.replicas:
                    changes.deletes[topic_partition] = self.id
                continue
            if previous is None or previous.partition_epoch != partition.partition_epoch:
                info = PartitionInfo(self.id, partition)
                if partition.leader == broker_id:
                    changes.leaders[topic_partition] = info
                    if previous is None or previous.leader_epoch != partition.leader_epoch:
                        changes.elected_leaders[topic_partition] = info
                else:
                    changes.followers[topic_partition] = info
            directory = partition.directory(broker_id)
            if directory is not None and (previous is None or previous.directory(broker_id) != directory):
                changes.directory_ids[TopicIdPartition(self.id, self.name, partition_id)] = directory


class TopicsDelta:
    __slots__ = ("_created", "_deleted_epochs", "_removed", "changed", "deleted_topic_ids", "image")

    def __init__(self, image: TopicsImage) -> None:
        self.image = image
        self.changed: dict[Uuid, TopicDelta] = {}
        self.deleted_topic_ids: dict[Uuid, None] = {}  # This is a set that keeps its order.
        self._created: dict[str, Uuid] = {}
        self._removed: set[Uuid] = set()
        self._deleted_epochs: dict[str, int] | None = None

    def has_removed(self, topic_id: Uuid, partition: int, broker_id: int) -> bool:
        """Whether a record in this delta has removed the replica or its topic.

        This is True even if the replica or topic was created within the same delta.
        """
        topic = self.changed.get(topic_id)
        return topic_id in self._removed or (topic is not None and (partition, broker_id) in topic.removed_replicas)

    def replay_topic(self, record: TopicRecord) -> None:
        if record.topic_id in self.image.by_id and record.topic_id not in self.deleted_topic_ids:
            # Only a snapshot has a record of a topic that exists. It is compared with the topic before, so that
            # replicas that did not change are left alone.
            self.changed[record.topic_id] = TopicDelta(self.image.by_id[record.topic_id], is_replaced_by_snapshot=True)
            return
        self.changed[record.topic_id] = TopicDelta(TopicImage(record.name, record.topic_id))
        self._created[record.name] = record.topic_id

    def replay_partition(self, record: PartitionRecord) -> None:
        self._topic(record.topic_id).replay_partition(record)

    def replay_partition_change(self, record: PartitionChangeRecord) -> None:
        self._topic(record.topic_id).replay_change(record)

    def replay_remove_topic(self, record: RemoveTopicRecord) -> str:
        """Removes the topic. Returns the topic's name, so that the caller can remove its configuration too."""
        topic_id = record.topic_id
        self._removed.add(topic_id)
        changed = self.changed.pop(topic_id, None)
        base = self.image.by_id.get(topic_id)
        if base is not None and topic_id not in self.deleted_topic_ids:
            self.deleted_topic_ids[topic_id] = None
        elif changed is None:
            raise ValueError(f"removal of an unknown topic with id {topic_id.hex()}")
        topic = base if changed is None else changed.apply()
        assert topic is not None
        if self._created.get(topic.name) == topic_id:
            del self._created[topic.name]
        self._remember_epoch(topic)
        return topic.name

    def _remember_epoch(self, topic: TopicImage) -> None:
        if self._deleted_epochs is None:
            self._deleted_epochs = dict(self.image.deleted_epochs)
        epochs = self._deleted_epochs
        earlier = epochs.pop(topic.name, 0)
        epochs[topic.name] = max([earlier, *(each.leader_epoch for each in topic.partitions.values())])
        if len(epochs) > DELETED_TOPICS_MAX:
            del epochs[next(iter(epochs))]

    def replace_deleted_epochs(self, epochs: Mapping[str, int]) -> None:
        self._deleted_epochs = dict(epochs)

    def replay_clear_elr(self, record: ClearElrRecord) -> None:
        if record.topic_name:
            self._topic(self._live_topic_id(record.topic_name)).clear_elr()
            return
        for topic_id in self.image.by_id:
            if topic_id not in self.deleted_topic_ids:
                self._topic(topic_id).clear_elr()
        for topic_id in self._created.values():
            self._topic(topic_id).clear_elr()

    def finish_snapshot(self) -> None:
        if self._deleted_epochs is None and self.image.deleted_epochs:
            self._deleted_epochs = {}
        for topic_id in self.image.by_id:
            if topic_id not in self.changed:
                self.deleted_topic_ids[topic_id] = None

    def apply(self) -> Generator[None, None, TopicsImage]:
        """Returns a new image of the topics, with the changes applied. Yields after each topic, so that the caller can
        pause."""
        if not self.changed and not self.deleted_topic_ids and self._deleted_epochs is None:
            return self.image
        by_id, by_name = dict(self.image.by_id), dict(self.image.by_name)
        for topic_id in self.deleted_topic_ids:
            del by_name[by_id.pop(topic_id).name]
            yield
        for topic_id, delta in self.changed.items():
            topic = delta.apply()
            by_id[topic_id] = topic
            by_name[topic.name] = topic
            yield
        epochs = self.image.deleted_epochs if self._deleted_epochs is None else dict(self._deleted_epochs)
        return TopicsImage(by_name, by_id, epochs)

    def local_changes(self, broker_id: int) -> LocalReplicaChanges:
        changes = LocalReplicaChanges()
        for _ in self.collect_local_changes(broker_id, changes):
            pass
        return changes

    def collect_local_changes(self, broker_id: int, changes: LocalReplicaChanges) -> Iterator[None]:
        """Adds the changes that affect the replicas of broker `broker_id` to `changes`.

        Yields after each partition, to allow time slicing.
        """
        for delta in self.changed.values():
            yield from delta.collect_local_changes(broker_id, changes)
        for topic_id in self.deleted_topic_ids:
            topic = self.image.by_id[topic_id]
            for partition_id, partition in topic.partitions.items():
                yield
                if broker_id in partition.replicas:
                    changes.deletes[TopicPartition(topic.name, partition_id)] = topic_id

    @property
    def size(self) -> int:
        """The number of changed partitions, including those of deleted topics."""
        changed = sum(len(delta.partition_changes) for delta in self.changed.values())
        return changed + sum(len(self.image.by_id[topic_id].partitions) for topic_id in self.deleted_topic_ids)

    def _topic(self, topic_id: Uuid) -> TopicDelta:
        delta = self.changed.get(topic_id)
        if delta is None:
            base = self.image.by_id.get(topic_id)
            if base is None or topic_id in self.deleted_topic_ids:
                raise ValueError(f"change of an unknown topic with id {topic_id.hex()}")
            delta = self.changed[topic_id] = TopicDelta(base)
        return delta

    def _live_topic_id(self, name: str) -> Uuid:
        created = self._created.get(name)
        if created is not None:
            return created
        base = self.image.by_name.get(name)
        if base is None or base.id in self.deleted_topic_ids:
            raise ValueError(f"no topic named {name}")
        return base.id
