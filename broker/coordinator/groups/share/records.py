"""The records of share groups in `__consumer_offsets`. Counterpart: GroupCoordinatorRecordHelpers."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from broker.coordinator.groups.modern.assignments import Partitions, listed_as, partitions_of
from broker.coordinator.groups.modern.members import LEAVING_EPOCH
from broker.coordinator.groups.modern.records import GroupRecords
from broker.coordinator.groups.share.members import ShareMember
from broker.coordinator.groups.share.state_partition_metadata import StatePartitionMetadata
from broker.metadata.image import TopicsImage
from protocol.coordinator.serde import CoordinatorRecord, record_types_of
from protocol.coordinator.share_group import (
    ShareGroupCurrentMemberAssignmentKey,
    ShareGroupCurrentMemberAssignmentValue,
    ShareGroupMemberMetadataKey,
    ShareGroupMemberMetadataValue,
    ShareGroupMetadataKey,
    ShareGroupMetadataValue,
    ShareGroupStatePartitionMetadataKey,
    ShareGroupStatePartitionMetadataValue,
    ShareGroupTargetAssignmentMemberKey,
    ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataKey,
    ShareGroupTargetAssignmentMetadataValue,
)

RECORD_TYPES: Final = record_types_of(
    ShareGroupMemberMetadataKey,
    ShareGroupMetadataKey,
    ShareGroupTargetAssignmentMetadataKey,
    ShareGroupTargetAssignmentMemberKey,
    ShareGroupCurrentMemberAssignmentKey,
    ShareGroupStatePartitionMetadataKey,
)


# ---- the group


def epoch_record(group_id: str, epoch: int, metadata_hash: int) -> CoordinatorRecord:
    value = ShareGroupMetadataValue(epoch=epoch, metadata_hash=metadata_hash)
    return CoordinatorRecord(ShareGroupMetadataKey(group_id=group_id), value, 0)


def state_partition_metadata_record(
    group_id: str, tracked: StatePartitionMetadata, image: TopicsImage
) -> CoordinatorRecord:
    """Builds the record that lists the partitions for which a group has share state.

    Deleted topics are left out, because the share coordinator removes the state of deleted topics by itself.
    """
    kind, by_id = ShareGroupStatePartitionMetadataValue, image.by_id
    tracked = tracked.only(by_id)

    def named(partitions: Partitions) -> list[ShareGroupStatePartitionMetadataValue.TopicPartitionsInfo]:
        return [
            replace(each, topic_name=by_id[each.topic_id].name)
            for each in listed_as(kind.TopicPartitionsInfo, partitions)
        ]

    value = kind(
        initializing_topics=named(tracked.initializing),
        initialized_topics=named(tracked.initialized),
        deleting_topics=[
            kind.TopicInfo(topic_id=each, topic_name=by_id[each].name) for each in sorted(tracked.deleting)
        ],
    )
    return CoordinatorRecord(ShareGroupStatePartitionMetadataKey(group_id=group_id), value, 0)


def state_partition_metadata_of(value: ShareGroupStatePartitionMetadataValue | None) -> StatePartitionMetadata:
    if value is None:
        return StatePartitionMetadata()
    deleting = frozenset(each.topic_id for each in value.deleting_topics)
    return StatePartitionMetadata(
        partitions_of(value.initializing_topics), partitions_of(value.initialized_topics), deleting
    )


def group_tombstones(group_id: str) -> list[CoordinatorRecord]:
    """Returns the tombstones that delete an empty group.

    Their order matters: Apache Kafka fails to load a log that has them in another order.
    """
    kinds = ShareGroupTargetAssignmentMetadataKey, ShareGroupStatePartitionMetadataKey, ShareGroupMetadataKey
    return [CoordinatorRecord(kind(group_id=group_id), None, 0) for kind in kinds]


# ---- its members


def member_record(group_id: str, member: ShareMember) -> CoordinatorRecord:
    value = ShareGroupMemberMetadataValue(
        rack_id=member.rack_id,
        client_id=member.client_id,
        client_host=member.client_host,
        subscribed_topic_names=sorted(member.topics),
    )
    return CoordinatorRecord(ShareGroupMemberMetadataKey(group_id=group_id, member_id=member.member_id), value, 0)


def with_metadata(member: ShareMember, value: ShareGroupMemberMetadataValue) -> ShareMember:
    topics = frozenset(value.subscribed_topic_names)
    return replace(
        member, rack_id=value.rack_id, client_id=value.client_id, client_host=value.client_host, topics=topics
    )


def target_record(group_id: str, member_id: str, partitions: Partitions) -> CoordinatorRecord:
    kind = ShareGroupTargetAssignmentMemberValue
    value = kind(topic_partitions=listed_as(kind.TopicPartition, partitions))
    return CoordinatorRecord(ShareGroupTargetAssignmentMemberKey(group_id=group_id, member_id=member_id), value, 0)


def current_record(group_id: str, member: ShareMember) -> CoordinatorRecord:
    value = ShareGroupCurrentMemberAssignmentValue(
        member_epoch=member.epoch,
        previous_member_epoch=member.previous_epoch,
        state=member.state,
        assigned_partitions=listed_as(ShareGroupCurrentMemberAssignmentValue.TopicPartitions, member.assigned),
    )
    key = ShareGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=member.member_id)
    return CoordinatorRecord(key, value, 0)


def with_assignment(member: ShareMember, value: ShareGroupCurrentMemberAssignmentValue | None) -> ShareMember:
    if value is None:
        return replace(member, epoch=LEAVING_EPOCH, previous_epoch=LEAVING_EPOCH, assigned={})
    assigned = partitions_of(value.assigned_partitions)
    return replace(member, epoch=value.member_epoch, previous_epoch=value.previous_member_epoch, assigned=assigned)


RECORDS: Final[GroupRecords[ShareMember, Partitions]] = GroupRecords(
    epoch_key=ShareGroupMetadataKey,
    member_key=ShareGroupMemberMetadataKey,
    current_key=ShareGroupCurrentMemberAssignmentKey,
    target_key=ShareGroupTargetAssignmentMemberKey,
    assignment_epoch_key=ShareGroupTargetAssignmentMetadataKey,
    assignment_epoch_value=ShareGroupTargetAssignmentMetadataValue,
    member_class=ShareMember,
    member_record=member_record,
    current_record=current_record,
    target_record=target_record,
    with_metadata=with_metadata,
    with_assignment=with_assignment,
    read_target=lambda value: partitions_of(value.topic_partitions),
)
