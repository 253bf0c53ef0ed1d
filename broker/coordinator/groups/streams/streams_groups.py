"""The streams groups of a shard: their records in the log, and their requests."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any

from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import STREAMS_RECORD_TYPES, Groups
from broker.coordinator.groups.modern.modern_group import NO_ASSIGNMENT_EPOCH
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.streams.description import DescribedGroup, described_group
from broker.coordinator.groups.streams.heartbeats import StreamsHeartbeats
from broker.coordinator.groups.streams.members import StreamsMember
from broker.coordinator.groups.streams.rebalances import StreamsRebalancer
from broker.coordinator.groups.streams.records import with_assignment, with_metadata
from broker.coordinator.groups.streams.sessions import StreamsSessions
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from broker.coordinator.groups.streams.tasks import Tasks
from broker.coordinator.groups.streams.topology import Topology
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from protocol.coordinator.streams_group import (
    StreamsGroupCurrentMemberAssignmentKey,
    StreamsGroupMemberMetadataKey,
    StreamsGroupMetadataKey,
    StreamsGroupTargetAssignmentMemberKey,
    StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTopologyKey,
)
from protocol.errors import ErrorCode


class StreamsGroups:
    record_types = decoded_record_types = STREAMS_RECORD_TYPES

    def __init__(
        self,
        all_groups: Groups,
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
        counters: GroupCounters,
    ) -> None:
        """`all_groups` has those of other kinds as well."""
        self.groups: dict[str, StreamsGroup] = {}
        self._all_groups = all_groups
        self._topics = topics
        self._unrecorded: StreamsGroup | None = None
        """The group that the last first member has made. It keeps its soft state when its records are replayed."""
        self._sessions = StreamsSessions(self.groups, settings, timers)
        rebalances = StreamsRebalancer(self.groups, settings, timers, counters)
        self.heartbeats = StreamsHeartbeats(
            self.groups, all_groups, self._new_group, topics, rebalances, self._sessions, settings
        )

    def _new_group(self, group_id: str) -> StreamsGroup:
        self._unrecorded = StreamsGroup(group_id, self._topics)
        return self._unrecorded

    # ---- the log

    def replay(self, key: Any, value: Any, timestamp_ms: int) -> None:
        group = self.groups.get(key.group_id)
        if group is None:
            if value is None:
                return
            group, self._unrecorded = self._unrecorded, None
            if group is None or group.group_id != key.group_id:
                group = StreamsGroup(key.group_id, self._topics)
            self.groups[key.group_id] = group
        if value is None:
            self._replay_tombstone(group, key)
        else:
            _replay_value(group, key, value, timestamp_ms)

    def _replay_tombstone(self, group: StreamsGroup, key: Any) -> None:
        match key:
            case StreamsGroupMetadataKey():
                del self.groups[group.group_id]
            case StreamsGroupTopologyKey():
                group.topology = None
            case StreamsGroupMemberMetadataKey():
                group.remove(key.member_id)
            case StreamsGroupCurrentMemberAssignmentKey() if key.member_id in group.members:
                group.put(with_assignment(group.members[key.member_id], None))
            case StreamsGroupTargetAssignmentMemberKey():
                group.target.pop(key.member_id, None)
            case StreamsGroupTargetAssignmentMetadataKey():
                group.assignment_epoch, group.assigned_ms = NO_ASSIGNMENT_EPOCH, 0

    def forget(self, group_id: str) -> None:
        self.groups.pop(group_id, None)

    def hard_state(self) -> dict[str, object]:
        return {group.group_id: group.hard_state() for group in self.groups.values()}

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for group in list(self.groups.values()):
            group.endpoints.restart(now_ms)
            for member in list(group.members.values()):
                self._sessions.open(group.group_id, member)
                yield

    # ---- requests

    def describe(self, group_ids: Iterable[str]) -> CoordinatorResult[list[DescribedGroup]]:
        described = [self._describe(group_id) for group_id in group_ids]
        return CoordinatorResult(described, saw=tuple(group.group_id for group in described))

    def _describe(self, group_id: str) -> DescribedGroup:
        if group_id in self.groups:
            return described_group(self.groups[group_id])
        if not group_id:
            return DescribedGroup(error_code=ErrorCode.INVALID_GROUP_ID)
        what = "not found" if self._all_groups.get(group_id) is None else "is not a streams group"
        message = f"Group {group_id} {what}."
        return DescribedGroup(group_id=group_id, error_code=ErrorCode.GROUP_ID_NOT_FOUND, error_message=message)


def _replay_value(group: StreamsGroup, key: Any, value: Any, timestamp_ms: int) -> None:
    match key:
        case StreamsGroupMetadataKey():
            group.metadata, group.recorded_ms = value, timestamp_ms
            group.epoch, group.metadata_hash = value.epoch, value.metadata_hash
        case StreamsGroupTopologyKey():
            group.topology = Topology(value)
        case StreamsGroupMemberMetadataKey():
            group.put(with_metadata(_member(group, key.member_id), value))
        case StreamsGroupCurrentMemberAssignmentKey():
            group.put(with_assignment(_member(group, key.member_id), value))
        case StreamsGroupTargetAssignmentMemberKey():
            group.target[key.member_id] = Tasks.of(value.active_tasks, value.standby_tasks, value.warmup_tasks)
        case StreamsGroupTargetAssignmentMetadataKey():
            group.assignment_epoch, group.assigned_ms = value.assignment_epoch, value.assignment_timestamp


def _member(group: StreamsGroup, member_id: str) -> StreamsMember:
    """After compaction a member's two records may come in either order."""
    return group.members.get(member_id) or StreamsMember(member_id=member_id)
