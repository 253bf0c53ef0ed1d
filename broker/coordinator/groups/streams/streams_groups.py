"""Holds the streams groups of one coordinator shard, replays their records from the log, and describes the groups."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import STREAMS_RECORD_TYPES, Groups, GroupType
from broker.coordinator.groups.modern.modern_groups import ModernGroups
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.streams.description import DescribedGroup, describe_group
from broker.coordinator.groups.streams.heartbeats import StreamsHeartbeats, StreamsSessions
from broker.coordinator.groups.streams.rebalances import StreamsRebalancer
from broker.coordinator.groups.streams.records import RECORDS
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from broker.coordinator.groups.streams.topology import Topology
from broker.coordinator.runtime.shard import ShardTimers
from protocol.coordinator.streams_group import (
    StreamsGroupTopologyKey,
)


class StreamsGroups(ModernGroups[StreamsGroup, DescribedGroup]):
    record_types = decoded_record_types = STREAMS_RECORD_TYPES
    kind = GroupType.STREAMS
    records = RECORDS
    description_class = DescribedGroup

    def __init__(
        self,
        all_groups: Groups,
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
        counters: GroupCounters,
    ) -> None:
        super().__init__(all_groups)
        self._topics = topics
        self._unrecorded: StreamsGroup | None = None
        """A newly created group whose first record has not been replayed yet.

        Replay uses this object instead of creating another one, so the group's in-memory state is kept.
        """
        self.sessions = sessions = StreamsSessions(self.groups, topics, settings, timers)
        rebalances = StreamsRebalancer(self.groups, settings, timers, counters)
        self.heartbeats = StreamsHeartbeats(
            self.groups, all_groups, self._create, topics, rebalances, sessions, settings
        )

    def _create(self, group_id: str) -> StreamsGroup:
        self._unrecorded = StreamsGroup(group_id, self._topics)
        return self._unrecorded

    def _new_group(self, group_id: str) -> StreamsGroup:
        group, self._unrecorded = self._unrecorded, None
        return group if group is not None and group.group_id == group_id else StreamsGroup(group_id, self._topics)

    def _replay_other(self, group: StreamsGroup, key: Any, value: Any) -> None:
        if isinstance(key, StreamsGroupTopologyKey):
            group.topology = None if value is None else Topology(value)

    def _describe_group(self, group: StreamsGroup) -> DescribedGroup:
        return describe_group(group)

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for group in self.groups.values():
            group.endpoints.restart(now_ms)
        yield from super().finish_loading(now_ms)
