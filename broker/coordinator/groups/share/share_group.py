"""A share group: its members, and the partitions for which the share coordinator holds state (KIP-932).

A partition may be assigned to several members at once. So no member waits for another, and each takes its target
assignment with its next heartbeat. The group has no offsets in `__consumer_offsets`, and never expires. Counterpart:
ShareGroup.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from broker.coordinator.groups.group import CommittedTopic, GroupType, MemberIdentity
from broker.coordinator.groups.modern.assignments import Partitions, union
from broker.coordinator.groups.modern.modern_group import ModernGroup
from broker.coordinator.groups.share import records
from broker.coordinator.groups.share.members import ShareMember
from broker.coordinator.groups.share.state_partition_metadata import StatePartitionMetadata
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode


class ShareGroup(ModernGroup[ShareMember]):
    kind: Final = GroupType.SHARE
    protocol_type: Final = "share"
    may_expire: Final = False

    def __init__(self, group_id: str) -> None:
        super().__init__(group_id)
        self.tracked = StatePartitionMetadata()
        self.is_verified = False
        """Whether the share state of the group's initialized partitions is confirmed to exist.

        The share coordinator may have lost that state. So the group coordinator confirms the state again whenever it
        has loaded the group. This flag is kept only in memory.
        """
        self._covered: Partitions | None = None

    def hard_state(self) -> tuple[object, ...]:
        return (*super().hard_state(), self.tracked)

    def put(self, member: ShareMember) -> None:
        before = self.members.get(member.member_id)
        if before is None or before.topics is not member.topics:
            self.count_subscription(() if before is None else before.topics, member.topics)
        self.members[member.member_id] = member

    def remove(self, member_id: str) -> None:
        if member_id in self.members:
            self.count_subscription(self.members.pop(member_id).topics, ())

    def topics_after(self, member_id: str, topics: frozenset[str]) -> frozenset[str]:
        """Returns the topics that the group would subscribe to if this member subscribed to `topics`."""
        before = self.members[member_id].topics if member_id in self.members else frozenset()
        if before == topics:
            return self.topics
        return self.topics - {name for name in before if self.subscribers[name] == 1} | topics

    def replay_target(self, member_id: str, partitions: Partitions | None) -> None:
        super().replay_target(member_id, partitions)
        self._covered = None

    @property
    def covered(self) -> Partitions:
        """The partitions that the target assignment gives to at least one member."""
        if self._covered is None:
            self._covered = union(self.target.values())
        return self._covered

    # ---- as any group

    @property
    def state_name(self) -> str:
        return "Stable" if self.members else "Empty"

    def retained_since_ms(self, commit_timestamp_ms: int) -> int:
        return commit_timestamp_ms

    def is_subscribed_to(self, topic: str) -> bool:
        return topic in self.subscribers

    def check_classic_join(self) -> None:
        raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def check_commit(self, member: MemberIdentity, api_version: int, topics: Iterable[CommittedTopic]) -> None:
        self.check_delete_offsets()

    def check_commit_in_transaction(self, member: MemberIdentity, topics: Iterable[CommittedTopic]) -> None:
        self.check_delete_offsets()

    def check_delete_offsets(self) -> None:
        raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {self.group_id} is not a consumer group.")

    def check_fetch(self, member_id: str | None, epoch: int) -> None:
        """Accepts every OffsetFetch request. The response has no offsets, because a share group commits none."""

    def described(self) -> None:
        """Returns None, because only ShareGroupDescribe describes a share group."""

    def check_empty(self) -> None:
        if self.members:
            raise ApiError(ErrorCode.NON_EMPTY_GROUP)

    def deletion(self) -> list[CoordinatorRecord]:
        """Returns the group's tombstones. Raises ApiError if the group has members, or still has share state.

        The share state must be deleted first, or a new group with the same name would inherit it.
        `ShareRequests.delete_group` normally deletes the share state before this method runs. But that step is not
        possible while the group's shard is loading. So if share state remains, this method raises
        COORDINATOR_LOAD_IN_PROGRESS, and the client must retry.
        """
        self.check_empty()
        if self.tracked.topic_ids:
            raise ApiError(ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        return records.group_tombstones(self.group_id)
