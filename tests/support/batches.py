"""Batches that no producer sends: with other header values or another payload, and the checksum that fits them."""

from __future__ import annotations

from protocol.records.batch import NO_PARTITION_LEADER_EPOCH, iter_batches
from protocol.records.builder import COVERED, RecordsBuilder, seal
from protocol.records.control import ControlRecordType

HEADER_SIZE = 61


def resealed(data: bytes, **fields: int) -> bytes:
    return with_payload(data, data[HEADER_SIZE:], **fields)


def with_payload(data: bytes, payload: bytes, **fields: int) -> bytes:
    (batch,) = iter_batches(data)
    for name, value in fields.items():
        setattr(batch, name, value)
    covered = COVERED.pack(
        batch.attributes,
        batch.last_offset_delta,
        batch.base_timestamp,
        batch.max_timestamp,
        batch.producer_id,
        batch.producer_epoch,
        batch.base_sequence,
        batch.records_count,
    )
    return seal(batch.base_offset, batch.partition_leader_epoch, covered, payload) + covered + payload


def build_control_batch(
    record_type: ControlRecordType,
    value: bytes,
    *,
    timestamp: int,
    base_offset: int = 0,
    partition_leader_epoch: int = NO_PARTITION_LEADER_EPOCH,
) -> bytes:
    """A batch of one of KRaft's control records; `value` is the encoded message."""
    builder = RecordsBuilder(base_offset, is_control=True, partition_leader_epoch=partition_leader_epoch)
    builder.append_control(timestamp, record_type, value)
    return builder.build()
