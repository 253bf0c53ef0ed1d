"""Builds the records that reset the consumer groups of a restored cluster. These records remove all group members, and
lower any committed offset that lies beyond the end of its restored log.

A consumer may outlive the original cluster, and may have read records that the backup lacks. Its position is then
beyond the end of the restored log, and it would commit that position. Removing the consumer from its group forces it to
join again, and to continue from the restored offsets. The records also raise each group's epoch by `EPOCH_GAP`, so that
an old member's delayed request cannot match a new epoch.

Committed offsets need lowering only if the backup is incomplete at the restored point in time. A partition that had no
leader at that time is restored to an earlier state. `__consumer_offsets` can then have commits for records that the
restored partition lacks.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Final

from msgspec.structs import replace

from broker.coordinator.groups.offset_records import OFFSET_COMMIT_VALUE_VERSION
from broker.coordinator.groups.offsets import is_valid_for
from broker.coordinator.share_state.stored_state import StoredStates, snapshot_record
from broker.coordinator.share_state.values import complete_count_from
from protocol.coordinator import group, share_group, streams_group
from protocol.coordinator.serde import GROUP_RECORDS, SHARE_RECORDS, CoordinatorRecord, record_types_of
from protocol.extensions.topic_id_header import topic_id_in, with_topic_id
from protocol.ids import ZERO_UUID, TopicIdPartition, TopicPartition, Uuid
from protocol.records.batch import RecordBatch
from protocol.records.control import decode_end_transaction_marker
from protocol.records.record import Record
from protocol.schema import Message
from restore.plan import EPOCH_GAP

_MEMBER_KEYS: Final[Mapping[type[Message], tuple[Any, ...]]] = {
    group.ConsumerGroupMemberMetadataKey: (
        group.ConsumerGroupCurrentMemberAssignmentKey,
        group.ConsumerGroupTargetAssignmentMemberKey,
    ),
    share_group.ShareGroupMemberMetadataKey: (
        share_group.ShareGroupCurrentMemberAssignmentKey,
        share_group.ShareGroupTargetAssignmentMemberKey,
    ),
    streams_group.StreamsGroupMemberMetadataKey: (
        streams_group.StreamsGroupCurrentMemberAssignmentKey,
        streams_group.StreamsGroupTargetAssignmentMemberKey,
    ),
}
"""Maps the key type of a group member's record to the key types of that member's related records.

The related records must be deleted before the member's own record. They are listed in the order that the group
coordinator expects.
"""
_GROUP_KEYS: Final = (
    group.ConsumerGroupMetadataKey,
    share_group.ShareGroupMetadataKey,
    streams_group.StreamsGroupMetadataKey,
)
_MEMBERSHIP_TYPES: Final = record_types_of(
    *_MEMBER_KEYS, *_GROUP_KEYS, group.GroupMetadataKey, group.ConsumerGroupRegularExpressionKey
)
_OFFSET_TYPES: Final = record_types_of(group.LegacyOffsetCommitKey, group.OffsetCommitKey)


def membership_records(batches: Iterable[RecordBatch], now_ms: int) -> Iterator[CoordinatorRecord]:
    """Yields the records that remove all members from the groups in a partition of `__consumer_offsets`."""
    latest = {key: record.value for key, record in _committed(batches, _MEMBERSHIP_TYPES)}
    records = [GROUP_RECORDS.decode(key, value) for key, value in latest.items() if value is not None]
    for record in records:
        if type(record.key) in _MEMBER_KEYS:
            member: Any = record.key
            for kind in (*_MEMBER_KEYS[type(record.key)], type(member)):
                yield CoordinatorRecord(kind(group_id=member.group_id, member_id=member.member_id), None, 0)
    for record in records:
        value: Any = record.value
        if isinstance(record.key, group.ConsumerGroupRegularExpressionKey):
            yield record._replace(value=None)
        elif isinstance(record.key, _GROUP_KEYS):
            yield record._replace(value=replace(value, epoch=value.epoch + EPOCH_GAP))
        elif isinstance(value, group.GroupMetadataValue):
            # The offsets of an empty group expire some time after this timestamp.
            since_ms = now_ms if value.members else value.current_state_timestamp
            empty = group.GroupMetadataValue(
                protocol_type=value.protocol_type,
                generation=value.generation + EPOCH_GAP,
                protocol=None,
                leader=None,
                current_state_timestamp=since_ms,
            )
            yield CoordinatorRecord(record.key, empty, max(record.value_version, 3))


def lowered_offsets(
    batches: Iterable[RecordBatch], ends: Mapping[TopicIdPartition, int]
) -> Iterator[CoordinatorRecord]:
    """Yields offset commits that lower the groups' committed offsets where necessary.

    A committed offset that lies beyond the end of its restored log is lowered to the log end offset.

    `ends` has the log end offsets. `batches` are from one partition of `__consumer_offsets`.
    """
    logs = {log.topic_partition: log for log in ends}
    latest = {data[2:]: (data, record) for data, record in _committed(batches, _OFFSET_TYPES)}  # Two types, one key.
    for data, stored in latest.values():
        record: Any = with_topic_id(GROUP_RECORDS.decode(data, stored.value), topic_id_in(stored.headers))
        key, old = record.key, record.value
        log = logs.get(TopicPartition(key.topic, key.partition))
        topic_id = old.topic_id if isinstance(old, group.OffsetCommitValue) else ZERO_UUID
        if old is not None and log is not None and is_valid_for(topic_id, log.topic_id) and old.offset > ends[log]:
            lowered = group.OffsetCommitValue(
                offset=ends[log], metadata=old.metadata, commit_timestamp=old.commit_timestamp, topic_id=topic_id
            )
            new_key = group.OffsetCommitKey(group=key.group, topic=key.topic, partition=key.partition)
            yield CoordinatorRecord(new_key, lowered, OFFSET_COMMIT_VALUE_VERSION)


def lowered_share_states(
    batches: Iterable[RecordBatch], ends: Mapping[tuple[Uuid, int], int]
) -> Iterator[CoordinatorRecord]:
    """Yields the records that adjust the share groups' state to the restored logs.

    A share group may have state for offsets beyond the end of a restored log. For each such share partition, this
    yields a new snapshot record for `__share_group_state`, which leaves those offsets out.

    `ends` has the log end offsets. `batches` are from one partition of `__share_group_state`.
    """
    states = StoredStates()
    for batch in batches:
        for record in batch.records():
            states.replay(record.offset, SHARE_RECORDS.decode(record.key or b"", record.value))
    for key, state in states.items():
        end = ends.get((key.topic_id, key.partition))
        known = state.combined_batches()
        if end is None or (state.start_offset <= end and all(each.last_offset < end for each in known)):
            continue
        kept = [each._replace(last_offset=min(each.last_offset, end - 1)) for each in known if each.first_offset < end]
        start_offset = min(state.start_offset, end)
        lowered = replace(
            state,
            snapshot_epoch=state.snapshot_epoch + 1,
            start_offset=start_offset,
            batches=kept,
            delivery_complete_count=complete_count_from(kept, start_offset),
        )
        yield snapshot_record(key, lowered)


def _committed(batches: Iterable[RecordBatch], types: frozenset[int]) -> Iterator[tuple[bytes, Record]]:
    """Yields (key, record) for the committed records of the given key types, in the order that they take effect.

    A transactional record takes effect at its commit marker. If a non-transactional record with the same key arrives
    before that marker, the transactional record is dropped, as a coordinator would do.
    """
    pending: dict[int, dict[bytes, Record]] = {}
    for batch in batches:
        for record in batch.records():
            if batch.is_control:
                written = pending.pop(batch.producer_id, {})
                if decode_end_transaction_marker(record.key, record.value).is_commit:
                    yield from written.items()
            elif record.key is not None and int.from_bytes(record.key[:2], "big") in types:
                if batch.is_transactional:
                    pending.setdefault(batch.producer_id, {})[record.key] = record
                    continue
                for written in pending.values():
                    written.pop(record.key, None)
                yield record.key, record
