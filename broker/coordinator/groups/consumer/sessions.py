"""The deadlines of members, and the end of those that miss them.

    session      A member that sends no heartbeats is removed. For one of the classic protocol its own timeout counts,
                 for others that of the group.
    revocation   A member that does not give up its partitions within its rebalance timeout is removed. Nobody else
                 could have them otherwise.
    join, sync   A member of the classic protocol that does not join when it is told to, or does not ask for its
                 partitions after that, is removed as well.

All of this is soft state. It begins anew when a shard is loaded.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from typing import Final, TypeVar

from broker.coordinator.groups.consumer import records
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from broker.coordinator.groups.consumer.members import ConsumerMember
from broker.coordinator.groups.consumer.migration import downgraded, may_downgrade
from broker.coordinator.groups.modern.deadlines import REVOCATION, SESSION, MemberDeadlines
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode

logger = logging.getLogger(__name__)

T = TypeVar("T")

_JOIN: Final = "join"
_SYNC: Final = "sync"


class ConsumerSessions:
    def __init__(
        self,
        groups: Mapping[str, ConsumerGroup],
        unsettled: set[str],
        topics: TopicMetadataCache,
        settings: GroupSettings,
        timers: ShardTimers,
    ) -> None:
        self._groups = groups
        self._unsettled = unsettled
        self._topics = topics
        self._settings = settings
        self._timers = timers
        self._deadlines = MemberDeadlines("consumer", groups, timers, self._expire)
        self._joining: set[tuple[str, str]] = set()
        """The groups and ids of members that were told to join. Being told again does not give them more time."""

    def open(self, group_id: str, member: ConsumerMember) -> None:
        """Begins the deadlines of a member that this coordinator has not heard of yet."""
        self.prolong(group_id, member)
        self.await_revocation(group_id, member)

    def prolong(self, group_id: str, member: ConsumerMember) -> None:
        """Begins a member's session anew."""
        if member.classic is None:
            timeout_ms = self._settings.timings(group_id).session_timeout_ms
        else:
            timeout_ms = member.classic.session_timeout_ms
        self._deadlines.prolong(group_id, member.member_id, timeout_ms)

    def await_revocation(self, group_id: str, member: ConsumerMember) -> None:
        """Gives a member time to give up partitions, if it has to."""
        if member.classic is None:
            self._deadlines.await_revocation(group_id, member, member.rebalance_timeout_ms, "partitions")
        else:
            self._deadlines.cancel(group_id, member.member_id, REVOCATION)

    def await_join(self, group_id: str, member: ConsumerMember) -> None:
        """Gives a classic member, which is told to join, time to do so."""
        if (group_id, member.member_id) not in self._joining:
            self._joining.add((group_id, member.member_id))
            timeout_ms = member.rebalance_timeout_ms
            self._deadlines.set(_JOIN, group_id, member.member_id, timeout_ms, "has not joined in time")

    def await_sync(self, group_id: str, member: ConsumerMember) -> None:
        """Gives a classic member, which has joined, time to ask for its partitions."""
        self._joining.discard((group_id, member.member_id))
        self._deadlines.cancel(group_id, member.member_id, _JOIN)
        self._deadlines.set(_SYNC, group_id, member.member_id, member.rebalance_timeout_ms, "sent no SyncGroup")

    def end_sync(self, group_id: str, member: ConsumerMember) -> None:
        self._deadlines.cancel(group_id, member.member_id, _SYNC)

    def _expire(self, group: ConsumerGroup, member_id: str, reason: str) -> CoordinatorResult[None]:
        return self.remove(group, [group.members[member_id]], None, reason)

    def remove(
        self, group: ConsumerGroup, members: Collection[ConsumerMember], reply: T, reason: str = "has left"
    ) -> CoordinatorResult[T]:
        """Removes members, which begins the next epoch. If that cannot be recorded, their sessions begin anew."""
        group_id = group.group_id
        new: list[CoordinatorRecord] = []
        for member in members:
            new += records.member_tombstones(group_id, member.member_id)
        for pattern in {pattern for member in members for pattern in member.patterns}:
            if group.pattern_subscribers[pattern] == sum(member.pattern == pattern for member in members):
                new.append(records.pattern_tombstone(group_id, pattern))
        metadata_hash = group.hash_of(group.topics_after(members), self._topics)
        new.append(records.epoch_record(group_id, group.epoch + 1, metadata_hash))
        if len(members) == len(group.members):
            # There is nothing to assign, and the next member need not wait for its assignment.
            new.append(records.assignment_epoch_record(group_id, group.epoch + 1, 0))

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if not error:
                group.last_rebalance = now_ms, f"{', '.join(member.client_id for member in members)} {reason}"
            for member in members:
                self._end(group_id, member.member_id)
                if error and member.member_id in group.members:
                    self.prolong(group_id, member)
            self.downgrade_if_due(group_id)

        return CoordinatorResult(reply, new, saw=(group_id,), on_done=on_done)

    def _end(self, group_id: str, member_id: str) -> None:
        self._joining.discard((group_id, member_id))
        self._deadlines.cancel(group_id, member_id, SESSION, REVOCATION, _JOIN, _SYNC)

    # ---- the end of the new protocol in a group

    def downgrade_if_due(self, group_id: str) -> None:
        """Makes a classic group of one whose members all use the classic protocol, if that is allowed."""
        group = self._groups.get(group_id)
        if group is not None and may_downgrade(group, self._settings):
            self._timers.schedule(("consumer-downgrade", group_id), 0, lambda now_ms: self._downgrade(group_id, now_ms))

    def _downgrade(self, group_id: str, now_ms: int) -> CoordinatorResult[None]:
        group = self._groups.get(group_id)
        if group is None or not may_downgrade(group, self._settings):
            return NOTHING
        logger.info("group %s: no member uses the new protocol any more, it becomes a classic group", group_id)
        if group.state_name != "Stable":
            self._unsettled.add(group_id)
        new = downgraded(group, self._topics, self._settings.group_value_version, now_ms)
        return CoordinatorResult(None, new, on_done=lambda error, now_ms: self._unsettled.discard(group_id))
