"""The metadata of a remote segment, and its records in `__remote_log_metadata`.

    COPY_STARTED -> COPY_FINISHED -> DELETE_STARTED -> DELETE_FINISHED;  also COPY_STARTED -> DELETE_STARTED

The first record of a segment describes it, and each later one changes its state. The records have no key, and their
values are framed like those of the cluster's metadata. Counterpart: RemoteLogSegmentMetadata, RemoteLogMetadataSerde.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

import msgspec

from protocol.errors import DecodeError
from protocol.ids import Uuid
from protocol.metadata.remote_log import (
    RemoteLogSegmentMetadataRecord,
    RemoteLogSegmentMetadataSnapshotRecord,
    RemoteLogSegmentMetadataUpdateRecord,
    RemotePartitionDeleteMetadataRecord,
)
from protocol.metadata.serde import decode_record, encode_record
from protocol.schema import Buffer, Message

_Added = RemoteLogSegmentMetadataRecord
_Updated = RemoteLogSegmentMetadataUpdateRecord
_RECORDS: Final[dict[int, type[Message]]] = {
    0: _Added,
    1: _Updated,
    2: RemotePartitionDeleteMetadataRecord,
    3: RemoteLogSegmentMetadataSnapshotRecord,
}


class SegmentState(IntEnum):
    COPY_STARTED = 0
    COPY_FINISHED = 1
    DELETE_STARTED = 2
    DELETE_FINISHED = 3


class RemoteSegment(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    """The metadata of one upload of a segment to remote storage. If an upload is retried, each attempt has its own
    id.
    """

    topic: str
    topic_id: Uuid
    partition: int
    id: Uuid
    start_offset: int
    end_offset: int
    """The segment's last offset, inclusive: one less than the base offset of the next segment."""
    max_timestamp_ms: int
    broker_id: int
    event_timestamp_ms: int
    """When the segment entered its current state, such as COPY_FINISHED."""
    size: int
    leader_epochs: tuple[tuple[int, int], ...]
    """The leader epochs of the segment's records in ascending order, each with its first offset in this segment."""
    is_txn_index_empty: bool = False
    custom_metadata: bytes | None = None
    state: SegmentState = SegmentState.COPY_STARTED
    was_finished: bool = False
    """Whether the segment's upload ever reached COPY_FINISHED. If not, writes to the segment's objects may still be in
    progress.
    """

    @property
    def last_epoch(self) -> int:
        return self.epoch_at(self.end_offset)

    def epoch_at(self, offset: int) -> int:
        for epoch, start_offset in reversed(self.leader_epochs):
            if start_offset <= offset:
                return epoch
        return self.leader_epochs[0][0]


class SegmentUpdate(msgspec.Struct, frozen=True, gc=False, kw_only=True):
    topic: str
    topic_id: Uuid
    partition: int
    id: Uuid
    broker_id: int
    event_timestamp_ms: int
    custom_metadata: bytes | None
    state: SegmentState


SegmentEvent = RemoteSegment | SegmentUpdate


def update_of(segment: RemoteSegment, state: SegmentState, broker_id: int, now_ms: int) -> SegmentUpdate:
    return SegmentUpdate(
        topic=segment.topic,
        topic_id=segment.topic_id,
        partition=segment.partition,
        id=segment.id,
        broker_id=broker_id,
        event_timestamp_ms=now_ms,
        custom_metadata=segment.custom_metadata,
        state=state,
    )


def encode_event(event: SegmentEvent) -> bytes:
    return encode_record(_added_record(event) if isinstance(event, RemoteSegment) else _updated_record(event), 0)


def decode_event(value: Buffer) -> SegmentEvent | None:
    """Decodes a record of `__remote_log_metadata`.

    Returns None unless the record adds or updates a segment; brokers write no other types. Raises DecodeError for
    invalid data.
    """
    record, _ = decode_record(value, _RECORDS)
    if not isinstance(record, _Added | _Updated):
        return None
    if not 0 <= record.remote_log_segment_state <= SegmentState.DELETE_FINISHED:
        raise DecodeError(f"a remote segment has the unknown state {record.remote_log_segment_state}")
    return _segment_of(record) if isinstance(record, _Added) else _update_from(record)


def _added_record(segment: RemoteSegment) -> RemoteLogSegmentMetadataRecord:
    partition = _Added.TopicIdPartitionEntry(name=segment.topic, id=segment.topic_id, partition=segment.partition)
    return _Added(
        remote_log_segment_id=_Added.RemoteLogSegmentIdEntry(topic_id_partition=partition, id=segment.id),
        start_offset=segment.start_offset,
        end_offset=segment.end_offset,
        broker_id=segment.broker_id,
        max_timestamp_ms=segment.max_timestamp_ms,
        event_timestamp_ms=segment.event_timestamp_ms,
        segment_leader_epochs=[
            _Added.SegmentLeaderEpochEntry(leader_epoch=epoch, offset=offset) for epoch, offset in segment.leader_epochs
        ],
        segment_size_in_bytes=segment.size,
        custom_metadata=segment.custom_metadata,
        remote_log_segment_state=int(segment.state),
        txn_index_empty=segment.is_txn_index_empty,
    )


def _updated_record(update: SegmentUpdate) -> RemoteLogSegmentMetadataUpdateRecord:
    partition = _Updated.TopicIdPartitionEntry(name=update.topic, id=update.topic_id, partition=update.partition)
    return _Updated(
        remote_log_segment_id=_Updated.RemoteLogSegmentIdEntry(topic_id_partition=partition, id=update.id),
        broker_id=update.broker_id,
        event_timestamp_ms=update.event_timestamp_ms,
        custom_metadata=update.custom_metadata,
        remote_log_segment_state=int(update.state),
    )


def _segment_of(record: RemoteLogSegmentMetadataRecord) -> RemoteSegment:
    if not record.segment_leader_epochs or not 0 <= record.start_offset <= record.end_offset:
        raise DecodeError("a remote segment has no leader epoch, or no offset")
    if record.segment_size_in_bytes < 0:
        raise DecodeError("a remote segment has a negative size")
    partition = record.remote_log_segment_id.topic_id_partition
    return RemoteSegment(
        topic=partition.name,
        topic_id=partition.id,
        partition=partition.partition,
        id=record.remote_log_segment_id.id,
        start_offset=record.start_offset,
        end_offset=record.end_offset,
        max_timestamp_ms=record.max_timestamp_ms,
        broker_id=record.broker_id,
        event_timestamp_ms=record.event_timestamp_ms,
        size=record.segment_size_in_bytes,
        leader_epochs=tuple(sorted([(each.leader_epoch, each.offset) for each in record.segment_leader_epochs])),
        is_txn_index_empty=record.txn_index_empty,
        custom_metadata=_copied(record.custom_metadata),
        state=SegmentState(record.remote_log_segment_state),
    )


def _update_from(record: RemoteLogSegmentMetadataUpdateRecord) -> SegmentUpdate:
    partition = record.remote_log_segment_id.topic_id_partition
    return SegmentUpdate(
        topic=partition.name,
        topic_id=partition.id,
        partition=partition.partition,
        id=record.remote_log_segment_id.id,
        broker_id=record.broker_id,
        event_timestamp_ms=record.event_timestamp_ms,
        custom_metadata=_copied(record.custom_metadata),
        state=SegmentState(record.remote_log_segment_state),
    )


def _copied(data: Buffer | None) -> bytes | None:
    return None if data is None else bytes(data)
