"""Handles StreamsGroupHeartbeat, with which members of streams groups join, stay and leave.

All records of a request are written as one batch. Counterpart: streamsGroupHeartbeat of GroupMetadataManager.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.coordinator.groups.classic.classic_group import ClassicGroup
from broker.coordinator.groups.group import ClientInfo, Groups
from broker.coordinator.groups.member_refusals import TOPOLOGY_UPDATE_MESSAGE
from broker.coordinator.groups.modern.members import JOINING_EPOCH, STATIC_LEAVING_EPOCH
from broker.coordinator.groups.modern.sessions import MemberSessions
from broker.coordinator.groups.modern.topics import TopicMetadataCache
from broker.coordinator.groups.settings import GroupSettings
from broker.coordinator.groups.streams import records, reports
from broker.coordinator.groups.streams.members import NO_OFFSETS, StreamsMember
from broker.coordinator.groups.streams.rebalances import RebalanceContext, StreamsRebalancer
from broker.coordinator.groups.streams.reconciliation import TargetAssignment, reconcile
from broker.coordinator.groups.streams.records import RECORDS, epoch_record
from broker.coordinator.groups.streams.statuses import Status, StatusCode
from broker.coordinator.groups.streams.streams_group import StreamsGroup
from broker.coordinator.groups.streams.tasks import NO_TASKS, Tasks
from broker.coordinator.groups.streams.topology import Topology
from broker.coordinator.runtime.shard import CoordinatorResult
from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ApiError, ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Request
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatResponse as Response

logger = logging.getLogger(__name__)

MISSING_TAGS_VERSION: Final = 1
"""The first StreamsGroupHeartbeat version whose response may have the status MISSING_CLIENT_TAGS. Older clients fail on
a status that they do not know.
"""


class StreamsSessions(MemberSessions[StreamsGroup, StreamsMember]):
    kind = "streams"
    records = RECORDS
    assigned_name = "tasks"

    def _session_timeout_ms(self, group_id: str, member: StreamsMember) -> int:
        return self._settings.streams(group_id).timings.session_timeout_ms

    def _next_epoch_records(self, group: StreamsGroup, leaving: Collection[StreamsMember]) -> list[CoordinatorRecord]:
        if any(member.endpoint is not None for member in leaving):
            group.endpoints.change()
        return [epoch_record(group.group_id, replace(group.metadata, epoch=group.epoch + 1))]


class HeartbeatResult(NamedTuple):
    response: Response
    to_create: tuple[CreateTopicsRequest.CreatableTopic, ...] = ()
    """The application's missing internal topics. The request handler asks the controller to create them, if the
    client's ACLs allow that.
    """


class _MemberUpdate(NamedTuple):
    """A member's state before and after the changes in its heartbeat."""

    known_as: str
    """The id under which the group knew the member before this request. For a restarted static member, this is its old
    id."""
    before: StreamsMember
    after: StreamsMember


@dataclass(eq=False, repr=False)
class StreamsHeartbeats:
    _groups: Mapping[str, StreamsGroup]
    _all_groups: Groups
    """All groups of the shard, of every type."""
    _new_group: Callable[[str], StreamsGroup]
    _topics: TopicMetadataCache
    _rebalances: StreamsRebalancer
    _sessions: StreamsSessions
    _settings: GroupSettings

    def heartbeat(self, client: ClientInfo, request: Request, now_ms: int) -> CoordinatorResult[HeartbeatResult]:
        new: list[CoordinatorRecord] = []
        group = self._group(request, new)
        if request.member_epoch < JOINING_EPOCH:
            return self._leave(group, request, now_ms)
        reported = reports.reported_tasks(request)
        known_as, before = self._member(group, request, reported, new)
        at = self._rebalances.context(group, _topology(group, request, new), now_ms)
        if reported is not None and at.layout.problem is None:
            reports.check_tasks(reported, before, at.layout)
        if request.task_offsets is not None or request.task_end_offsets is not None:
            offsets = reports.reported_offsets(request, group.task_offsets.get(before.member_id, NO_OFFSETS))
            group.note_offsets(before.member_id, offsets)
        step = _MemberUpdate(known_as, before, reports.update_member(before, client, request))
        member, delay = self._reconcile(at, step, reported, new)
        if request.shutdown_application:
            _shut_down(group, member.member_id)
        response = self._response(at, request, step._replace(after=member), reported)
        statuses = _statuses(at, member, delay, client.api_version)
        response.status = [Response.Status(status_code=code, status_detail=detail) for code, detail in statuses]
        return CoordinatorResult(
            HeartbeatResult(response, at.layout.to_create), new, waits_for_commit_of=(group.group_id,)
        )

    # ---- the group and the member

    def _group(self, request: Request, new: list[CoordinatorRecord]) -> StreamsGroup:
        """Returns the heartbeat's group.

        If the member is joining, a missing group is created. The new group replaces any empty classic group with the
        same id.
        """
        group_id, is_joining = request.group_id, request.member_epoch == JOINING_EPOCH
        group = self._groups.get(group_id)
        if group is not None:
            return group
        present = self._all_groups.get(group_id)
        if is_joining and isinstance(present, ClassicGroup) and present.is_empty:
            logger.info("group %s: the empty classic group becomes a streams group", group_id)
            new += present.tombstones()
        elif present is not None:
            raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id} is not a streams group.")
        elif not is_joining:
            raise ApiError(ErrorCode.GROUP_ID_NOT_FOUND, f"Streams group {group_id} not found.")
        return self._new_group(group_id)

    def _member(
        self, group: StreamsGroup, request: Request, reported: Tasks | None, new: list[CoordinatorRecord]
    ) -> tuple[str, StreamsMember]:
        """Finds or creates the member that sent a heartbeat. Returns (previous id, member).

        `member` is the state to which the request's changes will be applied. The previous id normally equals the id in
        `member`. The ids differ only if a static member has restarted with a new id.
        """
        member_id, instance_id = request.member_id, request.instance_id
        if request.member_epoch != JOINING_EPOCH:
            member = group.checked_member(member_id, instance_id)
            reports.check_epoch(member, request.member_epoch, reported)
            return member_id, member
        group.check_max_size(member_id, instance_id, self._settings.streams_group_size_max)
        away = None if instance_id is None else group.static_member(instance_id)
        if away is None or (away.member_id == member_id and away.epoch != STATIC_LEAVING_EPOCH):
            logger.info("group %s: member %s joins", group.group_id, member_id)
            return member_id, group.members.get(member_id) or StreamsMember(member_id=member_id)
        if away.epoch != STATIC_LEAVING_EPOCH:
            raise ApiError(
                ErrorCode.UNRELEASED_INSTANCE_ID, f"Member {away.member_id} still has the instance id {instance_id}."
            )
        if member_id != away.member_id and member_id in group.members:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Another member has the id {member_id}.")
        logger.info("group %s: static member %s is back as %s", group.group_id, instance_id, member_id)
        back = replace(away, member_id=member_id, epoch=JOINING_EPOCH, previous_epoch=JOINING_EPOCH)
        new += records.RECORDS.replacement_records(
            group.group_id, away.member_id, back, group.target.get(away.member_id, NO_TASKS)
        )
        return away.member_id, back

    def _reconcile(
        self, at: RebalanceContext, step: _MemberUpdate, reported: Tasks | None, new: list[CoordinatorRecord]
    ) -> tuple[StreamsMember, Status | None]:
        """Moves a member towards its target assignment, and appends the resulting records to `new`.

        Returns the updated member, and a status that says why the next assignment is delayed (None if it is not).
        """
        group, (known_as, before, after) = at.group, step
        if after != before:
            new.append(records.member_record(group.group_id, after))
        epoch = self._rebalances.next_epoch(at, _reason(group, step), new)
        delay = self._rebalances.delay(at, epoch)
        target = TargetAssignment(group.assignment_epoch, group.target.get(known_as, NO_TASKS))
        if delay is None and target.epoch < epoch:
            members = {**group.members, known_as: after}.values()
            target = TargetAssignment(epoch, self._rebalances.assign(at, epoch, members, new)[after.member_id])
        member = reconcile(after, target, reported, group.others(known_as, after.process_id))
        self._sessions.prolong(group.group_id, member)
        if member is not after:
            new.append(records.current_record(group.group_id, member))
            self._sessions.await_revocation(group.group_id, member)
        return member, delay

    # ---- the response

    def _response(
        self, at: RebalanceContext, request: Request, step: _MemberUpdate, reported: Tasks | None
    ) -> Response:
        group, (known_as, before, member) = at.group, step
        response = Response(
            member_id=member.member_id,
            member_epoch=member.epoch,
            heartbeat_interval_ms=at.settings.timings.heartbeat_interval_ms,
            task_offset_interval_ms=at.settings.task_offset_interval_ms,
            acceptable_recovery_lag=at.settings.acceptable_recovery_lag,
        )
        has_new_tasks = member.assigned != before.assigned
        if has_new_tasks or request.member_epoch == JOINING_EPOCH or _may_have_missed(request, step, reported):
            tasks = member.assigned.listed(Response.TaskIds)
            response.active_tasks, response.standby_tasks, response.warmup_tasks = tasks
        has_moved = member.endpoint != before.endpoint or (has_new_tasks and member.endpoint is not None)
        if has_moved and group.group_id in self._groups:
            group.endpoints.change()
        response.endpoint_information_epoch = group.endpoints.epoch
        if has_moved or request.endpoint_information_epoch != group.endpoints.epoch:
            members = {**group.members, known_as: member}.values()
            topics = self._topics.image.by_name
            response.partitions_by_user_endpoint = group.endpoints.listed(
                members, at.topology, at.metadata_hash, topics
            )
        return response

    # ---- leaving

    def _leave(self, group: StreamsGroup, request: Request, now_ms: int) -> CoordinatorResult[HeartbeatResult]:
        if request.shutdown_application and not group.is_empty:
            _shut_down(group, request.member_id)  # The member may have been removed already, after its failure.
        member = group.checked_member(request.member_id, request.instance_id)
        heard = HeartbeatResult(Response(member_id=request.member_id, member_epoch=request.member_epoch))
        logger.info("group %s: member %s leaves", group.group_id, member.member_id)
        if request.member_epoch != STATIC_LEAVING_EPOCH:
            return self._sessions.remove(group, [member], heard, now_ms)
        since = dict.fromkeys(member.assigned.active, JOINING_EPOCH)
        away = replace(member, epoch=STATIC_LEAVING_EPOCH, revoking=NO_TASKS, active_since=since)
        return CoordinatorResult(
            heard, [records.current_record(group.group_id, away)], waits_for_commit_of=(group.group_id,)
        )


def _topology(group: StreamsGroup, request: Request, new: list[CoordinatorRecord]) -> Topology:
    """Returns the group's topology. If the group has none yet, the sender's topology is stored and returned.

    A member with an older topology than the group's may still join.
    """
    if request.topology is None:
        if group.topology is None:
            raise ApiError(ErrorCode.FENCED_MEMBER_EPOCH, "The group has no topology. The member must join again.")
        return group.topology
    sent = Topology.of_request(request.topology)
    if group.topology is None:
        new.append(records.topology_record(group.group_id, sent.value))
        return sent
    if sent.epoch >= group.topology.epoch and not sent.is_same(group.topology):
        is_newer = sent.epoch > group.topology.epoch
        code = ErrorCode.INVALID_REQUEST if is_newer else ErrorCode.STREAMS_INVALID_TOPOLOGY_EPOCH
        raise ApiError(code, TOPOLOGY_UPDATE_MESSAGE)
    return group.topology


def _reason(group: StreamsGroup, step: _MemberUpdate) -> str | None:
    """Returns the reason why this request bumps the group epoch, or None if it does not.

    The epoch is not bumped for a static member that rejoins with unchanged metadata.
    """
    known_as, before, after = step
    if known_as not in group.members:
        return f"{after.client_id} joins"
    has_changed = after != before if after.instance_id is None else after.placement != before.placement
    return f"{after.client_id} has changed" if has_changed else None


def _may_have_missed(request: Request, step: _MemberUpdate, reported: Tasks | None) -> bool:
    """Whether a member may have missed the response with its tasks, in which case the tasks must be sent again.

    Kafka sends an assignment only once, so a member that misses the response keeps its old tasks.

    It is not enough to compare the tasks in the heartbeat (`reported`) with the assigned tasks. For example:

    1. The member is still starting task A, and so does not report A yet.
    2. The coordinator removes A from the member's assignment, but the response is lost.
    3. Neither the reported nor the assigned tasks include A, so they are equal. Yet the member is going to run A.
    """
    _, before, member = step
    if reported is None or request.member_epoch > member.previous_epoch:
        return False
    return reported != member.assigned or request.member_epoch < before.epoch or before.revoking != NO_TASKS


def _shut_down(group: StreamsGroup, member_id: str) -> None:
    if group.shutdown_by is None:
        logger.info("group %s: member %s asks all instances of the application to stop", group.group_id, member_id)
        group.shutdown_by = member_id


def _statuses(at: RebalanceContext, member: StreamsMember, delay: Status | None, api_version: int) -> Iterator[Status]:
    if member.topology_epoch < at.topology.epoch:
        yield Status(
            StatusCode.STALE_TOPOLOGY,
            f"The member's topology epoch {member.topology_epoch} is behind the group's topology epoch "
            f"{at.topology.epoch}.",
        )
    yield from filter(None, (delay, at.layout.problem))
    if at.group.shutdown_by is not None:
        yield Status(
            StatusCode.SHUTDOWN_APPLICATION,
            f"Streams group member {at.group.shutdown_by} encountered a fatal error and requested a shutdown for the "
            "entire application.",
        )
    missing = [tag for tag in at.settings.rack_aware_tags if tag not in member.tags]
    if missing and api_version >= MISSING_TAGS_VERSION:
        yield Status(
            StatusCode.MISSING_CLIENT_TAGS,
            f"Missing required client tags for rack-aware standby assignment: [{', '.join(missing)}]. "
            "Set client.tag.NAME for each in the application.",
        )
