"""The timers that remove a member that falls silent, or that keeps partitions or tasks which others are to have.

All of this is soft state. It begins anew when a shard is loaded.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from typing import Any, Final, Generic, TypeVar

from broker.coordinator.groups.modern.members import MemberState, MemberWithEpoch
from broker.coordinator.groups.modern.modern_group import GroupWithEpochs
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers

logger = logging.getLogger(__name__)

G = TypeVar("G", bound=GroupWithEpochs[Any, Any])

SESSION: Final = "session"
REVOCATION: Final = "revocation"


class MemberDeadlines(Generic[G]):
    def __init__(
        self,
        kind: str,
        groups: Mapping[str, G],
        timers: ShardTimers,
        remove: Callable[[G, str, str], CoordinatorResult[None]],
    ) -> None:
        """`kind` sets the timers apart from those of other kinds of groups. `remove` gets the group, the id of a member
        that has missed a deadline, and the reason."""
        self._kind = kind
        self._groups = groups
        self._timers = timers
        self._remove = remove

    def prolong(self, group_id: str, member_id: str, timeout_ms: int) -> None:
        """Begins a member's session anew."""
        self.set(SESSION, group_id, member_id, timeout_ms, "has fallen silent")

    def await_revocation(self, group_id: str, member: MemberWithEpoch, timeout_ms: int, of: str) -> None:
        """Gives a member time to give up partitions or tasks, if it has to."""
        if member.state is MemberState.UNREVOKED_PARTITIONS:
            reason = f"has not given up its {of} in time"
            self.set(REVOCATION, group_id, member.member_id, timeout_ms, reason, member.epoch)
        else:
            self.cancel(group_id, member.member_id, REVOCATION)

    def set(
        self, name: str, group_id: str, member_id: str, timeout_ms: int, reason: str, epoch: int | None = None
    ) -> None:
        """Sets a member's deadline of this name. With `epoch` it counts only while the member stays in that epoch."""

        def expire(_: int) -> CoordinatorResult[None]:
            group = self._groups.get(group_id)
            member = None if group is None else group.members.get(member_id)
            if group is None or member is None or epoch not in (None, member.epoch):
                return NOTHING
            logger.info("group %s: member %s %s and is removed", group_id, member_id, reason)
            return self._remove(group, member_id, reason)

        self._timers.schedule((name, self._kind, group_id, member_id), timeout_ms, expire)

    def cancel(self, group_id: str, member_id: str, *names: str) -> None:
        for name in names:
            self._timers.cancel((name, self._kind, group_id, member_id))
