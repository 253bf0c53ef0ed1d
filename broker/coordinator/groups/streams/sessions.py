"""The deadlines of the members of streams groups, and the removal of a member that misses one or leaves."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

from msgspec.structs import replace

from broker.coordinator.groups.modern.deadlines import REVOCATION, SESSION, MemberDeadlines
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.streams import records
from broker.coordinator.groups.streams.members import StreamsMember
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from protocol.errors import ErrorCode

T = TypeVar("T")


class StreamsSessions:
    def __init__(self, groups: Mapping[str, StreamsGroup], settings: GroupSettings, timers: ShardTimers) -> None:
        self._settings = settings
        self._deadlines = MemberDeadlines("streams", groups, timers, self._expire)

    def open(self, group_id: str, member: StreamsMember) -> None:
        """Begins the deadlines of a member that this coordinator has not heard of yet."""
        self.prolong(group_id, member)
        self.await_revocation(group_id, member)

    def prolong(self, group_id: str, member: StreamsMember) -> None:
        self._deadlines.prolong(group_id, member.member_id, self._settings.streams(group_id).timings.session_timeout_ms)

    def await_revocation(self, group_id: str, member: StreamsMember) -> None:
        self._deadlines.await_revocation(group_id, member, member.rebalance_timeout_ms, "tasks")

    def _expire(self, group: StreamsGroup, member_id: str, reason: str) -> CoordinatorResult[None]:
        return self.remove(group, group.members[member_id], None, reason)

    def remove(
        self, group: StreamsGroup, member: StreamsMember, reply: T, reason: str = "has left"
    ) -> CoordinatorResult[T]:
        """Removes a member, which begins the next epoch. If that cannot be recorded, its deadlines begin anew."""
        group_id, epoch = group.group_id, group.epoch + 1
        new = records.member_tombstones(group_id, member.member_id)
        new.append(records.epoch_record(group_id, replace(group.metadata, epoch=epoch)))
        if len(group.members) == 1:
            # There is nothing to assign, and the next member need not wait for the assignment interval.
            new.append(records.assignment_epoch_record(group_id, epoch, 0))
        if member.endpoint is not None:
            group.endpoints.change()
        self._deadlines.cancel(group_id, member.member_id, SESSION, REVOCATION)

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if not error:
                group.last_rebalance = now_ms, f"{member.client_id} {reason}"
            elif member.member_id in group.members:
                self.open(group_id, group.members[member.member_id])

        return CoordinatorResult(reply, new, saw=(group_id,), on_done=on_done)
