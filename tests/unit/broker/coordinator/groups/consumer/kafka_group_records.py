"""The records of a consumer group as Apache Kafka has left them in the log."""

from __future__ import annotations

from protocol.coordinator.group import (
    ConsumerGroupCurrentMemberAssignmentKey,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupMemberMetadataKey,
    ConsumerGroupMemberMetadataValue,
    ConsumerGroupMetadataKey,
    ConsumerGroupMetadataValue,
    ConsumerGroupTargetAssignmentMetadataKey,
    ConsumerGroupTargetAssignmentMetadataValue,
)
from tests.unit.broker.coordinator.groups.kafka_logs import EPOCH, NEW, Put


def consumer_group(group_id: str = NEW, members: int = 0, *, is_classic: bool = False) -> list[Put]:
    """Returns the records of a group as Apache Kafka writes them, with only a few fields set."""
    records: list[Put] = [
        (ConsumerGroupMetadataKey(group_id=group_id), ConsumerGroupMetadataValue(epoch=EPOCH, metadata_hash=5), 0),
        (
            ConsumerGroupTargetAssignmentMetadataKey(group_id=group_id),
            ConsumerGroupTargetAssignmentMetadataValue(assignment_epoch=EPOCH),
            0,
        ),
    ]
    classic = ConsumerGroupMemberMetadataValue.ClassicMemberMetadata() if is_classic else None
    for number in range(members):
        member_id = f"m{number}"
        metadata = ConsumerGroupMemberMetadataValue(
            instance_id=None, client_id="c", client_host="/h", classic_member_metadata=classic
        )
        assignment = ConsumerGroupCurrentMemberAssignmentValue(member_epoch=EPOCH)
        records.append((ConsumerGroupMemberMetadataKey(group_id=group_id, member_id=member_id), metadata, 0))
        records.append((ConsumerGroupCurrentMemberAssignmentKey(group_id=group_id, member_id=member_id), assignment, 0))
    return records
