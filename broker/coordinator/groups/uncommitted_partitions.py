"""Keeps a group from skipping records when the coordinator itself starts a rebalance.

After a rebalance, a consumer applies `auto.offset.reset` to each partition without a committed offset. That can skip
records. So `may_force_rebalance` spares most groups without commits. For other groups, a rebalance for added partitions
or lost records first tries to get an offset committed in each such partition:

- If the partition is empty, the coordinator commits its start offset.
- If the partition has records, the coordinator gives the group time to commit.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Set
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final, NamedTuple

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.members import COOPERATIVE_ASSIGNOR
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.offset_records import build_offset_record
from broker.coordinator.groups.offsets import OffsetAndMetadata, OffsetKey, OffsetStore
from broker.metadata.losses import Losses
from protocol.coordinator.serde import CoordinatorRecord
from protocol.ids import TopicPartition, Uuid

if TYPE_CHECKING:
    from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup

COMMIT_WAIT_MAX_MS: Final = 30_000
"""The maximum time for which the coordinator delays a rebalance so that the members can commit offsets.

Members may need a whole session timeout to reconnect. So the delay is the longest session timeout in the group, up to
this maximum. The maximum is needed because the members keep consuming during the delay, and will read the same records
again after the rebalance.
"""
OFFSETS_PER_CHECK_MAX: Final = 1000
"""The maximum number of empty partitions whose start offsets are committed together, in a single batch."""

type FindEmpty = Callable[[Iterable[TopicPartition]], asyncio.Future[dict[TopicPartition, int]]]
"""A function that finds the empty partitions among the given ones. It returns a future with their start offsets."""


class EmptyLookup(NamedTuple):
    """A query to partition leaders that finds out which partitions are empty.

    `topic_ids` has the topic id of each queried partition. `starts` is a future with the start offset of each empty
    one.
    """

    topic_ids: dict[TopicPartition, Uuid]
    starts: asyncio.Future[dict[TopicPartition, int]]


@dataclass(eq=False, repr=False)
class UncommittedPartitions:
    _store: OffsetStore
    _topics: TopicMetadataCache
    _losses: Losses
    _find_empty: FindEmpty

    def may_force_rebalance(self, group: ClassicGroup | ConsumerGroup, recreated: Set[str] = frozenset()) -> bool:
        """Whether the coordinator may rebalance a group for added partitions, lost records, or the topics that have
        just been `recreated`.

        An eager group without commits has its positions only in memory. So it is rebalanced only if it has none to
        lose: all its topics are new, or it has no partitions. A cooperative one loses nothing, but is left alone if its
        members find all of the recreated topics by themselves.
        """
        if self.has_commits(group):
            return True
        if not isinstance(group, ClassicGroup):  # All its members use the classic protocol.
            is_cooperative = group.classic_protocols.keys() == {COOPERATIVE_ASSIGNOR}
            return is_cooperative or not any(map(self._topics.name_of, group.owners))
        if recreated and recreated >= (group.subscribed_topics or set()):
            return True
        assigned = group.find_assigned()
        if not group.is_cooperative:
            return group.state is GroupState.STABLE and assigned is not None and not any(assigned.values())
        if not recreated or assigned is None or not group.validates_positions:
            return True
        return any(self._topics.count_partitions(name) > len(assigned.get(name, ())) for name in recreated)

    def has_commits(self, group: ClassicGroup | ConsumerGroup) -> bool:
        """Whether the group has committed an offset, even if that is pending, or was deleted with its topic."""
        by_topic = self._store.committed.by_group.get(group.group_id, {})
        # KafkaJS commits negative offsets for its resets, even if it commits nothing else.
        has_offsets = any(each.committed_offset >= 0 for stored in by_topic.values() for each in stored.values())
        return has_offsets or group.had_commits or group.group_id in self._store.open_producers

    def find(self, group: ClassicGroup) -> dict[TopicPartition, Uuid]:
        """Returns the subscribed partitions that have no committed offset, with their topic ids."""
        topics = filter(None, map(self._topics.image.by_name.get, sorted(group.subscribed_topics or ())))
        return {
            TopicPartition(topic.name, index): topic.id
            for topic in topics
            for index in topic.partitions
            if all(each.committed_offset < 0 for each in self._store.all_of(group.group_id, topic.name, index))
        }

    def look_up(self, missing: dict[TopicPartition, Uuid]) -> EmptyLookup:
        """Finds out which of these partitions are empty, by asking their leaders."""
        return EmptyLookup(missing, self._find_empty(missing))

    def commit_empty(
        self, group_id: str, lookup: EmptyLookup, missing: dict[TopicPartition, Uuid], now_ms: int
    ) -> list[CoordinatorRecord]:
        """Returns offset commit records for the group's empty partitions. Each record commits a partition's start
        offset.

        `missing` has the group's partitions without a committed offset, and only these are considered. `lookup` is a
        finished query that says which partitions are empty.

        In an empty partition, a consumer can only be at the start offset. So this commit is right for any
        `auto.offset.reset`. In a partition with records, the coordinator cannot know the member's position.
        """
        topic_ids, found = lookup
        starts = {} if found.cancelled() else found.result()
        partitions = [each for each in starts if missing.get(each) == topic_ids[each]]
        return [
            build_offset_record(
                OffsetKey(group_id, *each),
                OffsetAndMetadata(starts[each], topic_id=topic_ids[each]),
                self._losses.choose_commit_time(now_ms),
            )
            for each in partitions[:OFFSETS_PER_CHECK_MAX]
        ]


def choose_commit_wait_ms(group: ClassicGroup) -> int:
    """Returns how long the coordinator delays a rebalance so that the group's members can commit offsets."""
    return min(max((each.session_timeout_ms for each in group.members.values()), default=0), COMMIT_WAIT_MAX_MS)
