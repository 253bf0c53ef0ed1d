"""The requests of the classic membership protocol: JoinGroup, SyncGroup, Heartbeat, LeaveGroup.

The methods for JoinGroup and SyncGroup do not return a response, only the records to write to the log. They pass the
response to a `reply` callback, even if it is an ordinary error response. The callback may be called much later, while
another request or a timer is handled.

Counterpart: classicGroupJoin and the related methods of GroupMetadataManager; KIP-345 (static members), KIP-394
(MEMBER_ID_REQUIRED), KIP-814 (skipped assignment), KIP-559 (protocol type and name in SyncGroup).
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from broker.coordinator.groups.classic.classic_group import ClassicGroup, GroupState
from broker.coordinator.groups.classic.members import (
    NO_ASSIGNMENT,
    ClassicMember,
    JoinReply,
    MemberSettings,
    Protocols,
    SyncReply,
    shares_protocol,
)
from broker.coordinator.groups.classic.rebalances import ClassicRebalancer
from broker.coordinator.groups.classic.records import (
    empty_group_record,
    group_metadata_record,
    renaming_record,
    replacement_record,
)
from broker.coordinator.groups.classic.static_members import find_outdated_assignment
from broker.coordinator.groups.group import ClientInfo, Groups
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.errors import append_error
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

logger = logging.getLogger(__name__)

UNKNOWN_MEMBER_ID: Final = ""
MEMBER_ID_REQUIRED_VERSION: Final = 4
SKIP_ASSIGNMENT_VERSION: Final = 9


@dataclass(eq=False, repr=False)
class Membership:
    _groups: dict[str, ClassicGroup]
    _all_groups: Groups
    """All groups of the shard, including the non-classic ones."""
    _rebalances: ClassicRebalancer
    _topics: TopicMetadataCache
    _settings: GroupSettings
    _new_id: Callable[[], str]
    """Makes the random part of member ids."""

    # ---- JoinGroup

    def join(
        self, client: ClientInfo, request: JoinGroupRequest, reply: JoinReply, now_ms: int
    ) -> CoordinatorResult[None]:
        member_id = request.member_id
        present = self._all_groups.get(request.group_id)
        if present is not None:
            present.check_classic_join()
        group = self._groups.get(request.group_id)
        if group is None:
            if member_id != UNKNOWN_MEMBER_ID:
                return _refuse_join(reply, member_id, ErrorCode.UNKNOWN_MEMBER_ID)
            return self._join_new_group(client, request, reply, now_ms, [] if present is None else present.deletion())
        sender = group.find_sender(member_id, request.group_instance_id)
        if not self._has_capacity_for(group, sender):
            return self._refuse_surplus(group, member_id, reply, now_ms)
        if not _is_compatible(group, sender, request):
            return _refuse_join(reply, member_id, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        if member_id == UNKNOWN_MEMBER_ID:
            return self._join_new_member(group, client, request, reply, now_ms)
        if member_id in group.pending_join_members and request.group_instance_id is None:
            return self._add(group, member_id, client, request, reply, now_ms)
        try:
            group.check_member(member_id, request.group_instance_id)
        except ApiError as error:
            reply(JoinGroupResponse(error_code=error.code, member_id=member_id, protocol_name=None))
            return NOTHING
        return self._rejoin(group, group.members[member_id], client, request, reply, now_ms)

    def _join_new_group(
        self,
        client: ClientInfo,
        request: JoinGroupRequest,
        reply: JoinReply,
        now_ms: int,
        replaced: Sequence[CoordinatorRecord],
    ) -> CoordinatorResult[None]:
        """Creates a classic group when the first JoinGroup for that group arrives.

        As in Kafka, the group is created even if the member is rejected. The group id may already belong to an empty
        group of another type. In that case, `replaced` holds the tombstones that delete the old group.
        """
        group = ClassicGroup(request.group_id, now_ms)
        self._groups[request.group_id] = group
        record = empty_group_record(group, self._settings.group_value_version)
        if group.supports(request.protocol_type, (each.name for each in request.protocols)):
            joined = self._join_new_member(group, client, request, reply, now_ms)
            assert not joined.records
        else:
            _refuse_join(reply, UNKNOWN_MEMBER_ID, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if error and not group.is_replayed and self._groups.get(group.group_id) is group:
                del self._groups[group.group_id]

        if replaced:
            logger.info("group %s of a newer protocol has no members: it becomes a classic group", group.group_id)
        return CoordinatorResult(None, [*replaced, record], on_done=on_done)

    def _has_capacity_for(self, group: ClassicGroup, member: ClassicMember | None) -> bool:
        size_max = self._settings.group_size_max
        if group.is_empty:
            return True
        if group.state is GroupState.PREPARING_REBALANCE:
            # Members that have joined are counted, not all members: if the limit was lowered, the last to rejoin are
            # out.
            is_waiting = member is not None and member.awaiting_join is not None
            return is_waiting or group.awaiting_join_count < size_max
        return member is not None or len(group.members) < size_max

    def _refuse_surplus(
        self, group: ClassicGroup, member_id: str, reply: JoinReply, now_ms: int
    ) -> CoordinatorResult[None]:
        """Rejects a member for which the group has no room. The others may have been waiting only for this one."""
        group.remove(member_id)
        self._rebalances.end_session(group, member_id)
        _refuse_join(reply, UNKNOWN_MEMBER_ID, ErrorCode.GROUP_MAX_SIZE_REACHED)
        return self._rebalances.maybe_complete_join(group, now_ms)

    def _join_new_member(
        self, group: ClassicGroup, client: ClientInfo, request: JoinGroupRequest, reply: JoinReply, now_ms: int
    ) -> CoordinatorResult[None]:
        instance_id = request.group_instance_id
        new_member_id = f"{client.client_id if instance_id is None else instance_id}-{self._new_id()}"
        if instance_id is not None:
            old_member_id = group.static_members.get(instance_id)
            if old_member_id is not None:
                return self._replace_static(
                    group, instance_id, old_member_id, new_member_id, client, request, reply, now_ms
                )
        elif client.api_version >= MEMBER_ID_REQUIRED_VERSION:
            group.pending_join_members[new_member_id] = None
            self._rebalances.await_heartbeat(group.group_id, new_member_id, request.session_timeout_ms)
            return _refuse_join(reply, new_member_id, ErrorCode.MEMBER_ID_REQUIRED)
        return self._add(group, new_member_id, client, request, reply, now_ms)

    def _add(
        self,
        group: ClassicGroup,
        member_id: str,
        client: ClientInfo,
        request: JoinGroupRequest,
        reply: JoinReply,
        now_ms: int,
    ) -> CoordinatorResult[None]:
        member = ClassicMember(
            member_id,
            request.group_instance_id,
            client.client_id,
            client.client_host,
            rebalance_timeout_ms=_rebalance_timeout_ms(client, request),
            session_timeout_ms=request.session_timeout_ms,
            protocol_type=request.protocol_type,
            protocols=_protocols(request),
        )
        member.is_new = True
        if group.state is GroupState.PREPARING_REBALANCE and group.previous_state is GroupState.EMPTY:
            group.has_new_member = True
        group.add(member, reply)
        # The member does not know its id yet, so it cannot send heartbeats. A client that gives up on a parked request
        # goes unnoticed and would return as an extra member, so the request itself times out.
        self._rebalances.start_session(group, member, self._settings.new_member_join_timeout_ms)
        return self._rebalance_with_new_id(group, member, f"member {member_id} joins ({_reason(request)})", now_ms)

    def _rebalance_with_new_id(
        self, group: ClassicGroup, member: ClassicMember, reason: str, now_ms: int
    ) -> CoordinatorResult[None]:
        """Starts or continues a rebalance for a member that has just been given an id.

        A static member gets a new id when it restarts, while the log still has its old id. If the coordinator failed
        during the rebalance, the next coordinator would know only the old id, and would fence the member. Apache Kafka
        has this problem. Barnabas avoids it by committing the new id to the log before the member receives that id.
        """
        record = renaming_record(group, member, self._settings.group_value_version)
        if record is None:
            return self._rebalances.prepare_or_complete_join(group, reason, now_ms)
        assert member.awaiting_join is not None
        reply = member.awaiting_join
        early: list[JoinGroupResponse] = []  # The response, if it is ready before the record is committed.
        hold = member.awaiting_join = early.append
        rebalance = self._rebalances.prepare_or_complete_join(group, reason, now_ms)
        assert not rebalance.records, "only a group that becomes empty is recorded"

        def on_done(error: ErrorCode, now_ms: int) -> None:
            failure = JoinGroupResponse(error_code=append_error(error))
            if member.awaiting_join is not hold:
                reply(failure if error else early[0])
                return
            member.awaiting_join = reply
            if error:
                group.respond_to_join(member, failure)

        return CoordinatorResult(None, [record], on_done=on_done)

    def _rejoin(
        self,
        group: ClassicGroup,
        member: ClassicMember,
        client: ClientInfo,
        request: JoinGroupRequest,
        reply: JoinReply,
        now_ms: int,
    ) -> CoordinatorResult[None]:
        settings = _settings_of(client, request)
        is_unchanged = settings.protocols == member.protocols
        if is_unchanged:
            member.apply(settings)
        if group.state is GroupState.COMPLETING_REBALANCE and is_unchanged:
            # The response to the member's first JoinGroup may have been lost.
            reply(group.join_response(member.member_id))
            return NOTHING
        if group.state is GroupState.STABLE and is_unchanged and not group.is_leader(member.member_id):
            # Only a leader may ask for a rebalance with unchanged metadata. It may have seen that topics have changed.
            self._rebalances.start_session(group, member)
            joined = group.join_response(member.member_id)
            return _when_committed(
                group,
                lambda error: reply(
                    JoinGroupResponse(error_code=error, member_id=member.member_id) if error else joined
                ),
            )
        group.update(member, settings, reply)
        return self._rebalances.prepare_or_complete_join(
            group, f"member {member.member_id} rejoins ({_reason(request)})", now_ms
        )

    def _replace_static(
        self,
        group: ClassicGroup,
        instance_id: str,
        old_id: str,
        new_id: str,
        client: ClientInfo,
        request: JoinGroupRequest,
        reply: JoinReply,
        now_ms: int,
    ) -> CoordinatorResult[None]:
        """Handles the JoinGroup of a restarted static member, which takes its old place under a new member id.

        This causes no rebalance, unless the group's assignment is outdated.
        """
        leader_before = group.leader_id
        member = group.replace_static(instance_id, old_id, new_id)
        before, settings = member.settings, _settings_of(client, request)
        if group.state is GroupState.STABLE and group.outdated_reason is None:
            group.outdated_reason = find_outdated_assignment(group, member, settings.protocols, self._topics.image)
        group.update(member, settings, reply)
        self._rebalances.start_session(group, member)
        reason = f"static member {instance_id} is back as {new_id} ({_reason(request)})"
        # In the sync phase, the leader may be assigning to the old id at this moment.
        if group.state is not GroupState.STABLE or group.select_protocol() != group.protocol_name:
            return self._rebalance_with_new_id(group, member, reason, now_ms)
        generation_id = group.generation_id

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if group.members.get(member.member_id) is not member or member.awaiting_join is not reply:
                return  # The member has been removed, replaced or answered since.
            if error:
                self._revert_replacement(group, member, old_id, before)
                response = _static_response(group, UNKNOWN_MEMBER_ID, leader_before)
                response.error_code = append_error(error)
                reply(response)
            elif group.state is not GroupState.STABLE or group.generation_id != generation_id:
                return  # A rebalance has begun, and will answer the member.
            elif group.outdated_reason is None:
                group.respond_to_join(member, self._replaced_response(group, member, leader_before, client))
                self._rebalances.start_session(group, member)
            else:
                rebalance = self._rebalances.prepare_rebalance(group, f"{reason}, and {group.outdated_reason}", now_ms)
                assert not rebalance.records, "only a group that becomes empty is recorded"

        # The member learns its new id only once that is committed. Otherwise the next coordinator would fence it.
        return CoordinatorResult(None, [replacement_record(group, self._settings.group_value_version)], on_done=on_done)

    def _revert_replacement(
        self, group: ClassicGroup, member: ClassicMember, old_id: str, before: MemberSettings
    ) -> None:
        assert member.group_instance_id is not None
        group.update(member, before, None)
        old = group.replace_static(member.group_instance_id, member.member_id, old_id)
        self._rebalances.start_session(group, old)

    def _replaced_response(
        self, group: ClassicGroup, member: ClassicMember, leader_before: str | None, client: ClientInfo
    ) -> JoinGroupResponse:
        if client.api_version < SKIP_ASSIGNMENT_VERSION:
            # The assignment already exists, so the member must not act as leader and compute another. The response
            # prevents that by naming the leader by its old id.
            group.may_lack_leader |= group.is_leader(member.member_id)
            return _static_response(group, member.member_id, leader_before)
        response = group.join_response(member.member_id)
        response.skip_assignment = group.is_leader(member.member_id)
        return response

    # ---- SyncGroup

    def sync(self, request: SyncGroupRequest, reply: SyncReply, now_ms: int) -> CoordinatorResult[None]:
        group = self._groups.get(request.group_id)
        if group is None or group.is_empty:
            return _refuse_sync(reply, ErrorCode.UNKNOWN_MEMBER_ID)
        try:
            self._check_sync(group, request)
        except ApiError as error:
            return _refuse_sync(reply, error.code)
        member = group.members[request.member_id]
        if group.state is GroupState.PREPARING_REBALANCE:
            return _refuse_sync(reply, ErrorCode.REBALANCE_IN_PROGRESS)
        self._rebalances.on_synced(group, member.member_id)
        if group.state is GroupState.STABLE:
            # Clients send their first heartbeat a whole interval after this response.
            self._rebalances.start_session(group, member)
            synced = SyncGroupResponse(
                protocol_type=group.protocol_type,
                protocol_name=request.protocol_name or group.protocol_name,
                assignment=member.assignment,
            )
            return _when_committed(group, lambda error: reply(SyncGroupResponse(error_code=error) if error else synced))
        group.park_sync(member, reply)
        if group.is_leader(member.member_id) and group.assigned_generation != group.generation_id:
            return self._record_assignment(group, request)
        return NOTHING

    def _check_sync(self, group: ClassicGroup, request: SyncGroupRequest) -> None:
        group.check_member(request.member_id, request.group_instance_id)
        group.check_generation(request.member_id, request.generation_id)
        # A member that joined before a downgrade was told its own first protocol, not the one that the group has now.
        is_other = _differ(request.protocol_name, group.protocol_name) and request.member_id not in group.member_epochs
        if is_other or _differ(request.protocol_type, group.protocol_type):
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def _record_assignment(self, group: ClassicGroup, request: SyncGroupRequest) -> CoordinatorResult[None]:
        generation_id = group.generation_id
        given = {each.member_id: each.assignment for each in request.assignments}
        forgotten = [member_id for member_id in group.members if member_id not in given]
        if forgotten:
            logger.warning(
                "group %s: the leader of generation %d assigns nothing to %s",
                group.group_id,
                generation_id,
                ", ".join(forgotten),
            )
        assignments = {member_id: given.get(member_id, NO_ASSIGNMENT) for member_id in group.members}
        group.assigned_generation = generation_id
        for name in group.subscribed_topics or ():
            group.checked_sizes.setdefault(name, self._topics.count_partitions(name))

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if group.state is not GroupState.COMPLETING_REBALANCE or group.generation_id != generation_id:
                return  # The next rebalance has begun.
            if error:
                self._rebalances.fail_syncs(group, append_error(error))
                reason = f"the assignment could not be recorded ({error.name})"
                self._rebalances.prepare_or_complete_join(group, reason, now_ms)
            else:
                self._rebalances.complete_sync(group, assignments, now_ms)

        return CoordinatorResult(
            None, [group_metadata_record(group, assignments, self._settings.group_value_version)], on_done=on_done
        )

    # ---- Heartbeat

    def heartbeat(self, request: HeartbeatRequest, now_ms: int) -> CoordinatorResult[HeartbeatResponse]:
        """Handles a Heartbeat. The response does not wait for any record to be committed to the log."""
        group = self._groups.get(request.group_id)
        if group is None:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
        group.check_member(request.member_id, request.group_instance_id)
        group.check_generation(request.member_id, request.generation_id)
        self._rebalances.start_session(group, group.members[request.member_id])
        is_rebalancing = group.state is GroupState.PREPARING_REBALANCE
        error = ErrorCode.REBALANCE_IN_PROGRESS if is_rebalancing else ErrorCode.NONE
        return CoordinatorResult(HeartbeatResponse(error_code=error), waits_for_commit_of=())

    # ---- LeaveGroup

    def leave(self, request: LeaveGroupRequest, now_ms: int) -> CoordinatorResult[LeaveGroupResponse]:
        """Handles a LeaveGroup. `request` must be in the form of version 3 and later, with a list of members."""
        group = self._groups.get(request.group_id)
        members = [
            LeaveGroupResponse.MemberResponse(
                member_id=identity.member_id,
                group_instance_id=identity.group_instance_id,
                error_code=ErrorCode.UNKNOWN_MEMBER_ID if group is None else self._remove(group, identity),
            )
            for identity in request.members
        ]
        response = LeaveGroupResponse(members=members)
        left = [member.member_id for member in members if not member.error_code]
        if group is None or not left:
            return CoordinatorResult(response, waits_for_commit_of=(request.group_id,))
        removed = NOTHING
        if group.state in (GroupState.STABLE, GroupState.COMPLETING_REBALANCE):
            reasons = dict.fromkeys(identity.reason for identity in request.members if identity.reason)
            why = f"{', '.join(left)} left ({'; '.join(reasons) or 'no reason given'})"
            removed = self._rebalances.prepare_or_complete_join(group, why, now_ms)
        elif group.state is GroupState.PREPARING_REBALANCE:
            removed = self._rebalances.maybe_complete_join(group, now_ms)
        return CoordinatorResult(
            response, removed.records, waits_for_commit_of=(request.group_id,), on_done=removed.on_done
        )

    def _remove(self, group: ClassicGroup, identity: LeaveGroupRequest.MemberIdentity) -> ErrorCode:
        member_id = identity.member_id
        if member_id == UNKNOWN_MEMBER_ID:
            # An administrator removes a static member, and does not know its member id.
            if identity.group_instance_id not in group.static_members:
                return ErrorCode.UNKNOWN_MEMBER_ID
            member_id = group.static_members[identity.group_instance_id]
        elif member_id in group.pending_join_members:
            group.remove(member_id)
            self._rebalances.end_session(group, member_id)
            return ErrorCode.NONE
        else:
            try:
                group.check_member(member_id, identity.group_instance_id)
            except ApiError as error:
                return error.code
        logger.info("group %s: member %s leaves (%s)", group.group_id, member_id, identity.reason or "no reason given")
        self._rebalances.end_session(group, member_id)
        self._rebalances.drop(group, group.members[member_id])
        return ErrorCode.NONE


def _is_compatible(group: ClassicGroup, sender: ClassicMember | None, request: JoinGroupRequest) -> bool:
    """Whether the JoinGroup request lists a protocol that all other members support.

    If `sender` is already a member, its old protocols are ignored, because the request replaces them.
    """
    names = [each.name for each in request.protocols]
    if group.supports(request.protocol_type, names):
        return True
    if group.is_empty or request.protocol_type != group.protocol_type:
        return False
    return shares_protocol(names, [each.protocol_names for each in group.members.values() if each is not sender])


def _when_committed(group: ClassicGroup, reply: Callable[[ErrorCode], None]) -> CoordinatorResult[None]:
    """Calls `reply` after the group's current generation is committed to the log. Kafka replies without waiting.

    Just after a coordinator failover, the record that stores the generation may still be uncommitted. If this
    coordinator sent the generation to a member and then crashed, the record could be lost. The next coordinator could
    then use the same generation number again.
    """
    return CoordinatorResult(
        None, waits_for_commit_of=(group.group_id,), on_done=lambda error, _: reply(append_error(error))
    )


def _refuse_join(reply: JoinReply, member_id: str, error: ErrorCode) -> CoordinatorResult[None]:
    reply(JoinGroupResponse(error_code=error, member_id=member_id))
    return NOTHING


def _refuse_sync(reply: SyncReply, error: ErrorCode) -> CoordinatorResult[None]:
    reply(SyncGroupResponse(error_code=error))
    return NOTHING


def _static_response(group: ClassicGroup, member_id: str, leader_id: str | None) -> JoinGroupResponse:
    return JoinGroupResponse(
        member_id=member_id,
        generation_id=group.generation_id,
        protocol_name=group.protocol_name,
        protocol_type=group.protocol_type,
        leader=leader_id or "",
    )


def _settings_of(client: ClientInfo, request: JoinGroupRequest) -> MemberSettings:
    return MemberSettings(
        client.client_id,
        client.client_host,
        _rebalance_timeout_ms(client, request),
        request.session_timeout_ms,
        _protocols(request),
    )


def _protocols(request: JoinGroupRequest) -> Protocols:
    return tuple((each.name, each.metadata) for each in request.protocols)


def _rebalance_timeout_ms(client: ClientInfo, request: JoinGroupRequest) -> int:
    """Returns a JoinGroup's rebalance timeout. Version 0 has no such field, so its session timeout is used."""
    return request.session_timeout_ms if client.api_version == 0 else request.rebalance_timeout_ms


def _reason(request: JoinGroupRequest) -> str:
    return request.reason or "no reason given"


def _differ(requested: str | None, present: str | None) -> bool:
    return requested is not None and present is not None and requested != present
