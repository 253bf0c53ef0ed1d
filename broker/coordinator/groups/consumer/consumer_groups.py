"""The consumer groups of a shard: what the log says of them, and their requests."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from broker.coordinator.groups.consumer.assignors.assignors import ASSIGNORS
from broker.coordinator.groups.consumer.classic_members import ClassicMembers
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup, ResolvedPattern
from broker.coordinator.groups.consumer.description import DescribedGroup, described_group
from broker.coordinator.groups.consumer.heartbeats import ConsumerHeartbeats
from broker.coordinator.groups.consumer.pattern_search import PatternSearches
from broker.coordinator.groups.consumer.rebalances import ConsumerRebalancer
from broker.coordinator.groups.consumer.records import RECORD_TYPES, RECORDS
from broker.coordinator.groups.consumer.sessions import ConsumerSessions
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import Groups, GroupType
from broker.coordinator.groups.modern.modern_groups import ModernGroups
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import ShardTimers
from protocol.coordinator.group import (
    ConsumerGroupPartitionMetadataKey,
)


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
    ) -> None:
        """`member_epochs` is that of `ClassicGroups`. `new_id` makes member ids."""
        super().__init__(all_groups)
        self._topics = topics
        self._settings = settings
        assignors = {name: ASSIGNORS[name] for name in settings.consumer_assignors}
        self.rebalances = ConsumerRebalancer(assignors, topics, settings, counters)
        self.sessions = ConsumerSessions(self.groups, member_epochs, topics, settings, timers)
        self.classic_members = ClassicMembers(self.groups, topics, self.rebalances, self.sessions, settings, new_id)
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
        return described_group(group, self.rebalances.default_assignor, self._topics)
