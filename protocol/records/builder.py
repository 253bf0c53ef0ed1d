"""Builds record batches for the coordinators, the metadata log, the cleaner and tests.

A RecordsBuilder collects encoded records and puts one header before them. Offsets increase by one, unless the caller
specifies each record's offset. The base timestamp is the first record's timestamp, as in Kafka's clients. Producers'
batches are stored as they are, without a builder. Kafka's counterpart: MemoryRecordsBuilder, and the
`MemoryRecords.with*` methods for batches with a single control record; KIP-98, KIP-595, KIP-630.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from struct import Struct
from typing import Final

from protocol.records.batch import (
    CONTROL_FLAG,
    CURRENT_MAGIC,
    DELETE_HORIZON_FLAG,
    HEADER_BYTES,
    LOG_OVERHEAD_BYTES,
    MARKER_ATTRIBUTES,
    NO_PARTITION_LEADER_EPOCH,
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    TIMESTAMP_TYPE_FLAG,
    TRANSACTIONAL_FLAG,
)
from protocol.records.compression import compress
from protocol.records.control import (
    ControlRecordType,
    EndTransactionMarker,
    encode_control_key,
    encode_end_transaction_marker,
)
from protocol.records.crc import crc32c
from protocol.records.record import NO_SEQUENCE, NO_TIMESTAMP, Header, Record, encode_record
from protocol.wire import Buffer

PREFIX: Final = Struct(">qiibI")
"""Base offset, batch length, leader epoch, magic and CRC: the fields that the CRC does not cover."""
COVERED: Final = Struct(">hiqqqhii")
"""The batch header's fields that the CRC covers: the attributes and everything after them."""
_COMMIT_WITHOUT_PRODUCER: Final = EndTransactionMarker(is_commit=True, coordinator_epoch=0)


class RecordsBuilder:
    """Builds one record batch. Call `append` for each record and then `build`; a builder cannot be reused."""

    __slots__ = (
        "attributes",
        "base_offset",
        "base_sequence",
        "base_timestamp",
        "compression_level",
        "last_offset",
        "log_append_time",
        "max_timestamp",
        "partition_leader_epoch",
        "parts",
        "producer_epoch",
        "producer_id",
        "size",
    )

    def __init__(
        self,
        base_offset: int = 0,
        *,
        compression: int = 0,
        compression_level: int | None = None,
        log_append_time: int | None = None,
        producer_id: int = NO_PRODUCER_ID,
        producer_epoch: int = NO_PRODUCER_EPOCH,
        base_sequence: int = NO_SEQUENCE,
        is_transactional: bool = False,
        is_control: bool = False,
        partition_leader_epoch: int = NO_PARTITION_LEADER_EPOCH,
        delete_horizon_ms: int | None = None,
    ) -> None:
        """Starts an empty batch.

        Its timestamp type is LogAppendTime if `log_append_time` is given, and otherwise CreateTime.
        """
        self.attributes = (
            compression
            | (TIMESTAMP_TYPE_FLAG if log_append_time is not None else 0)
            | (TRANSACTIONAL_FLAG if is_transactional else 0)
            | (CONTROL_FLAG if is_control else 0)
            | (DELETE_HORIZON_FLAG if delete_horizon_ms is not None else 0)
        )
        self.base_offset = base_offset
        self.last_offset = base_offset - 1
        self.base_timestamp = delete_horizon_ms
        self.max_timestamp = NO_TIMESTAMP
        self.log_append_time = log_append_time
        self.compression_level = compression_level
        self.producer_id = producer_id
        self.producer_epoch = producer_epoch
        self.base_sequence = base_sequence
        self.partition_leader_epoch = partition_leader_epoch
        self.parts: list[bytes] = []
        self.size = HEADER_BYTES
        """The size of the batch so far, before compression."""

    @property
    def records_count(self) -> int:
        return len(self.parts)

    def append(
        self,
        timestamp: int,
        key: Buffer | None,
        value: Buffer | None,
        headers: list[Header] | None = None,
        *,
        offset: int | None = None,
    ) -> int:
        """Adds a record, and returns its offset. The record gets the next offset, unless `offset` gives a higher
        one.
        """
        if offset is None:
            offset = self.last_offset + 1
        assert offset > self.last_offset, f"offset {offset} after {self.last_offset}"
        if self.base_timestamp is None:
            self.base_timestamp = timestamp
        record = encode_record(offset - self.base_offset, timestamp - self.base_timestamp, key, value, headers or [])
        self.parts.append(record)
        self.size += len(record)
        self.last_offset = offset
        if timestamp > self.max_timestamp:
            self.max_timestamp = timestamp
        return offset

    def append_control(self, timestamp: int, record_type: ControlRecordType, value: bytes) -> int:
        assert self.attributes & CONTROL_FLAG
        return self.append(timestamp, encode_control_key(record_type), value)

    def build(self) -> bytes:
        """Returns the encoded batch.

        Even a batch without records has an offset range and producer fields, like an empty batch left by compaction.
        """
        codec = self.attributes & 0x07
        payload = b"".join(self.parts)
        if codec and self.parts:
            payload = compress(codec, payload, self.compression_level)
        elif codec:
            self.attributes ^= codec
        covered = COVERED.pack(
            self.attributes,
            self.last_offset - self.base_offset,
            NO_TIMESTAMP if self.base_timestamp is None else self.base_timestamp,
            self.max_timestamp if self.log_append_time is None else self.log_append_time,
            self.producer_id,
            self.producer_epoch,
            self.base_sequence,
            len(self.parts),
        )
        return seal(self.base_offset, self.partition_leader_epoch, covered, payload) + covered + payload


def seal(base_offset: int, partition_leader_epoch: int, covered: Buffer, payload: Buffer) -> bytes:
    """Returns the first 21 bytes of a batch: the base offset, length, leader epoch, magic and CRC.

    The length and the CRC are computed from the rest of the batch, which the caller passes in two parts. `covered` is
    the remaining 40 bytes of the header, and `payload` is the encoded records.
    """
    length = HEADER_BYTES - LOG_OVERHEAD_BYTES + len(payload)
    crc = crc32c(payload, crc32c(covered), 0)
    return PREFIX.pack(base_offset, length, partition_leader_epoch, CURRENT_MAGIC, crc)


def build_batch(
    records: Iterable[Record],
    *,
    base_offset: int | None = None,
    last_offset: int | None = None,
    compression: int = 0,
    compression_level: int | None = None,
    log_append_time: int | None = None,
    producer_id: int = NO_PRODUCER_ID,
    producer_epoch: int = NO_PRODUCER_EPOCH,
    base_sequence: int = NO_SEQUENCE,
    is_transactional: bool = False,
    is_control: bool = False,
    partition_leader_epoch: int = NO_PARTITION_LEADER_EPOCH,
    delete_horizon_ms: int | None = None,
    max_timestamp: int | None = None,
) -> bytes:
    """Encodes records as one batch, keeping each record's offset.

    Three of the optional arguments exist for the log cleaner. `base_offset` and `last_offset` widen the batch's offset
    range beyond its records, and `max_timestamp` replaces the records' highest timestamp. If there are no records, all
    three arguments are required.
    """
    items = list(records)
    builder = RecordsBuilder(
        items[0].offset if base_offset is None else base_offset,
        compression=compression,
        compression_level=compression_level,
        log_append_time=log_append_time,
        producer_id=producer_id,
        producer_epoch=producer_epoch,
        base_sequence=base_sequence,
        is_transactional=is_transactional,
        is_control=is_control,
        partition_leader_epoch=partition_leader_epoch,
        delete_horizon_ms=delete_horizon_ms,
    )
    for record in items:
        builder.append(record.timestamp, record.key, record.value, record.headers, offset=record.offset)
    if last_offset is not None:
        assert last_offset >= builder.last_offset
        builder.last_offset = last_offset
    if max_timestamp is not None:
        builder.max_timestamp = max_timestamp
    return builder.build()


def build_end_transaction_marker(
    marker: EndTransactionMarker,
    *,
    timestamp: int,
    producer_id: int,
    producer_epoch: int,
    base_offset: int = 0,
    partition_leader_epoch: int = NO_PARTITION_LEADER_EPOCH,
) -> bytes:
    """Encodes the control batch that commits or aborts a producer's transaction in a partition."""
    record = _marker_record(marker)
    covered = COVERED.pack(MARKER_ATTRIBUTES, 0, timestamp, timestamp, producer_id, producer_epoch, NO_SEQUENCE, 1)
    return seal(base_offset, partition_leader_epoch, covered, record) + covered + record


def build_marker_without_producer(
    offset: int, *, timestamp: int = NO_TIMESTAMP, partition_leader_epoch: int = NO_PARTITION_LEADER_EPOCH
) -> bytes:
    """Encodes a commit marker that ends no transaction, to stand in for an offset that has no record.

    Every client advances past a marker. Some fail on a batch without records, or never get past a missing offset.
    """
    return build_end_transaction_marker(
        _COMMIT_WITHOUT_PRODUCER,
        timestamp=timestamp,
        producer_id=NO_PRODUCER_ID,
        producer_epoch=NO_PRODUCER_EPOCH,
        base_offset=offset,
        partition_leader_epoch=partition_leader_epoch,
    )


def build_placeholder(offset: int, *, timestamp: int = NO_TIMESTAMP) -> bytes:
    """Encodes what a copy of another cluster's log stores at an offset without a record.

    It is a marker without a producer that also lacks the transactional flag. With that flag, Apache Kafka's cleaner
    fails on the batch, and never compacts the partition again.
    """
    record = _marker_record(_COMMIT_WITHOUT_PRODUCER)
    covered = COVERED.pack(CONTROL_FLAG, 0, timestamp, timestamp, NO_PRODUCER_ID, NO_PRODUCER_EPOCH, NO_SEQUENCE, 1)
    return seal(offset, NO_PARTITION_LEADER_EPOCH, covered, record) + covered + record


@lru_cache(maxsize=256)
def _marker_record(marker: EndTransactionMarker) -> bytes:
    return encode_record(0, 0, *encode_end_transaction_marker(marker), [])


def build_empty_batch(first_offset: int, last_offset: int) -> bytes:
    """Returns a batch without records that covers the given offsets, like the empty batches that compaction leaves.

    A consumer that fetches it advances past those offsets. Without the batch, the consumer could not get past missing
    offsets at the end of the log until the next record arrives.
    """
    covered = COVERED.pack(0, last_offset - first_offset, NO_TIMESTAMP, NO_TIMESTAMP, NO_PRODUCER_ID, -1, -1, 0)
    return seal(first_offset, NO_PARTITION_LEADER_EPOCH, covered, b"") + covered


def is_empty_batch(data: Buffer, last_offset: int) -> bool:
    """Whether the bytes are what `build_empty_batch` returns for this last offset."""
    first_offset = int.from_bytes(data[:8])
    return 0 <= last_offset - first_offset < 1 << 31 and data == build_empty_batch(first_offset, last_offset)
