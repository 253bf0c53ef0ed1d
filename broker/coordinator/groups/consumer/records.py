"""Converts the state of consumer groups and their members to records of `__consumer_offsets`, and back.

Topics and partitions are sorted, so that equal assignments make equal records. Counterparts:
GroupCoordinatorRecordHelpers, and the builder of ConsumerGroupMember.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Final

from msgspec.structs import replace

from broker.coordinator.groups.consumer.members import ClassicMemberMetadata, ConsumerMember
from broker.coordinator.groups.modern.assignments import OwnedPartitions, Partitions, listed_as, partitions_of
from broker.coordinator.groups.modern.members import LEAVING_EPOCH, MemberState
from broker.coordinator.groups.modern.records import GroupRecords
from protocol.coordinator.group import (
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue,
    ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey,
    ConsumerGroupRegularExpressionValue,
    ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMetadataValue,
)
from protocol.coordinator.serde import CoordinatorRecord, record_types_of
from protocol.schema import Message

RECORD_TYPES: Final = record_types_of(
    ConsumerGroupMetadataKey,
    ConsumerGroupPartitionMetadataKey,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMemberKey,
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupRegularExpressionKey,
)


def _record(key: Message, value: Message | None = None) -> CoordinatorRecord:
    return CoordinatorRecord(key, value, 0)


# ---- the group


def epoch_record(group_id: str, epoch: int, metadata_hash: int) -> CoordinatorRecord:
    return _record(
        ConsumerGroupMetadataKey(group_id=group_id),
        ConsumerGroupMetadataValue(epoch=epoch, metadata_hash=metadata_hash),
    )


def pattern_record(
    group_id: str, pattern: str, topics: Iterable[str], metadata_offset: int, now_ms: int
) -> CoordinatorRecord:
    value = ConsumerGroupRegularExpressionValue(topics=sorted(topics), version=metadata_offset, timestamp=now_ms)
    return _record(ConsumerGroupRegularExpressionKey(group_id=group_id, regular_expression=pattern), value)


def pattern_tombstone(group_id: str, pattern: str) -> CoordinatorRecord:
    return _record(ConsumerGroupRegularExpressionKey(group_id=group_id, regular_expression=pattern))


def partition_metadata_tombstone(group_id: str) -> CoordinatorRecord:
    """Returns a tombstone for a group's partition metadata record. Only Apache Kafka before 4.1 wrote these."""
    return _record(ConsumerGroupPartitionMetadataKey(group_id=group_id))


def group_tombstones(group_id: str, member_ids: Iterable[str], patterns: Iterable[str]) -> list[CoordinatorRecord]:
    """Returns the tombstones that delete a whole group.

    The order matters: Apache Kafka fails to load a log in which these tombstones are ordered differently.
    """
    members = list(member_ids)
    return [
        *(_record(ConsumerGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=each)) for each in members),
        *(_record(ConsumerGroupTargetAssignmentMemberKey(group_id=group_id, member_id=each)) for each in members),
        _record(ConsumerGroupTargetAssignmentMetadataKey(group_id=group_id)),
        *(_record(ConsumerGroupMemberMetadataKey(group_id=group_id, member_id=each)) for each in members),
        *(pattern_tombstone(group_id, pattern) for pattern in patterns),
        partition_metadata_tombstone(group_id),
        _record(ConsumerGroupMetadataKey(group_id=group_id)),
    ]


# ---- its members


def member_record(group_id: str, member: ConsumerMember) -> CoordinatorRecord:
    classic = None
    if member.classic is not None:
        classic = ConsumerGroupMemberMetadataValue.ClassicMemberMetadata(
            session_timeout_ms=member.classic.session_timeout_ms,
            supported_protocols=[
                ConsumerGroupMemberMetadataValue.ClassicProtocol(name=name, metadata=metadata)
                for name, metadata in member.classic.protocols
            ],
        )
    value = ConsumerGroupMemberMetadataValue(
        instance_id=member.instance_id,
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topics),
        subscribed_topic_regex=member.pattern,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        server_assignor=member.assignor,
        classic_member_metadata=classic,
    )
    return _record(ConsumerGroupMemberMetadataKey(group_id=group_id, member_id=member.member_id), value)


def target_record(group_id: str, member_id: str, partitions: Partitions) -> CoordinatorRecord:
    value = ConsumerGroupTargetAssignmentMemberValue(
        topic_partitions=listed_as(ConsumerGroupTargetAssignmentMemberValue.TopicPartition, partitions)
    )
    return _record(ConsumerGroupTargetAssignmentMemberKey(group_id=group_id, member_id=member_id), value)


def current_record(group_id: str, member: ConsumerMember) -> CoordinatorRecord:
    value = ConsumerGroupCurrentMemberAssignmentValue(
        member_epoch=member.epoch,
        previous_member_epoch=member.previous_epoch,
        state=member.state,
        assigned_partitions=_with_epochs(member.assigned),
        partitions_pending_revocation=_with_epochs(member.revoking),
    )
    return _record(ConsumerGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=member.member_id), value)


def _with_epochs(owned: OwnedPartitions) -> list[ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions]:
    listed = []
    for topic_id in sorted(owned):
        partitions = sorted(owned[topic_id].items())
        listed.append(
            ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions(
                topic_id=topic_id,
                partitions=[partition for partition, _ in partitions],
                assignment_epochs=[epoch for _, epoch in partitions],
            )
        )
    return listed


# ---- decoding


def with_metadata(member: ConsumerMember, value: ConsumerGroupMemberMetadataValue) -> ConsumerMember:
    stored = value.classic_member_metadata
    classic = None
    if stored is not None:
        protocols = tuple((each.name, each.metadata) for each in stored.supported_protocols)
        classic = ClassicMemberMetadata(stored.session_timeout_ms, protocols)
    return replace(
        member,
        instance_id=value.instance_id,
        rack_id=value.rack_id,
        client_id=value.client_id,
        client_host=value.client_host,
        topics=frozenset(value.subscribed_topic_names),
        pattern=value.subscribed_topic_regex or "",
        rebalance_timeout_ms=value.rebalance_timeout_ms,
        assignor=value.server_assignor,
        classic=classic,
    )


def with_assignment(member: ConsumerMember, value: ConsumerGroupCurrentMemberAssignmentValue | None) -> ConsumerMember:
    """Returns a copy of the member, updated from the record that stores its current assignment.

    A `value` of None is a tombstone, which clears the assignment.
    """
    if value is None:
        return replace(member, epoch=LEAVING_EPOCH, previous_epoch=LEAVING_EPOCH, assigned={}, revoking={})
    return replace(
        member,
        epoch=value.member_epoch,
        previous_epoch=value.previous_member_epoch,
        state=MemberState(value.state),
        assigned=_owned_partitions(value.assigned_partitions, value.member_epoch),
        revoking=_owned_partitions(value.partitions_pending_revocation, value.member_epoch),
    )


def _owned_partitions(listed: Iterable[Any], member_epoch: int) -> OwnedPartitions:
    """Reads a record's partitions, each with the epoch in which it was assigned.

    Records from before Kafka 4.3 lack these epochs, so `member_epoch` is used instead.
    """
    owned = {}
    for each in listed:
        epochs = each.assignment_epochs
        if epochs is None or len(epochs) != len(each.partitions):
            epochs = [max(member_epoch, 0)] * len(each.partitions)
        owned[each.topic_id] = dict(zip(each.partitions, epochs, strict=True))
    return owned


RECORDS: Final[GroupRecords[ConsumerMember, Partitions]] = GroupRecords(
    epoch_key=ConsumerGroupMetadataKey,
    member_key=ConsumerGroupMemberMetadataKey,
    current_key=ConsumerGroupCurrentMemberAssignmentKey,
    target_key=ConsumerGroupTargetAssignmentMemberKey,
    assignment_epoch_key=ConsumerGroupTargetAssignmentMetadataKey,
    assignment_epoch_value=ConsumerGroupTargetAssignmentMetadataValue,
    member_class=ConsumerMember,
    member_record=member_record,
    current_record=current_record,
    target_record=target_record,
    with_metadata=with_metadata,
    with_assignment=with_assignment,
    read_target=lambda value: partitions_of(value.topic_partitions),
)
