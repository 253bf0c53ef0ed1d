"""Reads and validates the contents of a StreamsGroupHeartbeat: a member's metadata, the tasks that it holds, and the
task state on its local disk.

A member sends a field when it joins, and afterwards only when the field has changed. The functions raise ApiError for
invalid contents.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from msgspec.structs import replace

from broker.coordinator.groups.group import ClientInfo
from broker.coordinator.groups.modern.members import JOINING_EPOCH, STATIC_LEAVING_EPOCH
from broker.coordinator.groups.streams.layout import TASKS_MAX, TopologyLayout
from broker.coordinator.groups.streams.members import Endpoint, StreamsMember, TaskOffsets
from broker.coordinator.groups.streams.tasks import Task, Tasks
from broker.coordinator.groups.streams.topology import check_topology
from protocol.errors import ApiError, ErrorCode
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest as Request


def check_request(request: Request) -> None:
    """Raises ApiError if a heartbeat request is invalid regardless of the group's state."""
    problem = _validation_error(request)
    if problem is not None:
        raise ApiError(ErrorCode.INVALID_REQUEST, problem)
    if request.topology is not None:
        check_topology(request.topology)


def _validation_error(request: Request) -> str | None:
    if request.topology is not None and any(each.source_topic_regex for each in request.topology.subtopologies):
        return "Regular expressions for source topics are not supported yet."
    given = {
        "MemberId": request.member_id,
        "GroupId": request.group_id,
        "InstanceId": request.instance_id,
        "RackId": request.rack_id,
    }
    for name, text in given.items():
        if text is not None and not text.strip():
            return f"{name} can't be empty."
    epoch = request.member_epoch
    if epoch == JOINING_EPOCH:
        return _join_validation_error(request)
    if epoch < STATIC_LEAVING_EPOCH:
        return f"MemberEpoch is {epoch}, but must be greater than or equal to {STATIC_LEAVING_EPOCH}."
    if epoch == STATIC_LEAVING_EPOCH and request.instance_id is None:
        return "InstanceId can't be null."
    if len({tasks is None for tasks in _roles(request).values()}) > 1:
        return "If one task-type is non-null, all must be non-null."
    return None if request.topology is None else "Topology can only be provided when (re-)joining."


def _join_validation_error(request: Request) -> str | None:
    if request.rebalance_timeout_ms == -1:
        return "RebalanceTimeoutMs must be provided in first request."
    for name, tasks in _roles(request).items():
        if tasks != []:
            return f"{name} must be empty when (re-)joining."
    return "Topology must be non-null when (re-)joining." if request.topology is None else None


def _roles(request: Request) -> dict[str, list[Request.TaskIds] | None]:
    return {
        "ActiveTasks": request.active_tasks,
        "StandbyTasks": request.standby_tasks,
        "WarmupTasks": request.warmup_tasks,
    }


def update_member(member: StreamsMember, client: ClientInfo, request: Request) -> StreamsMember:
    """Returns a copy of the member with the heartbeat's metadata applied. Most heartbeats have no metadata."""
    if request.member_epoch == JOINING_EPOCH:
        member = replace(member, endpoint=None, rack_id=None)  # A join has all metadata, so null means "none".
    endpoint = member.endpoint
    if request.user_endpoint is not None:
        endpoint = Endpoint(request.user_endpoint.host, request.user_endpoint.port)
    timeout_ms, tags = request.rebalance_timeout_ms, request.client_tags
    return replace(
        member,
        instance_id=request.instance_id or member.instance_id,
        rack_id=request.rack_id or member.rack_id,
        rebalance_timeout_ms=member.rebalance_timeout_ms if timeout_ms == -1 else timeout_ms,
        topology_epoch=member.topology_epoch if request.topology is None else request.topology.epoch,
        process_id=member.process_id if request.process_id is None else request.process_id,
        tags=member.tags if tags is None else {each.key: each.value for each in tags},
        endpoint=endpoint,
        client_id=client.client_id,
        client_host=client.client_host,
    )


def reported_tasks(request: Request) -> Tasks | None:
    if request.active_tasks is None:
        return None
    return Tasks.of(request.active_tasks, request.standby_tasks or (), request.warmup_tasks or ())


def check_epoch(member: StreamsMember, epoch: int, reported: Tasks | None) -> None:
    """Raises FENCED_MEMBER_EPOCH unless `epoch` is the member's current one.

    The member may have missed the response with its new epoch. So its previous epoch is accepted too, if the heartbeat
    reports only tasks that are still assigned to the member.
    """
    if epoch == member.epoch:
        return
    was_lost = epoch == member.previous_epoch and epoch < member.epoch
    if not (was_lost and reported is not None and reported.is_within(member.assigned)):
        raise ApiError(
            ErrorCode.FENCED_MEMBER_EPOCH,
            f"The streams group member has a {'greater' if epoch > member.epoch else 'smaller'} member epoch ({epoch}) "
            f"than the one known by the group coordinator ({member.epoch}). The member must abandon all its "
            "partitions and rejoin.",
        )


def check_tasks(reported: Tasks, member: StreamsMember, layout: TopologyLayout) -> None:
    """Raises ApiError if a member reports a task that does not exist in the topology.

    The member's assigned tasks, and those that it is revoking, are not checked. Those tasks may date from a time when
    their topic had more partitions.
    """
    for name, partition in sorted(reported.in_any_role - member.assigned.in_any_role - member.revoking.in_any_role):
        count = layout.task_counts.get(name)
        if count is None:
            raise ApiError(ErrorCode.INVALID_REQUEST, f"Subtopology {name} does not exist in the topology.")
        if not 0 <= partition < count:
            raise ApiError(
                ErrorCode.INVALID_REQUEST,
                f"Task {partition} for subtopology {name} is invalid. Number of tasks for this subtopology: {count}",
            )


def reported_offsets(request: Request, before: TaskOffsets) -> TaskOffsets:
    return TaskOffsets(_offsets(request.task_offsets, before.reached), _offsets(request.task_end_offsets, before.ends))


def _offsets(listed: Sequence[Request.TaskOffset] | None, before: Mapping[Task, int]) -> Mapping[Task, int]:
    if listed is None:
        return before
    if len(listed) > TASKS_MAX:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"There are {len(listed)} task offsets; the limit is {TASKS_MAX}.")
    offsets = {(each.subtopology_id, each.partition): each.offset for each in listed}
    if len(offsets) < len(listed):
        raise ApiError(ErrorCode.INVALID_REQUEST, "The task offsets have a duplicate entry for a task.")
    return offsets
