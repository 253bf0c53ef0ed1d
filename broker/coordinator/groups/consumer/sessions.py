"""Tracks the sessions of consumer group members, and downgrades a group to a classic one if only classic members
remain.

A classic member differs from the other members in two ways. It chooses its own session timeout. And instead of a
deadline for revoking partitions, it has two others: one for sending JoinGroup after it is told to rejoin, and one for
the SyncGroup that follows.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from typing import Final

from broker.coordinator.groups.consumer import records
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.consumer.migration import downgrade_records, may_downgrade
from broker.coordinator.groups.modern.sessions import REVOCATION, MemberSessions
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import CoordinatorResult, ShardTimers
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode

logger = logging.getLogger(__name__)


_JOIN: Final = "join"
_SYNC: Final = "sync"


class ConsumerSessions(MemberSessions[ConsumerGroup, ConsumerMember]):
    kind = "consumer"
    records = records.RECORDS

    def __init__(
        self,
        groups: Mapping[str, ConsumerGroup],
        member_epochs: dict[str, dict[str, int]],
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
    ) -> None:
        super().__init__(groups, topics, settings, timers)
        self._member_epochs = member_epochs
        self._joining: set[tuple[str, str]] = set()
        """The (group id, member id) of each classic member that was told to rejoin. Telling such a member to do so
        again does not extend the deadline for its JoinGroup.
        """

    def _session_timeout_ms(self, group_id: str, member: ConsumerMember) -> int:
        return (member.classic or self._settings.timings(group_id)).session_timeout_ms

    def await_revocation(self, group_id: str, member: ConsumerMember) -> None:
        if member.classic is None:
            super().await_revocation(group_id, member)
        else:
            self._cancel(group_id, member.member_id, REVOCATION)

    def await_join(self, group_id: str, member: ConsumerMember) -> None:
        """Starts the deadline for a classic member's JoinGroup, unless that deadline is already running."""
        if (group_id, member.member_id) not in self._joining:
            self._joining.add((group_id, member.member_id))
            timeout_ms = member.rebalance_timeout_ms
            self._set_deadline(_JOIN, group_id, member.member_id, timeout_ms, "has not joined in time")

    def await_sync(self, group_id: str, member: ConsumerMember) -> None:
        """Starts the deadline by which a classic member must send SyncGroup. Call this after the member has joined."""
        self._joining.discard((group_id, member.member_id))
        self._cancel(group_id, member.member_id, _JOIN)
        self._set_deadline(_SYNC, group_id, member.member_id, member.rebalance_timeout_ms, "sent no SyncGroup")

    def end_sync(self, group_id: str, member: ConsumerMember) -> None:
        self._cancel(group_id, member.member_id, _SYNC)

    def close(self, group_id: str, member_id: str) -> None:
        super().close(group_id, member_id)
        self._joining.discard((group_id, member_id))
        self._cancel(group_id, member_id, _JOIN, _SYNC)

    def remove[T](
        self, group: ConsumerGroup, members: Collection[ConsumerMember], reply: T, now_ms: int, reason: str = "has left"
    ) -> CoordinatorResult[T]:
        leaving = {member.member_id for member in members}
        remaining = [member for member in group.members.values() if member.member_id not in leaving]
        if may_downgrade(remaining, self._settings):
            # The removal must not begin a new epoch: the current one is the generation that the classic members know.
            return self.downgrade(group, remaining, reply, now_ms, must_rebalance=True)
        return super().remove(group, members, reply, now_ms, reason)

    def _next_epoch_records(self, group: ConsumerGroup, leaving: Collection[ConsumerMember]) -> list[CoordinatorRecord]:
        new = [
            records.pattern_tombstone(group.group_id, pattern)
            for pattern in {pattern for member in leaving for pattern in member.patterns}
            if group.pattern_subscribers[pattern] == sum(member.pattern == pattern for member in leaving)
        ]
        metadata_hash = group.hash_of(group.topics_after(leaving), self._topics)
        return [*new, records.epoch_record(group.group_id, group.epoch + 1, metadata_hash)]

    def downgrade[T](
        self, group: ConsumerGroup, members: Collection[ConsumerMember], reply: T, now_ms: int, *, must_rebalance: bool
    ) -> CoordinatorResult[T]:
        """Replaces the consumer group with a classic group that has `members`. The change is written as one batch of
        records.
        """
        group_id, before = group.group_id, list(group.members.values())
        logger.info("group %s: no member uses the new protocol any more, it becomes a classic group", group_id)
        version = self._settings.group_value_version
        new = downgrade_records(group, members, self._topics, version, None if must_rebalance else now_ms)
        epochs = self._member_epochs[group_id] = {member.member_id: member.epoch for member in members}
        for member in before:
            self.close(group_id, member.member_id)  # After another upgrade these timers would remove live members.

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if self._member_epochs.get(group_id) is epochs:  # The records were not appended.
                del self._member_epochs[group_id]
                self._reopen(group_id, before)

        return CoordinatorResult(reply, new, waits_for_commit_of=(group_id,), on_done=on_done)
