"""Builds the records that store committed offsets in `__consumer_offsets`.

Unlike Kafka 4.3.1, this coordinator writes OffsetCommitValue version 3 instead of 4. Tools that read this topic
directly (CMAK, Burrow, kminion) support at most version 3, and Kafka reads both. Version 4 only adds the topic id, as a
tagged field. This coordinator stores the topic id in a record header instead
(`protocol/extensions/topic_id_header.py`).

Counterpart: GroupCoordinatorRecordHelpers.
"""

from __future__ import annotations

from typing import Final

from broker.coordinator.groups.offsets import NO_EXPIRY, OffsetAndMetadata, OffsetKey, OffsetStore
from protocol.coordinator.group import OffsetCommitKey, OffsetCommitValue
from protocol.coordinator.serde import CoordinatorRecord

OFFSET_COMMIT_VALUE_VERSION: Final = 3
OFFSET_COMMIT_VALUE_VERSION_WITH_EXPIRY: Final = 1


def value_version(expire_timestamp_ms: int) -> int:
    return OFFSET_COMMIT_VALUE_VERSION if expire_timestamp_ms == NO_EXPIRY else OFFSET_COMMIT_VALUE_VERSION_WITH_EXPIRY


def offset_tombstone(group_id: str, topic: str, partition: int) -> CoordinatorRecord:
    return CoordinatorRecord(OffsetCommitKey(group=group_id, topic=topic, partition=partition), None, 0)


def offset_tombstones(store: OffsetStore, group_id: str) -> list[CoordinatorRecord]:
    """Returns tombstones for all offsets of a group, including offsets that are pending in open transactions."""
    records = []
    for topic, partitions in store.committed.by_group.get(group_id, {}).items():
        records += [offset_tombstone(group_id, topic, partition) for partition in partitions]
    for topic, partition in store.pending_partitions(group_id):
        if store.committed.get(group_id, topic, partition) is None:
            records.append(offset_tombstone(group_id, topic, partition))
    return records


def build_offset_record(key: OffsetKey, offset: OffsetAndMetadata, now_ms: int) -> CoordinatorRecord:
    value = OffsetCommitValue(
        offset=offset.committed_offset,
        leader_epoch=offset.leader_epoch,
        metadata=offset.metadata,
        commit_timestamp=now_ms,
        expire_timestamp=offset.expire_timestamp_ms,
        topic_id=offset.topic_id,
    )
    record_key = OffsetCommitKey(group=key.group_id, topic=key.topic, partition=key.partition)
    return CoordinatorRecord(record_key, value, value_version(offset.expire_timestamp_ms))
