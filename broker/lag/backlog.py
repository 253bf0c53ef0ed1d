"""Decides whether one group has left the records of one topic unread for too long. A pure state machine.

The *lag limit* is how long an unread record may wait. A *watched* group is reported when its records wait longer. A
group is watched if it has its own lag limit, or has consumed steadily for some time. This leaves out batch jobs and
tests, which never consume steadily. A watched group need not have members, because its consumers may have crashed.

A partition is *stalled* if unread records have waited for the lag limit, and the committed offset has not moved in that
time. It stays stalled until one of these things happens:

- Its committed offset moves.
- No unread record is left.
- The member that reads it turns out to be busy catching up in other partitions (member_backlog.py). Such a member is
  making progress, so it counts as neither stuck nor too slow.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.lag.position import FEW_OFFSETS, KEEPING_UP_INTERVALS, Position, Thresholds
from protocol.extensions.group_backlog import BacklogKind, Stall, WatchedTopic
from protocol.extensions.group_lag import Progress

STEADY_AFTER_LIMITS: Final = 3
RANKS: Final = {each: rank for rank, each in enumerate(BacklogKind)}


class GroupPolicy(NamedTuple):
    limit_s: float
    """How long unread records may wait before the group is reported as having a backlog. Infinite if reporting is
    turned off.
    """
    has_own_limit: bool = False
    is_queue: bool = False


class Verdict(NamedTuple):
    kind: BacklogKind
    partition: int
    waited_s: float = 0.0


class BacklogTracker:
    def __init__(self, state: WatchedTopic) -> None:
        self.state = state
        """The part of the tracker's state that survives a restart."""
        self._active_s = -math.inf
        self._consumed_s = 0.0
        self._subscriptions_changed_s = math.inf
        self._limit_s = math.inf
        self._is_limit_raised = False

    def note_subscriptions(self, has_own_members: bool, thresholds: Thresholds, now_s: float) -> None:
        """Records whether only a part of the group subscribes to the topic. `has_own_members` is True in that case.

        For example, two services may share a group but read different topics. A rolling deployment can briefly look the
        same: the new version of an application drops the topic, while the old members still subscribe to it. So a new
        value is stored only after it has stayed the same for a while (`STEADY_AFTER_LIMITS` * the cluster-wide lag
        limit).
        """
        is_change = has_own_members != self.state.has_own_members
        self._subscriptions_changed_s = min(self._subscriptions_changed_s, now_s) if is_change else math.inf
        if now_s - self._subscriptions_changed_s >= STEADY_AFTER_LIMITS * thresholds.stuck_s:
            self.state = replace(self.state, has_own_members=has_own_members)
            self._subscriptions_changed_s = math.inf

    def update(
        self, positions: Mapping[int, Position], policy: GroupPolicy, thresholds: Thresholds, now_s: float, now_ms: int
    ) -> Verdict | None:
        """Checks the group's progress in one topic, after the offsets have been sampled. Returns the worst problem
        found, such as a stalled partition, or None.

        `policy` has the lag limit that applies to this group. `thresholds` must have the cluster-wide lag limit, even
        if the group has a limit of its own.
        """
        is_steady = self.state.is_steady or self._count_activity(positions.values(), thresholds, now_s)
        self._is_limit_raised |= policy.limit_s > self._limit_s
        self._limit_s = policy.limit_s
        stalls = {}
        verdicts = []
        for number, position in positions.items():
            known = self.state.stalls.get(number)
            position.is_watched = policy.limit_s < math.inf and (is_steady or policy.has_own_limit or known is not None)
            if position.idle_inputs and known is None:
                continue
            if (stall := _find_stall(position, known, policy.limit_s, now_s, now_ms)) is not None:
                stalls[number] = stall
                verdicts.append(Verdict(_name_stall(position, policy), number, stall.measure_wait_s(now_ms)))
            elif position.is_watched and (verdict := self._judge_speed(number, position, policy, now_s)):
                verdicts.append(verdict)
        self.state = replace(self.state, is_steady=is_steady, stalls=stalls)
        return max(verdicts, key=lambda each: (RANKS[each.kind], each.waited_s), default=None)

    def _count_activity(self, positions: Collection[Position], thresholds: Thresholds, now_s: float) -> bool:
        """Returns whether the group has consumed for long enough to count as a continuously running consumer.

        This method keeps a running total of the group's active time. The group is active if it has members, or has
        committed offsets since it was last seen active. If the group is active, a call adds the time since it was last
        seen active. There are two exceptions:

        - After a pause longer than the cluster-wide lag limit, the total is reset to 0.
        - Time spent catching up on old records is not added, because a batch job does that too.
        """
        if any(each.has_members or each.commit_s > self._active_s for each in positions):
            pause_s = now_s - self._active_s
            self._active_s = now_s
            if pause_s > thresholds.stuck_s:
                self._consumed_s = 0.0
            elif not any(_is_working_off_backlog(each, thresholds) for each in positions if not each.idle_inputs):
                self._consumed_s += pause_s
        return self._consumed_s >= STEADY_AFTER_LIMITS * thresholds.stuck_s

    def _judge_speed(self, number: int, position: Position, policy: GroupPolicy, now_s: float) -> Verdict | None:
        if position.history.end is None:
            return Verdict(BacklogKind.UNDECIDED, number)
        waited = position.history.measure_wait(position.next_offset, now_s)
        # A higher limit is the owner's answer to the problem, which must not stay undecided for as long.
        may_be_late = waited.seconds >= policy.limit_s or (waited.is_lower_bound and not self._is_limit_raised)
        is_waiting = position.is_member_catching_up and position.idle_s >= policy.limit_s / 2
        has_new_low = is_waiting or position.shrunk_s > now_s - policy.limit_s
        if position.trend is Progress.CATCHING_UP or has_new_low or not may_be_late:
            return None
        is_moving = position.trend is Progress.FALLING_BEHIND and position.idle_s < policy.limit_s / 2
        if waited.seconds >= policy.limit_s and is_moving and position.is_readable:
            kind = BacklogKind.QUEUE_TOO_SLOW if policy.is_queue else BacklogKind.TOO_SLOW
            return Verdict(kind, number, waited.seconds)
        return Verdict(BacklogKind.UNDECIDED, number)


def _is_working_off_backlog(position: Position, thresholds: Thresholds) -> bool:
    waited = position.wait_after_move
    is_behind = waited is not None and waited.seconds > KEEPING_UP_INTERVALS * thresholds.interval_s
    return is_behind and position.trend is Progress.CATCHING_UP and position.has_unread_offsets


def _find_stall(position: Position, known: Stall | None, limit_s: float, now_s: float, now_ms: int) -> Stall | None:
    blocked_s = _measure_blocked_s(position, now_s)
    if position.is_member_catching_up and blocked_s is None:
        return None
    if known is not None and known.offset == position.committed:
        # A low end alone does not show that the record is gone, because a new leader's may be behind.
        may_wait = (
            position.next_offset == known.offset
            or position.history.end is None
            or position.has_unread_offsets
            or blocked_s is not None
        )
        if may_wait and known.measure_wait_s(now_ms) >= limit_s:
            return known
    waited_s = position.idle_s if position.is_readable and position.has_unread_offsets else blocked_s or 0.0
    is_stuck = position.has_commit and position.stalled_s >= limit_s
    if waited_s >= limit_s and (position.is_watched or is_stuck):
        return Stall(position.committed, position.has_commit, now_ms, waited_s)
    return None


def _measure_blocked_s(position: Position, now_s: float) -> float | None:
    """Returns how long an open transaction has blocked the group at the partition's last stable offset.

    Returns None if no transaction blocks the group.
    """
    history = position.history
    if history.end is None or history.unstable is None or position.has_unread_offsets:
        return None
    # A group that ignores transactions may have only markers left, and no search can tell.
    if position.next_offset > history.end and (history.unstable.end or 0) - position.next_offset <= FEW_OFFSETS:
        return None
    return min(history.unstable.measure_wait(position.next_offset, now_s).seconds, now_s - position.moved_s)


def _name_stall(position: Position, policy: GroupPolicy) -> BacklogKind:
    if position.is_blocked:
        return BacklogKind.BLOCKED
    if policy.is_queue:
        return BacklogKind.QUEUE_STOPPED
    if not position.has_commit:
        return BacklogKind.WITHOUT_COMMIT
    return BacklogKind.STUCK if position.has_members else BacklogKind.STOPPED
