"""Record batches as views over bytes, and the iteration over a buffer of them.

    0        8        12             16     17    21          23                 27              35             43
    | base   | batch  | partition    | magic| crc | attributes| last offset delta| base timestamp| max timestamp|
    | offset | length | leader epoch |      |     |           |                  |               |              |
    43            51               53              57              61
    | producer id | producer epoch | base sequence | records count | records, compressed as the attributes say

`batch length` counts what follows it. The CRC-32C covers everything from the attributes on, so a broker sets base
offset and leader epoch without recomputing the CRC. A RecordBatch reads the header's values once, and keeps a
memoryview of the whole batch. Nothing is copied or decompressed until a caller asks for records. Old segments may still
hold messages in format 0 or 1. These are returned as LegacyRecordBatch (legacy.py). Kafka's counterpart:
DefaultRecordBatch; KIP-98.
"""

from __future__ import annotations

from collections.abc import Iterator
from struct import Struct
from typing import Final

from protocol.errors import DecodeError
from protocol.records.compression import DEFAULT_MAX_DECOMPRESSED_BYTES, decompress
from protocol.records.crc import crc32c
from protocol.records.record import NO_SEQUENCE, SEQUENCE_MAX, Record, increment_sequence
from protocol.records.walk import decode_records
from protocol.wire import Buffer

HEADER: Final = Struct(">qiibIhiqqqhii")
HEADER_BYTES: Final = 61
"""The size of a batch header (Kafka's RECORD_BATCH_OVERHEAD)."""
LOG_OVERHEAD_BYTES: Final = 12
"""The size of the base offset and length fields, which `batch_length` does not count."""
MAGIC_POSITION: Final = 16
"""The position of the format's version, which is the same in all formats."""
CRC_POSITION: Final = 17
ATTRIBUTES_POSITION: Final = 21
CURRENT_MAGIC: Final = 2
MESSAGE_BYTES_MIN: Final = 14
"""The smallest batch_length any format allows (an empty message of format 0)."""

NO_PRODUCER_ID: Final = -1
NO_PRODUCER_EPOCH: Final = -1
NO_PARTITION_LEADER_EPOCH: Final = -1

COMPRESSION_MASK: Final = 0x07
TIMESTAMP_TYPE_FLAG: Final = 0x08
TRANSACTIONAL_FLAG: Final = 0x10
CONTROL_FLAG: Final = 0x20
DELETE_HORIZON_FLAG: Final = 0x40
MARKER_ATTRIBUTES: Final = TRANSACTIONAL_FLAG | CONTROL_FLAG
"""The attributes of a transaction marker as a coordinator writes it."""

_PREFIX = Struct(">qiib")


class RecordBatch:
    """A view of one record batch, with an attribute for each header field.

    `size` is the batch's size in bytes, including the 12-byte prefix. `position` is where the batch starts in the
    buffer that it was read from.
    """

    __slots__ = (
        "attributes",
        "base_offset",
        "base_sequence",
        "base_timestamp",
        "batch_length",
        "buffer",
        "crc",
        "last_offset_delta",
        "magic",
        "max_timestamp",
        "partition_leader_epoch",
        "position",
        "producer_epoch",
        "producer_id",
        "records_count",
        "size",
    )
    base_offset: int
    batch_length: int
    partition_leader_epoch: int
    magic: int
    crc: int
    attributes: int
    last_offset_delta: int
    base_timestamp: int
    max_timestamp: int
    producer_id: int
    producer_epoch: int
    base_sequence: int
    records_count: int

    def __init__(self, buffer: memoryview, position: int = 0) -> None:
        """Reads the batch header. `buffer` must hold exactly one batch of at least HEADER_BYTES bytes."""
        (
            self.base_offset,
            self.batch_length,
            self.partition_leader_epoch,
            self.magic,
            self.crc,
            self.attributes,
            self.last_offset_delta,
            self.base_timestamp,
            self.max_timestamp,
            self.producer_id,
            self.producer_epoch,
            self.base_sequence,
            self.records_count,
        ) = HEADER.unpack_from(buffer)
        self.buffer = buffer
        self.position = position
        self.size: int = self.batch_length + LOG_OVERHEAD_BYTES

    @property
    def compression(self) -> int:
        return self.attributes & COMPRESSION_MASK

    @property
    def timestamp_type(self) -> int:
        """The timestamp type: 0 for CreateTime, 1 for LogAppendTime."""
        return 1 if self.attributes & TIMESTAMP_TYPE_FLAG else 0

    @property
    def is_transactional(self) -> bool:
        return self.attributes & TRANSACTIONAL_FLAG != 0

    @property
    def is_outside_transactions(self) -> bool:
        """Whether this is a data batch (not a control batch) that belongs to no transaction."""
        return not self.attributes & (TRANSACTIONAL_FLAG | CONTROL_FLAG)

    @property
    def is_control(self) -> bool:
        return self.attributes & CONTROL_FLAG != 0

    @property
    def has_delete_horizon(self) -> bool:
        return self.attributes & DELETE_HORIZON_FLAG != 0

    @property
    def delete_horizon_ms(self) -> int | None:
        """The time from which this batch's tombstones and transaction markers may be deleted, or None.

        The log cleaner stores this time in the base_timestamp field.
        """
        return self.base_timestamp if self.has_delete_horizon else None

    @property
    def last_offset(self) -> int:
        return self.base_offset + self.last_offset_delta

    @property
    def next_offset(self) -> int:
        return self.base_offset + self.last_offset_delta + 1

    @property
    def has_producer_id(self) -> bool:
        return self.producer_id > NO_PRODUCER_ID

    @property
    def last_sequence(self) -> int:
        if self.base_sequence == NO_SEQUENCE:
            return NO_SEQUENCE
        return (self.base_sequence + self.last_offset_delta) & SEQUENCE_MAX

    def is_valid_crc(self) -> bool:
        # Keep the GIL: 5 µs per 128 KB batch is less than reacquiring it may cost.
        return crc32c(self.buffer[ATTRIBUTES_POSITION:], 0, 0) == self.crc

    def payload(self, max_decompressed_bytes: int = DEFAULT_MAX_DECOMPRESSED_BYTES) -> Buffer:
        """Returns the batch's encoded records.

        Uncompressed records are returned as a view. Compressed records are decompressed, to at most
        `max_decompressed_bytes`.
        """
        codec = self.attributes & COMPRESSION_MASK
        if codec == 0:
            return self.buffer[HEADER_BYTES:]
        if self.records_count == 0:
            return b""
        return decompress(codec, self.buffer[HEADER_BYTES:], max_decompressed_bytes)

    def records(self, max_decompressed_bytes: int = DEFAULT_MAX_DECOMPRESSED_BYTES) -> Iterator[Record]:
        """Yields the batch's records in order.

        If the number of records differs from the header's count, DecodeError is raised before any record is yielded.
        """
        if self.records_count < 0:
            raise DecodeError(f"batch of {self.records_count} records")
        base_offset, base_timestamp, base_sequence = self.base_offset, self.base_timestamp, self.base_sequence
        append_time = self.max_timestamp if self.timestamp_type else None
        for offset_delta, delta, key, value, headers in decode_records(
            self.payload(max_decompressed_bytes), self.records_count
        ):
            yield Record(
                base_offset + offset_delta,
                int64(base_timestamp + delta) if append_time is None else append_time,
                key,
                value,
                headers,
                NO_SEQUENCE if base_sequence < 0 else increment_sequence(base_sequence, offset_delta),
            )

    def __repr__(self) -> str:
        return (
            f"{type(self).__name__}(magic={self.magic}, offsets=[{self.base_offset}, {self.last_offset}],"
            f" size={self.size}, epoch={self.partition_leader_epoch}, attributes={self.attributes:#x},"
            f" producer_id={self.producer_id}, producer_epoch={self.producer_epoch},"
            f" base_sequence={self.base_sequence}, records_count={self.records_count})"
        )


def int64(value: int) -> int:
    """Wraps a value around to a signed 64-bit integer, as Java's arithmetic does.

    A record's timestamp is the batch's base timestamp plus a delta, and that sum can overflow. Newly produced records
    are rejected in that case, but an existing log may contain such records.
    """
    return value if -(2**63) <= value < 2**63 else (value + 2**63) % 2**64 - 2**63


def iter_batches(buffer: Buffer, *, partial_tail: bool = False) -> Iterator[RecordBatch]:
    """Yields the record batches in a buffer.

    Raises DecodeError for an invalid size or magic, or if bytes remain after the last whole batch. With `partial_tail`,
    an incomplete last batch just ends the iteration, as in Kafka's MemoryRecords. Use `partial_tail` for fetched data.
    """
    view = buffer if isinstance(buffer, memoryview) else memoryview(buffer)
    position, end = 0, len(view)
    while position < end:
        batch = read_batch(view, position, end)
        if batch is None:
            if partial_tail:
                return
            raise DecodeError(f"incomplete batch of {end - position} bytes at position {position}")
        yield batch
        position += batch.size


def read_batch(view: memoryview, position: int, end: int) -> RecordBatch | None:
    """Returns the batch at `position`, or None if it extends past `end`.

    Raises DecodeError if its size or magic is invalid.
    """
    if end - position < CRC_POSITION:
        _check_partial(view, position, end)
        return None
    _, length, _, magic = _PREFIX.unpack_from(view, position)
    if length < MESSAGE_BYTES_MIN:
        _check_length(length, position)
    if not 0 <= magic <= CURRENT_MAGIC:
        raise DecodeError(f"unknown magic {magic} of the batch at position {position}")
    batch_end = position + LOG_OVERHEAD_BYTES + length
    if batch_end > end:
        return None
    if magic < CURRENT_MAGIC:
        from protocol.records.legacy import LegacyRecordBatch  # rare, and it imports this module

        return LegacyRecordBatch(view[position:batch_end], position)
    if batch_end - position < HEADER_BYTES:
        raise DecodeError(f"batch of {batch_end - position} bytes at position {position} is shorter than its header")
    return RecordBatch(view[position:batch_end], position)


def _check_partial(view: memoryview, position: int, end: int) -> None:
    if end - position >= LOG_OVERHEAD_BYTES:
        _check_length(int.from_bytes(view[position + 8 : position + 12], "big", signed=True), position)


def _check_length(length: int, position: int) -> None:
    if length < MESSAGE_BYTES_MIN:
        raise DecodeError(f"batch length {length} at position {position} is less than a batch takes")
