"""Manages a shard's consumer groups: replays their `__consumer_offsets` records, and handles their requests."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import Any, Final

from broker.coordinator.groups.consumer.assignors.assignors import ASSIGNORS
from broker.coordinator.groups.consumer.classic_members import ClassicMembers
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup, ResolvedPattern
from broker.coordinator.groups.consumer.heartbeats import ConsumerHeartbeats
from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.consumer.pattern_search import PatternSearches
from broker.coordinator.groups.consumer.rebalances import ConsumerRebalancer, WithholdPartitions
from broker.coordinator.groups.consumer.records import RECORD_TYPES, RECORDS
from broker.coordinator.groups.consumer.sessions import ConsumerSessions
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import Groups, GroupType
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from broker.coordinator.groups.modern.modern_groups import ModernGroups
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import ShardTimers
from protocol.coordinator.group import (
    ConsumerGroupPartitionMetadataKey,
)
from protocol.coordinator.partitioning import table_position
from protocol.ids import Uuid
from protocol.messages.consumer_group_describe import ConsumerGroupDescribeResponse

DescribedGroup = ConsumerGroupDescribeResponse.DescribedGroup

CLASSIC_MEMBER: Final = 0
CONSUMER_MEMBER: Final = 1


class ConsumerGroups(ModernGroups[ConsumerGroup, DescribedGroup]):
    record_types = RECORD_TYPES
    decoded_record_types = RECORD_TYPES - {ConsumerGroupPartitionMetadataKey.SPEC.key}
    kind = GroupType.CONSUMER
    records = RECORDS
    description_class = DescribedGroup
    sessions: ConsumerSessions

    def __init__(
        self,
        all_groups: Groups,
        member_epochs: dict[str, dict[str, int]],
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
        new_id: Callable[[], str],
        counters: GroupCounters,
        withhold: WithholdPartitions,
        may_force_rebalance: Callable[[ConsumerGroup], bool],
    ) -> None:
        """Creates a shard's empty set of consumer groups.

        `member_epochs` is shared with `ClassicGroups`, for downgrades. `new_id` generates member ids.
        """
        super().__init__(all_groups)
        self._topics = topics
        self._settings = settings
        assignors = {name: ASSIGNORS[name] for name in settings.consumer_assignors}
        self.rebalances = ConsumerRebalancer(assignors, topics, settings, counters, withhold)
        self.sessions = ConsumerSessions(self.groups, member_epochs, topics, settings, timers)
        self.classic_members = ClassicMembers(
            self.groups, topics, self.rebalances, self.sessions, settings, new_id, may_force_rebalance
        )
        patterns = PatternSearches(self.groups, topics, settings, timers)
        self.heartbeats = ConsumerHeartbeats(
            self.groups, all_groups, self._new_group, topics, self.rebalances, self.sessions, patterns, settings, new_id
        )

    def _new_group(self, group_id: str) -> ConsumerGroup:
        return ConsumerGroup(group_id, self._topics, self._settings)

    def _replay_other(self, group: ConsumerGroup, key: Any, value: Any) -> None:
        if isinstance(key, ConsumerGroupPartitionMetadataKey):
            group.has_partition_metadata = value is not None
        elif value is None:
            group.put_pattern(key.regular_expression, None)
        else:
            resolved = ResolvedPattern(frozenset(value.topics), value.version, value.timestamp)
            group.put_pattern(key.regular_expression, resolved)

    def _describe_group(self, group: ConsumerGroup) -> DescribedGroup:
        return describe_group(group, self.rebalances.default_assignor, self._topics)


def describe_group(group: ConsumerGroup, default_assignor: str, topics: TopicMetadataCache) -> DescribedGroup:
    return DescribedGroup(
        group_id=group.group_id,
        group_state=group.state_name,
        group_epoch=group.epoch,
        assignment_epoch=group.assignment_epoch,
        assignor_name=group.preferred_assignor(default_assignor),
        members=[
            _describe_member(group, group.members[each], topics) for each in sorted(group.members, key=table_position)
        ],
    )


def _describe_member(
    group: ConsumerGroup, member: ConsumerMember, topics: TopicMetadataCache
) -> ConsumerGroupDescribeResponse.Member:
    return ConsumerGroupDescribeResponse.Member(
        member_id=member.member_id,
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        member_epoch=member.epoch,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topics),
        subscribed_topic_regex=member.pattern,
        assignment=_assignment(topics, member.assigned, member.revoking),
        target_assignment=_assignment(topics, group.target.get(member.member_id, NOTHING_ASSIGNED)),
        member_type=CONSUMER_MEMBER if member.classic is None else CLASSIC_MEMBER,
    )


def _assignment(
    topics: TopicMetadataCache, *assigned: Mapping[Uuid, Collection[int]]
) -> ConsumerGroupDescribeResponse.Assignment:
    """Builds an assignment for ConsumerGroupDescribe, leaving out deleted topics."""
    listed = []
    for topic_id in sorted({topic_id for each in assigned for topic_id in each}):
        name = topics.name_of(topic_id)
        if name is not None:
            partitions = sorted(partition for each in assigned for partition in each.get(topic_id, ()))
            listed.append(
                ConsumerGroupDescribeResponse.TopicPartitions(topic_id=topic_id, topic_name=name, partitions=partitions)
            )
    return ConsumerGroupDescribeResponse.Assignment(topic_partitions=listed)
