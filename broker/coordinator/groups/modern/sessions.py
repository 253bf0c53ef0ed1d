"""Removes a member from its consumer, share or streams group when the member leaves or misses a deadline.

    session      A member that sends no heartbeat within the session timeout is removed.
    revocation   So is one that does not revoke its partitions or tasks within its rebalance timeout.

The timers are soft state. They restart when a shard is loaded.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from typing import Any, Final

from broker.coordinator.groups.modern.members import MemberState, MemberWithEpoch
from broker.coordinator.groups.modern.modern_group import GroupWithEpochs
from broker.coordinator.groups.modern.records import GroupRecords
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode

logger = logging.getLogger(__name__)

SESSION: Final = "session"
REVOCATION: Final = "revocation"


class MemberSessions[G: GroupWithEpochs[Any, Any], E: MemberWithEpoch]:
    kind: str
    """The name of the group type. It is part of each timer key, so that the keys of different group types never
    collide.
    """
    records: GroupRecords[E, Any]
    assigned_name = "partitions"

    def __init__(
        self, groups: Mapping[str, G], topics: TopicMetadataCache, settings: GroupSettings, timers: ShardTimers
    ) -> None:
        self._groups = groups
        self._topics = topics
        self._settings = settings
        self._timers = timers

    def _session_timeout_ms(self, group_id: str, member: E) -> int:
        raise NotImplementedError

    def _next_epoch_records(self, group: G, leaving: Collection[E]) -> list[CoordinatorRecord]:
        """Returns the records that bump the group epoch because these members leave."""
        raise NotImplementedError

    def open(self, group_id: str, member: E) -> None:
        """Starts tracking a member: starts its session timer and, if needed, its revocation timer."""
        self.prolong(group_id, member)
        self.await_revocation(group_id, member)

    def prolong(self, group_id: str, member: E, timeout_ms: int | None = None) -> None:
        """Restarts a member's session timer. `timeout_ms` defaults to the session timeout that applies to the
        member.
        """
        if timeout_ms is None:
            timeout_ms = self._session_timeout_ms(group_id, member)
        self._set_deadline(SESSION, group_id, member.member_id, timeout_ms, "missed its session timeout")

    def await_revocation(self, group_id: str, member: E) -> None:
        """Starts the timer that limits how long a member may take to revoke its partitions or tasks.

        Cancels the timer if the member has nothing to revoke.
        """
        if member.state is MemberState.UNREVOKED_PARTITIONS:
            reason, timeout_ms = f"has not given up its {self.assigned_name} in time", member.rebalance_timeout_ms
            self._set_deadline(REVOCATION, group_id, member.member_id, timeout_ms, reason, member.epoch)
        else:
            self._cancel(group_id, member.member_id, REVOCATION)

    def close(self, group_id: str, member_id: str) -> None:
        self._cancel(group_id, member_id, SESSION, REVOCATION)

    def remove[R](
        self, group: G, members: Collection[E], reply: R, now_ms: int, reason: str = "has left"
    ) -> CoordinatorResult[R]:
        """Removes members from a group, and bumps the group epoch."""
        group_id = group.group_id
        new = [each for member in members for each in self.records.member_tombstones(group_id, member.member_id)]
        new += self._next_epoch_records(group, members)
        if len(members) == len(group.members):
            # There is nothing to assign, and the next member need not wait for the assignment interval.
            new.append(self.records.assignment_epoch_record(group_id, group.epoch + 1, 0))
        for member in members:
            self.close(group_id, member.member_id)

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if error:
                self._reopen(group_id, members)
            else:
                group.last_rebalance = now_ms, f"{', '.join(member.client_id for member in members)} {reason}"

        return CoordinatorResult(reply, new, waits_for_commit_of=(group_id,), on_done=on_done)

    def _reopen(self, group_id: str, members: Collection[E]) -> None:
        """Restarts the session timers of members whose removal could not be written to the log.

        Because the write has failed, these members are still in the group.
        """
        group = self._groups.get(group_id)
        for member in members:
            if group is not None and member.member_id in group.members:
                self.open(group_id, group.members[member.member_id])

    def _set_deadline(
        self, name: str, group_id: str, member_id: str, timeout_ms: int, reason: str, epoch: int | None = None
    ) -> None:
        """Schedules a member's removal after a timeout.

        If `epoch` is given, the member is removed only if it still has that epoch when the timeout expires.
        """

        def expire(now_ms: int) -> CoordinatorResult[None]:
            group = self._groups.get(group_id)
            member = None if group is None else group.members.get(member_id)
            if group is None or member is None or epoch not in (None, member.epoch):
                return NOTHING
            logger.info("group %s: member %s %s and is removed", group_id, member_id, reason)
            return self.remove(group, [member], None, now_ms, reason)

        self._timers.schedule((name, self.kind, group_id, member_id), timeout_ms, expire)

    def _cancel(self, group_id: str, member_id: str, *names: str) -> None:
        for name in names:
            self._timers.cancel((name, self.kind, group_id, member_id))
