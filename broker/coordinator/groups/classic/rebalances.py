"""The rebalance of a classic group: its phases, and the timers that end them.

- The join phase ends when every member has sent JoinGroup, or at the rebalance timeout. Dynamic members that have not
  rejoined by then are removed. If the group was empty, the join phase ends after the initial rebalance delay instead,
  and new members extend that delay.
- The sync phase ends when the leader's assignment is committed. Members that send no SyncGroup within the rebalance
  timeout are removed, and there is another rebalance.

In any phase, a member is removed if it sends no heartbeat for its session timeout. A member need not send heartbeats
while it waits for a response (see `ClassicMember.has_satisfied_heartbeat`).

The phases and timers are kept only in memory. The callers write the outcome of a rebalance to the log. Counterpart: the
classic half of GroupMetadataManager; KIP-62, KIP-134, KIP-345, KIP-394.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.members import NO_ASSIGNMENT, ClassicMember
from broker.coordinator.groups.classic.records import group_metadata_record
from broker.coordinator.groups.counters import GroupCounters
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers, TimerKey
from protocol.errors import ErrorCode
from protocol.messages.join_group import JoinGroupResponse
from protocol.messages.sync_group import SyncGroupResponse

logger = logging.getLogger(__name__)

RECORD_RETRY_MS: Final = 10_000
REASON_MAX: Final = 500
"""The maximum stored length of a rebalance reason. Part of that text comes from clients."""
RESET_WAIT_MS: Final = 3000
"""How long the join phase of a rebalance is extended so that members can finish resetting their offsets
(`auto.offset.reset`).

librdkafka needs 1,500 ms to retry a reset against an Apache Kafka leader: 500 ms for each of two fetches, and 500 ms
of backoff. This value is twice that time.
"""


@dataclass(eq=False, repr=False)
class ClassicRebalancer:
    _groups: dict[str, ClassicGroup]
    _settings: GroupSettings
    _timers: ShardTimers
    _counters: GroupCounters
    has_all_offsets: Callable[[ClassicGroup], bool]

    # ---- sessions

    def start_session(self, group: ClassicGroup, member: ClassicMember, timeout_ms: int | None = None) -> None:
        """Restarts a member's session timer. `timeout_ms` defaults to the member's own session timeout."""
        self.await_heartbeat(
            group.group_id, member.member_id, member.session_timeout_ms if timeout_ms is None else timeout_ms
        )

    def await_heartbeat(self, group_id: str, member_id: str, timeout_ms: int) -> None:
        self._timers.schedule(
            _session_key(group_id, member_id), timeout_ms, lambda now_ms: self._expire(group_id, member_id, now_ms)
        )

    def on_commit(self, group_id: str, member_id: str) -> None:
        """Restarts the session of a member that commits offsets."""
        group = self._groups.get(group_id)
        member = None if group is None else group.members.get(member_id)
        if group is not None and member is not None:
            self.start_session(group, member)

    def end_session(self, group: ClassicGroup, member_id: str) -> None:
        self._timers.cancel(_session_key(group.group_id, member_id))

    def _expire(self, group_id: str, member_id: str, now_ms: int) -> CoordinatorResult[None]:
        group = self._groups.get(group_id)
        if group is None:
            return NOTHING
        if member_id in group.pending_join_members:
            logger.info("group %s: no member came with the id %s, which was given out", group_id, member_id)
            group.remove(member_id)
            return self._complete_join_if_all_joined(group, now_ms)
        member = group.members.get(member_id)
        if member is None or member.has_satisfied_heartbeat:
            return NOTHING
        logger.info("group %s: member %s is removed: its session has expired", group_id, member_id)
        return self._remove_failed(group, member, now_ms)

    def _remove_failed(self, group: ClassicGroup, member: ClassicMember, now_ms: int) -> CoordinatorResult[None]:
        self.drop(group, member)
        if group.state in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            return self.prepare_or_complete_join(group, f"member {member.member_id} missed its session timeout", now_ms)
        return self._complete_join_if_all_joined(group, now_ms)

    def drop(self, group: ClassicGroup, member: ClassicMember) -> None:
        """Removes a member. Its waiting requests are answered with UNKNOWN_MEMBER_ID, so that the client may join
        again.
        """
        group.respond_to_join(member, JoinGroupResponse(error_code=ErrorCode.UNKNOWN_MEMBER_ID, member_id=""))
        group.respond_to_sync(member, SyncGroupResponse(error_code=ErrorCode.UNKNOWN_MEMBER_ID))
        group.remove(member.member_id)

    def _complete_join_if_all_joined(self, group: ClassicGroup, now_ms: int) -> CoordinatorResult[None]:
        if group.state is not GroupState.PREPARING_REBALANCE or not group.has_all_members_joined:
            return NOTHING
        if not (group.awaits_resets and group.members and self.has_all_offsets(group)):
            return self._complete_join(group, now_ms)
        self._timers.schedule(_resets_key(group.group_id), RESET_WAIT_MS, partial(self._end_reset_wait, group.group_id))
        return NOTHING

    def _end_reset_wait(self, group_id: str, now_ms: int) -> CoordinatorResult[None]:
        group = self._groups.get(group_id)
        if group is None or not group.awaits_resets:
            return NOTHING
        group.awaits_resets = False
        return self._complete_join_if_all_joined(group, now_ms)

    def cancel_phase_timers(self, group_id: str) -> None:
        """Cancels a group's join and sync timers, when the group is deleted or a group of another type replaces it.

        For example, a classic group is upgraded to a consumer group, and soon downgraded again. Unless they are
        cancelled, the timers of the first classic group could fire for the second one.
        """
        self._timers.cancel(_join_key(group_id))
        self._timers.cancel(_sync_key(group_id))

    # ---- join phase

    def prepare_or_complete_join(self, group: ClassicGroup, reason: str, now_ms: int) -> CoordinatorResult[None]:
        if group.can_transition_to(GroupState.PREPARING_REBALANCE):
            return self.prepare_rebalance(group, reason, now_ms)
        return self.maybe_complete_join(group, now_ms)

    def reload_offsets(self, group: ClassicGroup, reason: str, now_ms: int) -> CoordinatorResult[None]:
        """Starts a rebalance that makes the members read their committed offsets again.

        This is needed when the members' positions have become invalid, because a log lost records or a topic was
        recreated.

        A member with an invalid position may already be resetting that position (`auto.offset.reset`). If the rebalance
        interrupts the reset, librdkafka may repeat the reset afterwards and skip to the end of the log. So the
        coordinator extends the join phase by `RESET_WAIT_MS`, to let such resets finish first.

        The join phase is extended only if the group has a committed offset for every subscribed partition. Without a
        committed offset, a member may start at the log end after the rebalance. A longer rebalance would make that
        member skip more records.
        """
        group.awaits_resets = True
        return self.prepare_rebalance(group, reason, now_ms)

    def prepare_rebalance(self, group: ClassicGroup, reason: str, now_ms: int) -> CoordinatorResult[None]:
        if group.state is GroupState.COMPLETING_REBALANCE:
            self.fail_syncs(group, ErrorCode.REBALANCE_IN_PROGRESS)
        self._end_sync_phase(group)
        is_initial = group.is_empty
        group.transition_to(GroupState.PREPARING_REBALANCE, now_ms)
        group.last_rebalance = now_ms, reason[:REASON_MAX]
        logger.info(
            "group %s: rebalance of generation %d is due, with %d members: %s",
            group.group_id,
            group.generation_id,
            len(group.members),
            reason,
        )
        if is_initial:
            delay_ms = self._settings.initial_rebalance_delay_ms
            self._delay_initial(group.group_id, delay_ms, max(group.rebalance_timeout_ms - delay_ms, 0))
            return NOTHING
        if group.has_all_members_joined:
            return self._complete_join(group, now_ms)
        self._schedule_end_of_join(group)
        return NOTHING

    def maybe_complete_join(self, group: ClassicGroup, now_ms: int) -> CoordinatorResult[None]:
        """Ends the join phase if all members have joined.

        This does not apply to the first rebalance of an empty group, which always waits for the initial rebalance
        delay.
        """
        if group.previous_state is GroupState.EMPTY:
            return NOTHING
        return self._complete_join_if_all_joined(group, now_ms)

    def _delay_initial(self, group_id: str, delay_ms: int, remaining_ms: int) -> None:
        def on_delay(now_ms: int) -> CoordinatorResult[None]:
            group = self._groups.get(group_id)
            if group is None:
                return NOTHING
            if not group.has_new_member or remaining_ms == 0:
                return self._complete_join(group, now_ms)
            group.has_new_member = False
            next_delay_ms = min(self._settings.initial_rebalance_delay_ms, remaining_ms)
            self._delay_initial(group_id, next_delay_ms, max(remaining_ms - delay_ms, 0))
            return NOTHING

        self._timers.schedule(_join_key(group_id), delay_ms, on_delay)

    def _schedule_end_of_join(self, group: ClassicGroup) -> None:
        group_id = group.group_id

        def on_timeout(now_ms: int) -> CoordinatorResult[None]:
            found = self._groups.get(group_id)
            return NOTHING if found is None else self._complete_join(found, now_ms)

        self._timers.schedule(_join_key(group_id), group.rebalance_timeout_ms, on_timeout)

    def _complete_join(self, group: ClassicGroup, now_ms: int) -> CoordinatorResult[None]:
        self._timers.cancel(_join_key(group.group_id))
        self._timers.cancel(_resets_key(group.group_id))
        group.awaits_resets = False
        self._remove_absent(group)
        if not group.elect_joined_leader() and group.members:
            # Only static members are left, and none of them has rejoined. They will, or their sessions end.
            logger.info("group %s: no member has rejoined, the rebalance continues", group.group_id)
            self._schedule_end_of_join(group)
            return NOTHING
        group.init_next_generation(now_ms)
        if group.is_empty:
            return self._record_empty(group)
        self._respond_to_joins(group)
        return NOTHING

    def _remove_absent(self, group: ClassicGroup) -> None:
        absent = [
            member.member_id
            for member in group.members.values()
            if member.awaiting_join is None and not member.is_static
        ]
        for member_id in absent:
            group.remove(member_id)
            self.end_session(group, member_id)
        if absent:
            logger.info("group %s: %s have not rejoined and are removed", group.group_id, ", ".join(absent))

    def _record_empty(self, group: ClassicGroup) -> CoordinatorResult[None]:
        """Writes a record that marks the group as empty.

        The record includes the time when the group became empty. Offset expiry counts from that time.

        A failed write is retried. Without the record, a new coordinator would load the previous members, and wait for
        them to time out.
        """
        generation_id = group.generation_id
        logger.info("group %s: generation %d is empty", group.group_id, generation_id)

        def again(now_ms: int) -> CoordinatorResult[None]:
            is_same = self._groups.get(group.group_id) is group and group.generation_id == generation_id
            return self._record_empty(group) if is_same and group.is_empty else NOTHING

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if error and error != ErrorCode.REQUEST_TIMED_OUT:
                logger.warning("group %s: could not record that it is empty: %s", group.group_id, error.name)
                self._timers.schedule(("record-empty", group.group_id), RECORD_RETRY_MS, again)

        return CoordinatorResult(
            None, [group_metadata_record(group, {}, self._settings.group_value_version)], on_done=on_done
        )

    def _respond_to_joins(self, group: ClassicGroup) -> None:
        logger.info("group %s: generation %d has %d members", group.group_id, group.generation_id, len(group.members))
        for member in group.members.values():
            group.respond_to_join(member, group.join_response(member.member_id))
            self.start_session(group, member)
            member.is_new = False
            group.pending_sync_members[member.member_id] = None
        group_id, generation_id = group.group_id, group.generation_id
        self._timers.schedule(
            _sync_key(group_id),
            group.rebalance_timeout_ms,
            lambda now_ms: self._expire_sync(group_id, generation_id, now_ms),
        )

    # ---- sync phase

    def on_synced(self, group: ClassicGroup, member_id: str) -> None:
        group.pending_sync_members.pop(member_id, None)
        if not group.pending_sync_members:
            self._timers.cancel(_sync_key(group.group_id))

    def _end_sync_phase(self, group: ClassicGroup) -> None:
        group.pending_sync_members.clear()
        self._timers.cancel(_sync_key(group.group_id))

    def _expire_sync(self, group_id: str, generation_id: int, now_ms: int) -> CoordinatorResult[None]:
        group = self._groups.get(group_id)
        if group is None or group.generation_id != generation_id or not group.pending_sync_members:
            return NOTHING
        if group.state not in (GroupState.COMPLETING_REBALANCE, GroupState.STABLE):
            return NOTHING
        late = list(group.pending_sync_members)
        for member_id in late:
            group.remove(member_id)
            self.end_session(group, member_id)
        return self.prepare_rebalance(group, f"{', '.join(late)} sent no SyncGroup in time", now_ms)

    def complete_sync(self, group: ClassicGroup, assignments: dict[str, bytes], now_ms: int) -> None:
        """Makes the group stable, once the record with its assignment is committed to the log."""
        for member in group.members.values():
            member.assignment = assignments.get(member.member_id, NO_ASSIGNMENT)
        self._respond_to_syncs(group, ErrorCode.NONE)
        group.transition_to(GroupState.STABLE, now_ms)
        group.generation_ms = now_ms
        self._counters.completed_rebalances += 1

    def fail_syncs(self, group: ClassicGroup, error: ErrorCode) -> None:
        """Answers the waiting SyncGroup requests with an error.

        The members keep their last assignments. Cooperative members still read those partitions, and an upgrade to the
        consumer protocol must not give them to others.
        """
        assert group.state is GroupState.COMPLETING_REBALANCE
        self._respond_to_syncs(group, error)

    def _respond_to_syncs(self, group: ClassicGroup, error: ErrorCode) -> None:
        for member in group.members.values():
            response = SyncGroupResponse(
                error_code=error,
                protocol_type=None if error else group.protocol_type,
                protocol_name=None if error else group.protocol_name,
                assignment=NO_ASSIGNMENT if error else member.assignment,
            )
            if group.respond_to_sync(member, response):
                # The member's session could not end while it waited for the response. From here on it has to send
                # heartbeats.
                self.start_session(group, member)


def _session_key(group_id: str, member_id: str) -> TimerKey:
    return "session", group_id, member_id


def _join_key(group_id: str) -> TimerKey:
    return "join", group_id


def _resets_key(group_id: str) -> TimerKey:
    return "resets", group_id


def _sync_key(group_id: str) -> TimerKey:
    return "sync", group_id
