"""The consumer groups of a shard: what the log says of them, and their requests."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any

from broker.coordinator.groups.consumer.assignors.assignors import ASSIGNORS
from broker.coordinator.groups.consumer.classic_members import ClassicMembers
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup, ResolvedPattern
from broker.coordinator.groups.consumer.description import DescribedGroup, described_group
from broker.coordinator.groups.consumer.heartbeats import ConsumerHeartbeats
from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.consumer.pattern_search import PatternSearches
from broker.coordinator.groups.consumer.rebalances import ConsumerRebalancer
from broker.coordinator.groups.consumer.records import RECORD_TYPES, with_assignment, with_metadata
from broker.coordinator.groups.consumer.sessions import ConsumerSessions
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import Groups
from broker.coordinator.groups.modern.assignments import partitions_of
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from protocol.coordinator.group import (
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue,
    ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMetadataKey,
)
from protocol.errors import ErrorCode
from protocol.schema import Message


class ConsumerGroups:
    record_types = RECORD_TYPES
    decoded_record_types = RECORD_TYPES - {ConsumerGroupPartitionMetadataKey.SPEC.key}

    def __init__(
        self,
        all_groups: Groups,
        unsettled: set[str],
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
        new_id: Callable[[], str],
        counters: GroupCounters,
    ) -> None:
        """`all_groups` has those of other kinds as well; `unsettled` is that of the classic ones; `new_id` makes member
        ids."""
        self.groups: dict[str, ConsumerGroup] = {}
        self._all_groups = all_groups
        self._topics = topics
        self._settings = settings
        assignors = {name: ASSIGNORS[name] for name in settings.consumer_assignors}
        self.rebalances = ConsumerRebalancer(assignors, topics, settings, counters)
        self.sessions = ConsumerSessions(self.groups, unsettled, topics, settings, timers)
        self.classic_members = ClassicMembers(self.groups, topics, self.rebalances, self.sessions, settings, new_id)
        patterns = PatternSearches(self.groups, topics, settings, timers)
        self.heartbeats = ConsumerHeartbeats(
            self.groups, all_groups, self._new_group, topics, self.rebalances, self.sessions, patterns, settings, new_id
        )

    def _new_group(self, group_id: str) -> ConsumerGroup:
        return ConsumerGroup(group_id, self._topics, self._settings)

    # ---- the log

    def replay(self, key: Any, value: Any, timestamp_ms: int) -> None:
        group = self.groups.get(key.group_id)
        if group is None:
            if value is None:
                return
            group = self.groups[key.group_id] = self._new_group(key.group_id)
        match key:
            case ConsumerGroupMetadataKey() if value is None:
                del self.groups[group.group_id]
            case ConsumerGroupMetadataKey():
                group.replay_epoch(value, timestamp_ms)
            case ConsumerGroupMemberMetadataKey():
                _replay_member(group, key.member_id, value)
            case ConsumerGroupCurrentMemberAssignmentKey():
                _replay_current(group, key.member_id, value)
            case ConsumerGroupTargetAssignmentMemberKey():
                group.replay_target(key.member_id, None if value is None else partitions_of(value.topic_partitions))
            case ConsumerGroupTargetAssignmentMetadataKey():
                group.replay_assignment_epoch(value)
            case ConsumerGroupRegularExpressionKey():
                _replay_pattern(group, key.regular_expression, value)
            case ConsumerGroupPartitionMetadataKey():
                group.has_partition_metadata = value is not None

    def forget(self, group_id: str) -> None:
        self.groups.pop(group_id, None)

    def hard_state(self) -> dict[str, object]:
        return {group.group_id: group.hard_state() for group in self.groups.values()}

    # ---- requests

    def describe(self, group_ids: Iterable[str]) -> CoordinatorResult[list[DescribedGroup]]:
        described = []
        for group_id in group_ids:
            group = self.groups.get(group_id)
            if group is not None:
                described.append(described_group(group, self.rebalances.default_assignor, self._topics))
                continue
            what = "not found" if self._all_groups.get(group_id) is None else "is not a consumer group"
            error = ErrorCode.GROUP_ID_NOT_FOUND if group_id else ErrorCode.INVALID_GROUP_ID
            message = f"Group {group_id} {what}." if group_id else None
            described.append(DescribedGroup(group_id=group_id, error_code=error, error_message=message))
        return CoordinatorResult(described, saw=tuple(group.group_id for group in described))

    # ---- the shard's life

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for group in list(self.groups.values()):
            for member in list(group.members.values()):
                self.sessions.open(group.group_id, member)
                yield


def _replay_member(group: ConsumerGroup, member_id: str, value: Message | None) -> None:
    if value is None:
        group.remove(member_id)
        return
    assert isinstance(value, ConsumerGroupMemberMetadataValue)
    group.put(with_metadata(group.members.get(member_id) or ConsumerMember(member_id=member_id), value))


def _replay_current(group: ConsumerGroup, member_id: str, value: Message | None) -> None:
    member = group.members.get(member_id)
    if member is None:
        if value is None:
            return
        member = ConsumerMember(member_id=member_id)
    assert value is None or isinstance(value, ConsumerGroupCurrentMemberAssignmentValue)
    group.put(with_assignment(member, value))


def _replay_pattern(group: ConsumerGroup, pattern: str, value: Message | None) -> None:
    if value is None:
        group.put_pattern(pattern, None)
        return
    assert isinstance(value, ConsumerGroupRegularExpressionValue)
    group.put_pattern(pattern, ResolvedPattern(frozenset(value.topics), value.version, value.timestamp))
