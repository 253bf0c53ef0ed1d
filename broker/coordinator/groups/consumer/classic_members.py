"""Handles JoinGroup, SyncGroup, Heartbeat and LeaveGroup for the classic-protocol members of a consumer group.

A classic member sees its member epoch as the generation id. When its assignment changes, the member is told to rejoin,
and then gets its partitions from SyncGroup. It is never the leader, because the coordinator computes the assignment.
Counterparts: classicGroupJoinToConsumerGroup and related methods in GroupMetadataManager; KIP-848.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass

from msgspec.structs import replace

from broker.coordinator.groups.classic.members import CONSUMER_PROTOCOL_TYPE, JoinReply, SyncReply, shares_protocol
from broker.coordinator.groups.classic.membership import MEMBER_ID_REQUIRED_VERSION
from broker.coordinator.groups.consumer.consumer_group import ConsumerGroup
from broker.coordinator.groups.consumer.members import ClassicMemberMetadata, ConsumerMember
from broker.coordinator.groups.consumer.migration import assignment_for, may_downgrade, read_subscription, reported_by
from broker.coordinator.groups.consumer.rebalances import ConsumerRebalancer, MemberUpdate
from broker.coordinator.groups.consumer.sessions import ConsumerSessions
from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.modern.members import MemberState
from broker.coordinator.groups.modern.modern_group import NOTHING_ASSIGNED
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.runtime.errors import append_error
from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

logger = logging.getLogger(__name__)


@dataclass(eq=False, repr=False)
class ClassicMembers:
    _groups: Mapping[str, ConsumerGroup]
    _topics: TopicMetadataCache
    _rebalances: ConsumerRebalancer
    _sessions: ConsumerSessions
    _settings: GroupSettings
    _new_id: Callable[[], str]
    _may_force_rebalance: Callable[[ConsumerGroup], bool]

    # ---- JoinGroup

    def join(
        self, client: ClientInfo, request: JoinGroupRequest, reply: JoinReply, now_ms: int
    ) -> CoordinatorResult[None]:
        group = self._groups[request.group_id]
        member_id = request.member_id or self._new_id()
        try:
            self._check_join(group, request)
            has_id = bool(request.member_id) or request.group_instance_id is not None
            if not has_id and client.api_version >= MEMBER_ID_REQUIRED_VERSION:
                raise ApiError(ErrorCode.MEMBER_ID_REQUIRED)
            return self._join(group, member_id, client, request, reply, now_ms)
        except ApiError as error:
            is_new_id = error.code == ErrorCode.MEMBER_ID_REQUIRED
            reply(JoinGroupResponse(error_code=error.code, member_id=member_id if is_new_id else ""))
            return NOTHING

    def _check_join(self, group: ConsumerGroup, request: JoinGroupRequest) -> None:
        if not (self._settings.may_upgrade or self._settings.may_downgrade):
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        group.check_max_size(request.member_id, request.group_instance_id, self._settings.consumer_group_size_max)
        if request.protocol_type != CONSUMER_PROTOCOL_TYPE:
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        self._check_protocols(group, request)

    def _check_protocols(self, group: ConsumerGroup, request: JoinGroupRequest) -> None:
        """Raises ApiError unless the JoinGroup lists a protocol that all other classic members support.

        The group needs a common protocol in case it is later downgraded to a classic group.
        """
        names = [each.name for each in request.protocols]
        if any(group.classic_protocols.get(name, 0) == group.classic_count for name in names):
            return
        sender_id = request.member_id or group.static_members.get(request.group_instance_id or "")
        others = [each for each in group.members.values() if each.classic is not None and each.member_id != sender_id]
        if not shares_protocol(names, [each.classic_protocol_names for each in others]):
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)

    def _join(
        self,
        group: ConsumerGroup,
        member_id: str,
        client: ClientInfo,
        request: JoinGroupRequest,
        reply: JoinReply,
        now_ms: int,
    ) -> CoordinatorResult[None]:
        new: list[CoordinatorRecord] = []
        before, present = self._member(group, member_id, request, new)
        try:
            subscription = read_subscription(request.protocols[0].metadata)
        except DecodeError as error:
            raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL) from error
        timeout_ms = request.rebalance_timeout_ms
        after = replace(
            before,
            instance_id=request.group_instance_id or before.instance_id,
            rack_id=subscription.rack_id or None,
            client_id=client.client_id,
            client_host=client.client_host,
            topics=frozenset(subscription.topics),
            pattern="",
            assignor=None,
            rebalance_timeout_ms=request.session_timeout_ms if timeout_ms == -1 else timeout_ms,
            classic=ClassicMemberMetadata(
                request.session_timeout_ms, tuple((each.name, each.metadata) for each in request.protocols)
            ),
        )
        reported = reported_by(subscription, self._topics)
        change = MemberUpdate(before, after, present)
        if present is not None and present.instance_id is not None:
            others = [each for each in group.members.values() if each is not present]
            if may_downgrade([*others, after], self._settings):
                return self._downgrade(group, change, others, reply, now_ms)
        member = self._rebalances.reconcile_member(group, change, reported, now_ms, new)
        response = _join_response(member)

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if error:
                reply(JoinGroupResponse(error_code=append_error(error)))
                return
            self._sessions.prolong(group.group_id, member)
            self._sessions.await_sync(group.group_id, member)
            reply(response)

        return CoordinatorResult(None, new, waits_for_commit_of=(group.group_id,), on_done=on_done)

    def _downgrade(
        self, group: ConsumerGroup, change: MemberUpdate, others: list[ConsumerMember], reply: JoinReply, now_ms: int
    ) -> CoordinatorResult[None]:
        """Converts a consumer group to a classic group, because all its members now use the classic protocol.

        This happens when only one member still uses the consumer protocol, and that member is static and restarts with
        the classic protocol. If all members already have their target assignment, no rebalance is needed.
        """
        assert change.present is not None
        is_stable = not (change.has_new_topics or change.has_new_pattern or self._is_assignment_stale(group)) and all(
            each.is_reconciled_to(group.epoch) for each in others
        )
        member = replace(change.after, epoch=group.epoch, revoking={})
        if is_stable:
            target = group.target.get(change.present.member_id, NOTHING_ASSIGNED)
            member = replace(member, assigned={each: dict.fromkeys(target[each], group.epoch) for each in target})
        outcome = self._sessions.downgrade(group, [*others, member], None, now_ms, must_rebalance=not is_stable)
        finish = outcome.on_done

        def on_done(error: ErrorCode, now_ms: int) -> None:
            assert finish is not None
            finish(error, now_ms)
            reply(JoinGroupResponse(error_code=append_error(error)) if error else _join_response(member))

        outcome.on_done = on_done
        return outcome

    def _member(
        self, group: ConsumerGroup, member_id: str, request: JoinGroupRequest, new: list[CoordinatorRecord]
    ) -> tuple[ConsumerMember, ConsumerMember | None]:
        """Finds or creates the member that sent a JoinGroup. Returns (member, stored).

        - `member` is the member to which the caller applies the request's changes.
        - `stored` is the sender's current entry in the group, or None if the sender is new.

        For a restarted static member, `member` has the new member id and `stored` has the old id.
        """
        instance_id = request.group_instance_id
        holder = None if instance_id is None else group.static_member(instance_id)
        if instance_id is None or (holder is None and not request.member_id):
            logger.info("group %s: member %s joins by the classic protocol", group.group_id, member_id)
            present = group.members.get(member_id)
            return present or ConsumerMember(member_id=member_id), present
        if request.member_id:
            present = group.checked_member(member_id, instance_id)
            return present, present
        assert holder is not None
        return group.renamed(holder, member_id, new), holder

    # ---- SyncGroup

    def sync(self, request: SyncGroupRequest, reply: SyncReply, now_ms: int) -> CoordinatorResult[None]:
        group = self._groups[request.group_id]
        try:
            member = self._classic_member(group, request.member_id, request.group_instance_id, request.generation_id)
            # A member that joined before the upgrade names the classic group's protocol, which need not be its first.
            is_known = request.protocol_name in (None, *member.classic_protocol_names)
            if not is_known or request.protocol_type not in (None, CONSUMER_PROTOCOL_TYPE):
                raise ApiError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
            if group.assignment_epoch > member.epoch and member.state is not MemberState.UNREVOKED_PARTITIONS:
                self._sessions.await_join(group.group_id, member)
                raise ApiError(ErrorCode.REBALANCE_IN_PROGRESS)
        except ApiError as error:
            reply(SyncGroupResponse(error_code=error.code))
            return NOTHING
        response = SyncGroupResponse(
            protocol_type=request.protocol_type,
            protocol_name=request.protocol_name,
            assignment=assignment_for(member, member.assigned, self._topics),
        )

        def on_done(error: ErrorCode, now_ms: int) -> None:
            if not error:
                self._sessions.end_sync(group.group_id, member)
                self._sessions.prolong(group.group_id, member)
            reply(SyncGroupResponse(error_code=append_error(error)) if error else response)

        return CoordinatorResult(None, waits_for_commit_of=(group.group_id,), on_done=on_done)

    # ---- Heartbeat

    def heartbeat(self, request: HeartbeatRequest, now_ms: int) -> CoordinatorResult[HeartbeatResponse]:
        group = self._groups[request.group_id]
        member = self._classic_member(group, request.member_id, request.group_instance_id, request.generation_id)
        self._sessions.prolong(group.group_id, member)
        if not (_is_rebalancing(group, member) or self._needs_assignment(group)):
            return CoordinatorResult(HeartbeatResponse(), waits_for_commit_of=())
        self._sessions.await_join(group.group_id, member)
        return CoordinatorResult(HeartbeatResponse(error_code=ErrorCode.REBALANCE_IN_PROGRESS), waits_for_commit_of=())

    def _needs_assignment(self, group: ConsumerGroup) -> bool:
        """Whether the group needs a new assignment, but has only classic members.

        Normally a consumer-protocol heartbeat triggers the new assignment. Classic members send no such heartbeats, so
        the coordinator tells them to rejoin instead. Apache Kafka does not do this, and leaves new partitions
        unassigned until a member joins.
        """
        is_needed = group.classic_count == len(group.members) and self._is_assignment_stale(group)
        return is_needed and (group.epoch > group.assignment_epoch or self._may_force_rebalance(group))

    def _is_assignment_stale(self, group: ConsumerGroup) -> bool:
        is_old = group.epoch > group.assignment_epoch
        return is_old or group.hash_of(group.topics, self._topics) != group.metadata_hash

    def _classic_member(
        self, group: ConsumerGroup, member_id: str, instance_id: str | None, generation_id: int
    ) -> ConsumerMember:
        member = group.checked_member(member_id, instance_id)
        if member.classic is None:
            raise ApiError(ErrorCode.UNKNOWN_MEMBER_ID)
        if member.epoch != generation_id:
            raise ApiError(ErrorCode.ILLEGAL_GENERATION)
        return member

    # ---- LeaveGroup

    def leave(self, request: LeaveGroupRequest, now_ms: int) -> CoordinatorResult[LeaveGroupResponse]:
        group = self._groups[request.group_id]
        leaving: dict[str, ConsumerMember] = {}
        response = LeaveGroupResponse()
        for identity in request.members:
            error = ErrorCode.NONE
            try:
                member = group.checked_member(identity.member_id, identity.group_instance_id, is_administrator=True)
            except ApiError as refused:
                error = refused.code
            else:
                leaving[member.member_id] = member
                reason = identity.reason or "no reason given"
                logger.info("group %s: member %s leaves (%s)", group.group_id, member.member_id, reason)
            response.members.append(
                LeaveGroupResponse.MemberResponse(
                    member_id=identity.member_id, group_instance_id=identity.group_instance_id, error_code=error
                )
            )
        if not leaving:
            return CoordinatorResult(response, waits_for_commit_of=(group.group_id,))
        return self._sessions.remove(group, leaving.values(), response, now_ms)


def _join_response(member: ConsumerMember) -> JoinGroupResponse:
    return JoinGroupResponse(
        member_id=member.member_id,
        generation_id=member.epoch,
        protocol_type=CONSUMER_PROTOCOL_TYPE,
        protocol_name=member.classic_protocol_names[0],
    )


def _is_rebalancing(group: ConsumerGroup, member: ConsumerMember) -> bool:
    """Whether a classic member must rejoin the group.

    A member rejoins to revoke partitions, or to receive partitions that other members have released.
    """
    if member.epoch < group.assignment_epoch or member.state is MemberState.UNREVOKED_PARTITIONS:
        return True
    if member.state is not MemberState.UNRELEASED_PARTITIONS:
        return False
    target = group.target.get(member.member_id, NOTHING_ASSIGNED)
    return not any(
        partition not in member.assigned.get(topic_id, {}) and partition in group.owners.get(topic_id, {})
        for topic_id, partitions in target.items()
        for partition in partitions
    )
