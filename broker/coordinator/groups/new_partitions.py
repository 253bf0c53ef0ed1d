"""Commits offset 0 in a topic's new partitions, on behalf of the running groups that read the topic.

Consumers find a new partition up to minutes after producers do. Without a committed offset they begin at
`auto.offset.reset`, by default the log end. They then skip the records that were written before they found the
partition. This happens in Apache Kafka (KAFKA-20539).

A group gets these commits on two conditions:

1. Its members are subscribed to the topic when the partitions are added.
2. It has committed in that topic before.

Without the second condition, a group that never commits would return to offset 0 at every restart. An offset that the
group has committed itself is never replaced, even while it is pending in a transaction.

The commits are written in the background. If an OffsetFetch arrives first, the commits for the requested partitions are
written immediately, so no member finds them missing. Two cases need special handling:

- The group moves to another coordinator while partitions are being added. The new coordinator writes the commits only
  if it has seen the partitions being added (topic_growth.py). It skips a group that is already assigned any of the new
  partitions.
- A member learns of a partition from another broker before the coordinator does. The member's OffsetFetch returns 0.
  The commit is written once the coordinator's metadata has the partition.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import islice
from typing import TYPE_CHECKING, Final, cast

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.members import subscribed_topics
from broker.coordinator.groups.group import Group, Groups, GroupType
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.offset_records import build_offset_record
from broker.coordinator.groups.offsets import OffsetAndMetadata, OffsetKey, OffsetStore, is_valid_for
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.stale_commits import FetchedTopic
from broker.coordinator.groups.topic_growth import AddedPartitions, TopicGrowth
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from broker.metadata.losses import Losses
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode
from protocol.ids import Uuid

if TYPE_CHECKING:
    from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
    from broker.coordinator.groups.streams.streams_group import StreamsGroup

logger = logging.getLogger(__name__)

TIMER_KEY: Final = ("commit-new-partitions",)
START_OFFSET: Final = 0
OFFSETS_PER_WRITE_MAX: Final = 200
RETRY_MS: Final = 1000


class NewPartitionCommits:
    """Commits offset 0 in a topic's newly added partitions, on behalf of one shard's groups that read the topic."""

    def __init__(
        self,
        groups: Groups,
        store: OffsetStore,
        topics: TopicMetadataCache,
        growth: TopicGrowth,
        settings: GroupSettings,
        losses: Losses,
        timers: ShardTimers,
    ) -> None:
        self._groups = groups
        self._store = store
        self._topics = topics
        self._growth = growth
        self._settings = settings
        self._losses = losses
        self._timers = timers
        self._due: dict[str, list[AddedPartitions]] = {}
        """By group id, the newly added partitions in which offset 0 may still have to be committed."""

    def is_due(self, group_id: str) -> bool:
        """Whether offset 0 still has to be committed for the group in a newly added partition.

        If so, a rebalance of the group should wait for that commit.
        """
        self._growth.refresh()
        return next(self._find_writable(group_id), None) is not None

    # ---- which groups

    def on_partitions_added(self, additions: Sequence[AddedPartitions]) -> None:
        by_topic = _index_by_topic(additions)
        for group_id in self._store.committed.by_group:
            for added in self._select_covered(group_id, by_topic):
                self._add(group_id, added)

    def finish_loading(self) -> Iterator[None]:
        """Schedules commits of offset 0 in recently added partitions, in case the previous coordinator missed them.

        This runs after the shard is loaded. Only groups that were running before the partitions were added should get
        these commits. Groups that started later should follow `auto.offset.reset`.

        A group that started later would have been assigned the new partitions from its start. So this method skips any
        group that is already assigned one of the new partitions.
        """
        by_topic = _index_by_topic(self._growth.list_recent())
        for group_id in list(self._store.committed.by_group) if by_topic else ():
            for added in self._select_covered(group_id, by_topic):
                assigned = self._find_assigned(group_id, added.topic)
                if assigned is not None and not any(index in added.indexes for index in assigned):
                    self._add(group_id, added)
            yield

    def _select_covered(self, group_id: str, by_topic: dict[str, list[AddedPartitions]]) -> list[AddedPartitions]:
        return [
            added
            for topic in self._store.committed.by_group.get(group_id, ())
            for added in by_topic.get(topic, ())
            if self._is_covered(group_id, topic, added.topic_id)
        ]

    def _is_covered(self, group_id: str, topic: str, topic_id: Uuid) -> bool:
        group = self._groups.get(group_id)
        return (
            self._settings.commits_new_partitions()
            and group is not None
            and topic in _find_subscribed(group)
            and self._has_committed(group_id, topic, topic_id)
        )

    def _has_committed(self, group_id: str, topic: str, topic_id: Uuid) -> bool:
        # KafkaJS commits negative offsets for its resets, even if it commits nothing else.
        stored = self._store.committed.by_group.get(group_id, {}).get(topic, {})
        return any(each.committed_offset >= 0 and is_valid_for(each.topic_id, topic_id) for each in stored.values())

    def _find_assigned(self, group_id: str, topic: str) -> Collection[int] | None:
        """Returns the partitions of a topic that are assigned to the group's members.

        For consumer and streams groups, this uses the target assignment. Returns None if the assignment cannot be
        determined.
        """
        group = self._groups.get(group_id)
        if isinstance(group, ClassicGroup):
            by_topic = group.find_assigned()
            return None if by_topic is None else by_topic.get(topic, ())
        if group is not None and group.kind is GroupType.CONSUMER:
            topic_id, targets = self._topics.id_of(topic), cast("ConsumerGroup", group).target.values()
            return None if topic_id is None else {index for each in targets for index in each.get(topic_id, ())}
        streams = cast("StreamsGroup", group)
        reader = None if streams.topology is None else streams.topology.readers.get(topic)
        return {index for each in streams.target.values() for name, index in each.active if name == reader}

    def _add(self, group_id: str, added: AddedPartitions) -> None:
        due = self._due.setdefault(group_id, [])
        if added not in due:
            due.append(added)
            self._timers.schedule(TIMER_KEY, 0, self._write)
            logger.info(
                "group %s will read the new partitions of %s from their beginning (%d added)",
                group_id,
                added.topic,
                len(added.indexes),
            )

    # ---- writing

    def _list_due(self, group_id: str) -> list[AddedPartitions]:
        """Returns the newly added partitions in which the group may still need a commit of offset 0.

        The group may already have an offset in some of these partitions. The result leaves out deleted topics, and
        topics in which the group no longer has any offsets.
        """
        return [
            added
            for added in self._due.get(group_id, ())
            if self._topics.id_of(added.topic) == added.topic_id
            and self._has_committed(group_id, added.topic, added.topic_id)
        ]

    def _find_missing(self, group_id: str) -> Iterator[tuple[OffsetKey, Uuid]]:
        """Yields (offset key, topic id) for each newly added partition in which the group still has no stored
        offset.
        """
        for added in self._list_due(group_id):
            for index in added.indexes:
                key = OffsetKey(group_id, added.topic, index)
                if not self._is_stored(key, added.topic_id):
                    yield key, added.topic_id

    def _find_writable(self, group_id: str) -> Iterator[tuple[OffsetKey, Uuid]]:
        # A later record would override the offset of a transaction. If that aborts, the commit is still needed.
        return (each for each in self._find_missing(group_id) if not self._store.has_pending(*each[0]))

    def _is_stored(self, key: OffsetKey, topic_id: Uuid) -> bool:
        stored = self._store.committed.get(*key)
        return stored is not None and is_valid_for(stored.topic_id, topic_id)

    def _build_record(self, key: OffsetKey, topic_id: Uuid, now_ms: int) -> CoordinatorRecord:
        offset = OffsetAndMetadata(START_OFFSET, topic_id=topic_id)
        return build_offset_record(key, offset, self._losses.choose_commit_time(now_ms))

    def _write(self, now_ms: int) -> CoordinatorResult[None]:
        """Commits offset 0 in up to `OFFSETS_PER_WRITE_MAX` newly added partitions, and forgets the groups that need no
        more commits.
        """
        records: list[CoordinatorRecord] = []
        for group_id in list(self._due):
            if len(records) >= OFFSETS_PER_WRITE_MAX:
                break
            if next(self._find_missing(group_id), None) is None:
                del self._due[group_id]
            writable = islice(self._find_writable(group_id), OFFSETS_PER_WRITE_MAX - len(records))
            records += [self._build_record(key, topic_id, now_ms) for key, topic_id in writable]

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if self._due:
                self._timers.schedule(TIMER_KEY, 0 if records and not error else RETRY_MS, self._write)

        return CoordinatorResult(None, records, waits_for_commit_of=(), is_atomic=False, on_done=on_done)

    # ---- reading

    def fill_missing_offsets(
        self, group_id: str, topics: Iterable[FetchedTopic], now_ms: int
    ) -> list[CoordinatorRecord]:
        """Changes an OffsetFetch response so that the group starts reading newly added partitions at offset 0.

        Returns the offset records that must be stored before that response is sent.
        """
        records: dict[OffsetKey, CoordinatorRecord] = {}
        for topic in topics:
            missing = [each for each in topic.partitions if each.committed_offset < 0 and not each.error_code]
            known = self._topics.image.by_name.get(topic.name) if missing else None
            if known is None:
                continue
            self._growth.refresh()
            due = [added.indexes for added in self._list_due(group_id) if added.topic == topic.name]
            early: Collection[int] = ()
            is_beyond = any(each.partition_index >= len(known.partitions) for each in missing)
            if is_beyond and self._is_covered(group_id, topic.name, known.id):
                early = set(self._find_assigned(group_id, topic.name) or ()) - known.partitions.keys()
            for each in missing if due or early else ():
                key = OffsetKey(group_id, topic.name, each.partition_index)
                if self._is_stored(key, known.id):
                    continue
                if any(key.partition in indexes for indexes in due):
                    each.committed_offset = START_OFFSET
                    if not self._store.has_pending(*key):
                        records[key] = self._build_record(key, known.id, now_ms)
                elif key.partition in early:
                    each.committed_offset = START_OFFSET
        return list(records.values())


def _index_by_topic(additions: Iterable[AddedPartitions]) -> dict[str, list[AddedPartitions]]:
    by_topic: dict[str, list[AddedPartitions]] = {}
    for added in additions:
        by_topic.setdefault(added.topic, []).append(added)
    return by_topic


def _find_subscribed(group: Group) -> Collection[str]:
    """Returns the topics that the group's members are known to subscribe to.

    This differs from `Group.is_subscribed_to`, which is true for every topic if the subscriptions are unknown.
    """
    if group.is_empty:
        return ()
    if isinstance(group, ClassicGroup):
        topics = group.subscribed_topics or frozenset()
        if group.is_consumer_group and group.state is GroupState.PREPARING_REBALANCE:
            # `subscribed_topics` is that of the previous generation.
            joining = (metadata for member in group.members.values() for _, metadata in member.protocols[:1])
            return topics | (subscribed_topics(joining) or frozenset())
        return topics
    if group.kind is GroupType.CONSUMER:
        return cast("ConsumerGroup", group).subscribers
    if group.kind is GroupType.STREAMS and (topology := cast("StreamsGroup", group).topology) is not None:
        return topology.readers
    return ()
