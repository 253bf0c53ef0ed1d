"""Delays a JoinGroup until the coordinator knows whether its sender shares an assignor with the group.

Each member lists the assignors that it supports, but the log stores only the one that the group chose. For example, the
members support "range" and "sticky", and the group chose "range". After a failover, the new coordinator knows only of
"range". Then a client joins that supports only "sticky". Apache Kafka rejects the client with
INCONSISTENT_GROUP_PROTOCOL, which is fatal.

Barnabas starts a rebalance instead, which makes the members send their lists again. The new client's JoinGroup waits
until the lists have arrived. If the new client were admitted without waiting, the coordinator could reject an existing
member for not supporting "sticky".
"""

from __future__ import annotations

from itertools import count
from typing import Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.members import JoinReply
from broker.coordinator.groups.classic.rebalances import ClassicRebalancer
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers, TimedOperation
from protocol.errors import ErrorCode
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse

RETRY_MS: Final = 100
WAITING_PER_GROUP_MAX: Final = 100


class WaitingJoins:
    """Delays a JoinGroup request while it is unknown whether the sender supports an assignor that all members support.

    The coordinator starts a rebalance, so that the members send their lists of assignors again. Meanwhile, the
    coordinator retries the delayed request every `RETRY_MS`.
    """

    def __init__(self, rebalances: ClassicRebalancer, timers: ShardTimers) -> None:
        self._rebalances = rebalances
        self._timers = timers
        self._numbers = count()

    def add(
        self, group: ClassicGroup, request: JoinGroupRequest, reply: JoinReply, join_again: TimedOperation, now_ms: int
    ) -> CoordinatorResult[None]:
        """Delays a JoinGroup request, or answers it with a retriable error if waiting would not help."""
        is_joining = group.state is GroupState.PREPARING_REBALANCE
        # A static member that has missed one rebalance would stall the next one too.
        if (group.has_asked_for_protocols and not is_joining) or len(group.waiting_joins) >= WAITING_PER_GROUP_MAX:
            reply(JoinGroupResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, member_id=request.member_id))
            return NOTHING
        number = next(self._numbers)
        group.has_asked_for_protocols = True
        group.waiting_joins[number] = request, reply

        def retry(now_ms: int) -> CoordinatorResult[None]:
            if group.waiting_joins.pop(number, None) is None:
                return NOTHING  # It has been answered with an error.
            result = join_again(now_ms)
            return self._rebalances.maybe_complete_join(group, now_ms) if result is NOTHING else result

        self._timers.schedule(("waiting-join", group.group_id, str(number)), RETRY_MS, retry)
        if is_joining:
            return NOTHING
        reason = "a member wants to join with other assignors, and the coordinator must learn those of the group"
        return self._rebalances.prepare_rebalance(group, reason, now_ms)
