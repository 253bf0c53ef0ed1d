"""Converts the state of streams groups and their members to records of `__consumer_offsets`, and back.

Counterparts: StreamsCoordinatorRecordHelpers, and the builder of StreamsGroupMember.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec.structs import replace

from broker.coordinator.groups.modern.members import LEAVING_EPOCH, MemberState
from broker.coordinator.groups.modern.records import GroupRecords
from broker.coordinator.groups.streams.members import Endpoint, StreamsMember
from broker.coordinator.groups.streams.tasks import NO_TASKS, Task, Tasks
from protocol.coordinator.serde import CoordinatorRecord
from protocol.coordinator.streams_group import (
    StreamsGroupCurrentMemberAssignmentKey,
    StreamsGroupCurrentMemberAssignmentValue,
    StreamsGroupMemberMetadataKey,
    StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataKey,
    StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMemberKey,
    StreamsGroupTargetAssignmentMemberValue,
    StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyKey,
    StreamsGroupTopologyValue,
)
from protocol.schema import Message

_STATE_CODES: Final = {
    MemberState.STABLE: 1,
    MemberState.UNREVOKED_PARTITIONS: 2,
    MemberState.UNRELEASED_PARTITIONS: 3,
    MemberState.UNKNOWN: 127,
}
"""The numeric code of each member state in a streams group's records. Consumer groups use different codes."""
_STATES: Final = {code: state for state, code in _STATE_CODES.items()}


def _record(key: Message, value: Message | None = None) -> CoordinatorRecord:
    return CoordinatorRecord(key, value, 0)


# ---- the group


def epoch_record(group_id: str, value: StreamsGroupMetadataValue) -> CoordinatorRecord:
    return _record(StreamsGroupMetadataKey(group_id=group_id), value)


def topology_record(group_id: str, value: StreamsGroupTopologyValue) -> CoordinatorRecord:
    return _record(StreamsGroupTopologyKey(group_id=group_id), value)


def group_tombstones(group_id: str) -> list[CoordinatorRecord]:
    """Returns the tombstones that delete an empty streams group.

    Their order matters: Apache Kafka fails to load a log in which the first two tombstones are swapped.
    """
    keys = StreamsGroupTargetAssignmentMetadataKey, StreamsGroupMetadataKey, StreamsGroupTopologyKey
    return [_record(key(group_id=group_id)) for key in keys]


# ---- its members


def member_record(group_id: str, member: StreamsMember) -> CoordinatorRecord:
    kind, endpoint = StreamsGroupMemberMetadataValue, member.endpoint
    value = kind(
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        topology_epoch=member.topology_epoch,
        process_id=member.process_id,
        user_endpoint=None if endpoint is None else kind.Endpoint(host=endpoint.host, port=endpoint.port),
        client_tags=[kind.KeyValue(key=key, value=value) for key, value in sorted(member.tags.items())],
    )
    return _record(StreamsGroupMemberMetadataKey(group_id=group_id, member_id=member.member_id), value)


def target_record(group_id: str, member_id: str, tasks: Tasks) -> CoordinatorRecord:
    active, standby, warmup = tasks.listed(StreamsGroupTargetAssignmentMemberValue.TaskIds)
    value = StreamsGroupTargetAssignmentMemberValue(active_tasks=active, standby_tasks=standby, warmup_tasks=warmup)
    return _record(StreamsGroupTargetAssignmentMemberKey(group_id=group_id, member_id=member_id), value)


def current_record(group_id: str, member: StreamsMember) -> CoordinatorRecord:
    kind = StreamsGroupCurrentMemberAssignmentValue
    assigned, revoking = member.assigned.listed(kind.TaskIds), member.revoking.listed(kind.TaskIds)
    for each in (*assigned[0], *revoking[0]):
        each.assignment_epochs = [member.active_since[each.subtopology_id, number] for number in each.partitions]
    value = kind(
        member_epoch=member.epoch,
        previous_member_epoch=member.previous_epoch,
        state=_STATE_CODES[member.state],
        active_tasks=assigned[0],
        standby_tasks=assigned[1],
        warmup_tasks=assigned[2],
        active_tasks_pending_revocation=revoking[0],
        standby_tasks_pending_revocation=revoking[1],
        warmup_tasks_pending_revocation=revoking[2],
    )
    return _record(StreamsGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=member.member_id), value)


# ---- decoding


def with_metadata(member: StreamsMember, value: StreamsGroupMemberMetadataValue) -> StreamsMember:
    endpoint = value.user_endpoint
    return replace(
        member,
        instance_id=value.instance_id,
        rack_id=value.rack_id,
        client_id=value.client_id,
        client_host=value.client_host,
        rebalance_timeout_ms=value.rebalance_timeout_ms,
        topology_epoch=value.topology_epoch,
        process_id=value.process_id,
        endpoint=None if endpoint is None else Endpoint(endpoint.host, endpoint.port),
        tags={each.key: each.value for each in value.client_tags},
    )


def with_assignment(member: StreamsMember, value: StreamsGroupCurrentMemberAssignmentValue | None) -> StreamsMember:
    """Returns a copy of the member, updated from the record that stores its current assignment.

    A `value` of None is a tombstone, which clears the assignment.
    """
    if value is None:
        gone = LEAVING_EPOCH
        return replace(member, epoch=gone, previous_epoch=gone, assigned=NO_TASKS, revoking=NO_TASKS, active_since={})
    return replace(
        member,
        epoch=value.member_epoch,
        previous_epoch=value.previous_member_epoch,
        state=_STATES.get(value.state, MemberState.UNKNOWN),
        assigned=Tasks.of(value.active_tasks, value.standby_tasks, value.warmup_tasks),
        revoking=Tasks.of(
            value.active_tasks_pending_revocation,
            value.standby_tasks_pending_revocation,
            value.warmup_tasks_pending_revocation,
        ),
        active_since=_epochs((*value.active_tasks, *value.active_tasks_pending_revocation), value.member_epoch),
    )


def _epochs(
    listed: Iterable[StreamsGroupCurrentMemberAssignmentValue.TaskIds], member_epoch: int
) -> Mapping[Task, int]:
    """Returns the member epoch in which each task was assigned, from the task list of a stored record.

    Records from Kafka 4.1 lack these epochs, so `member_epoch` is used instead.
    """
    since: dict[Task, int] = {}
    for each in listed:
        epochs = each.assignment_epochs
        if epochs is None or len(epochs) != len(each.partitions):
            epochs = [max(member_epoch, 0)] * len(each.partitions)
        since.update(zip(((each.subtopology_id, number) for number in each.partitions), epochs, strict=True))
    return since


RECORDS: Final[GroupRecords[StreamsMember, Tasks]] = GroupRecords(
    epoch_key=StreamsGroupMetadataKey,
    member_key=StreamsGroupMemberMetadataKey,
    current_key=StreamsGroupCurrentMemberAssignmentKey,
    target_key=StreamsGroupTargetAssignmentMemberKey,
    assignment_epoch_key=StreamsGroupTargetAssignmentMetadataKey,
    assignment_epoch_value=StreamsGroupTargetAssignmentMetadataValue,
    member_class=StreamsMember,
    member_record=member_record,
    current_record=current_record,
    target_record=target_record,
    with_metadata=with_metadata,
    with_assignment=with_assignment,
    read_target=lambda value: Tasks.of(value.active_tasks, value.standby_tasks, value.warmup_tasks),
)
