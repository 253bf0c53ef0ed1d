"""The share groups of a shard: their records in the log, and the sessions of their members."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final, TypeVar

from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.group import Groups
from broker.coordinator.groups.modern.assignments import partitions_of
from broker.coordinator.groups.modern.deadlines import SESSION, MemberDeadlines
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.share import records
from broker.coordinator.groups.share.members import ShareMember
from broker.coordinator.groups.share.share_group import ShareGroup
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from broker.coordinator.runtime.sweep import Sweep
from protocol.coordinator.serde import CoordinatorRecord
from protocol.coordinator.share_group import (
    ShareGroupCurrentMemberAssignmentKey,
    ShareGroupMemberMetadataKey,
    ShareGroupMetadataKey,
    ShareGroupStatePartitionMetadataKey,
    ShareGroupTargetAssignmentMemberKey,
    ShareGroupTargetAssignmentMetadataKey,
)
from protocol.errors import ApiError, ErrorCode

T = TypeVar("T")

RETRY_MS: Final = 500


class ShareGroups:
    record_types = decoded_record_types = records.RECORD_TYPES

    def __init__(
        self,
        all_groups: Groups,
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
        counters: GroupCounters,
    ) -> None:
        """`all_groups` has those of other kinds as well."""
        self.groups: dict[str, ShareGroup] = {}
        self.topics = topics
        self.settings = settings
        self.counters = counters
        self._all_groups = all_groups
        self._timers = timers
        self._sweeps_count = 0
        self._deadlines = MemberDeadlines("share", self.groups, timers, self._expire)

    def group(self, group_id: str, *, may_create: bool = False) -> ShareGroup:
        """Returns a share group. A new one belongs to the shard only once it has a record."""
        if group_id in self.groups:
            return self.groups[group_id]
        if self._all_groups.get(group_id) is not None:
            raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a share group.")
        if not may_create:
            raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} not found.")
        return ShareGroup(group_id)

    # ---- the log

    def replay(self, key: Any, value: Any, timestamp_ms: int) -> None:
        group = self.groups.get(key.group_id)
        if group is None:
            if value is None:
                return
            group = self.groups[key.group_id] = ShareGroup(key.group_id)
        match key:
            case ShareGroupMetadataKey() if value is None:
                del self.groups[group.group_id]
            case ShareGroupMetadataKey():
                group.replay_epoch(value, timestamp_ms)
            case ShareGroupMemberMetadataKey() if value is None:
                group.remove(key.member_id)
            case ShareGroupMemberMetadataKey():
                group.put(records.with_metadata(_member(group, key.member_id), value))
            case ShareGroupCurrentMemberAssignmentKey() if value is not None or key.member_id in group.members:
                group.put(records.with_assignment(_member(group, key.member_id), value))
            case ShareGroupTargetAssignmentMemberKey():
                group.replay_target(key.member_id, None if value is None else partitions_of(value.topic_partitions))
            case ShareGroupTargetAssignmentMetadataKey():
                group.replay_assignment_epoch(value)
            case ShareGroupStatePartitionMetadataKey():
                group.tracked = records.tracked_of(value)

    def forget(self, group_id: str) -> None:
        self.groups.pop(group_id, None)

    def hard_state(self) -> dict[str, object]:
        return {group.group_id: group.hard_state() for group in self.groups.values()}

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for group in list(self.groups.values()):
            for member_id in list(group.members):
                self.prolong(group.group_id, member_id)
                yield
        self.drop_deleted_topics()

    # ---- sessions

    def prolong(self, group_id: str, member_id: str) -> None:
        self._deadlines.prolong(group_id, member_id, self.settings.share_timings(group_id).session_timeout_ms)

    def _expire(self, group: ShareGroup, member_id: str, reason: str) -> CoordinatorResult[None]:
        return self.remove(group, group.members[member_id], None, reason)

    def remove(
        self, group: ShareGroup, member: ShareMember, reply: T, reason: str = "has left"
    ) -> CoordinatorResult[T]:
        """Removes a member, which begins the next epoch. If that cannot be recorded, its session begins anew."""
        group_id, member_id, epoch = group.group_id, member.member_id, group.epoch + 1
        metadata_hash = group.hash_of(group.topics_after(member_id, frozenset()), self.topics)
        new = [*records.member_tombstones(group_id, member_id), records.epoch_record(group_id, epoch, metadata_hash)]
        if len(group.members) == 1:
            new.append(records.assignment_epoch_record(group_id, epoch, 0))
        self._deadlines.cancel(group_id, member_id, SESSION)

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if not error:
                group.last_rebalance = now_ms, f"{member.client_id} {reason}"
            elif member_id in group.members:
                self.prolong(group_id, member_id)

        return CoordinatorResult(reply, new, saw=(group_id,), on_done=on_done)

    # ---- deleted topics

    def drop_deleted_topics(self, delay_ms: int = 0) -> None:
        """Makes all groups forget the partitions of topics that exist no more."""

        def records_for(group_id: str) -> Sequence[CoordinatorRecord]:
            group, image = self.groups.get(group_id), self.topics.image
            if group is None or all(topic_id in image.by_id for topic_id in group.tracked.topic_ids):
                return ()
            return (records.tracked_record(group_id, group.tracked, image),)

        def on_end(error: ErrorCode, count: int) -> None:
            if error:
                self.drop_deleted_topics(RETRY_MS)

        if self.groups:
            self._sweeps_count += 1
            key = "share-deleted-topics", str(self._sweeps_count)
            self._timers.schedule(
                key, delay_ms, Sweep(self._timers, key, iter(list(self.groups)), records_for, on_end).go_on
            )


def _member(group: ShareGroup, member_id: str) -> ShareMember:
    """After compaction a member's two records may come in either order."""
    return group.members.get(member_id) or ShareMember(member_id=member_id)
