"""Validates the records of a batch before an append, without creating record objects.

`walk_records` raises MalformedRecordsError unless all of these hold:

- Exactly `count` records fill the payload.
- Each key, value and header fits into its record.
- The offset deltas are 0, 1, 2, ...
- The timestamps fit in 64 bits.

It returns the largest timestamp, and the records that break one of the topic's rules. Such a record lacks a required
key, or has a timestamp out of range. The Produce response lists each of those records. A caller that needs record
objects uses `decode_records`.

Validation and decoding each exist in C (walk.c) and in Python (here and in record.py), with equal results for every
input. The C version is used if it was built. Kafka's counterpart: LogValidator.validateRecord over
DefaultRecordBatch.iterator.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from protocol.errors import DecodeError
from protocol.native import native as _native
from protocol.records.record import NO_TIMESTAMP, RawRecord, decode_records_pure
from protocol.wire import Buffer

INT64_MIN: Final = -(2**63)
INT64_MAX: Final = 2**63 - 1

# Kinds of RecordFault: the record itself is readable.
NO_KEY: Final = 1
TIMESTAMP_OUT_OF_RANGE: Final = 2

# Structural faults and their messages. The numbers are shared with protocol/native/walk.c.
SOUND: Final = 0
BAD_LENGTH: Final = 1
BAD_FIELD: Final = 2
BAD_OFFSET_DELTA: Final = 3
BAD_TIMESTAMP: Final = 4
BAD_HEADERS: Final = 5
BYTES_REMAIN: Final = 6
RECORD_BYTES_REMAIN: Final = 7
FAULT_TEXTS: Final = {
    BAD_LENGTH: "its length is malformed or exceeds the batch",
    BAD_FIELD: "a field is malformed or exceeds the record",
    BAD_OFFSET_DELTA: "its offset delta does not follow the one before",
    BAD_TIMESTAMP: "its timestamp does not fit 64 bits",
    BAD_HEADERS: "its number of headers is impossible",
    BYTES_REMAIN: "more bytes follow than the batch has records",
    RECORD_BYTES_REMAIN: "its length exceeds its fields",
}


class RecordFault(NamedTuple):
    """A well-formed record that breaks a topic rule: its index in the batch, the rule, and its timestamp."""

    batch_index: int
    kind: int
    timestamp: int


_NO_FAULTS: Final[Sequence[RecordFault]] = ()


class MalformedRecordsError(DecodeError):
    """The records of a batch do not match its header."""

    def __init__(self, fault: int, index: int) -> None:
        super().__init__(f"record {index} of the batch is invalid: {FAULT_TEXTS[fault]}")
        self.fault = fault
        self.index = index


def walk_records(
    payload: Buffer,
    count: int,
    base_timestamp: int,
    timestamp_min: int = INT64_MIN,
    timestamp_max: int = INT64_MAX,
    require_key: bool = False,
    faults_max: int = 1000,
) -> tuple[int, Sequence[RecordFault]]:
    """Validates a batch's records, and returns the largest timestamp (or -1) and the records that break a topic rule.

    At most `faults_max` such records are returned. Raises MalformedRecordsError if the structure is broken.

    A timestamp of -1 means that the record has no timestamp. It always passes the range check.
    """
    fault, index, largest, found = walk(
        payload, count, base_timestamp, timestamp_min, timestamp_max, require_key, faults_max
    )
    if fault:
        raise MalformedRecordsError(fault, index)
    return largest, [RecordFault(*item) for item in found] if found else _NO_FAULTS


def walk_pure(
    payload: Buffer,
    count: int,
    base_timestamp: int,
    timestamp_min: int,
    timestamp_max: int,
    require_key: bool,
    faults_max: int,
) -> tuple[int, int, int, list[tuple[int, int, int]] | None]:
    """Validates a batch's records in pure Python, exactly like `_native.walk`.

    Returns (error code, record index, largest timestamp, rule violations). If a record is malformed, the error code
    says how, and the index says which record. Otherwise the code is 0. The rule violations list each record that lacks
    a required key or has a timestamp out of range. An empty list is returned as None.
    """
    largest = NO_TIMESTAMP
    found: list[tuple[int, int, int]] = []
    data = bytes(payload)
    size = len(data)
    position = 0
    # Most records have short varints and no headers. They take the fast path if no sum can overflow.
    cannot_overflow = INT64_MIN + 2**32 < base_timestamp < INT64_MAX - 2**32
    for index in range(count):
        record = _walk_plain_record(data, position, index) if cannot_overflow else None
        if record is not None:
            delta, has_key, position = record
            timestamp = base_timestamp + delta
        else:
            length, position = _varint(data, position, size, 32)
            if position < 0 or length < 0 or length > size - position:
                return BAD_LENGTH, index, NO_TIMESTAMP, None
            end = position + length
            fault, timestamp, has_key = _walk_record(data, position, end, index, base_timestamp)
            if fault:
                return fault, index, NO_TIMESTAMP, None
            position = end
        if timestamp > largest:
            largest = timestamp
        if require_key and not has_key:
            if len(found) < faults_max:
                found.append((index, NO_KEY, timestamp))
        elif timestamp != NO_TIMESTAMP and not timestamp_min <= timestamp <= timestamp_max and len(found) < faults_max:
            found.append((index, TIMESTAMP_OUT_OF_RANGE, timestamp))
    if position != size:
        return BYTES_REMAIN, max(count, 0), NO_TIMESTAMP, None
    return SOUND, 0, largest, found or None


def _walk_plain_record(data: bytes, position: int, index: int) -> tuple[int, bool, int] | None:
    """Validates a simple record on a fast path, and returns (timestamp delta, has a key, next position). Returns None
    if the record needs the general path.

    The individual reads have no bounds checks. One check at the end is enough: if the last field ends exactly at the
    record's declared length, all reads were within the record.
    """
    try:
        length = data[position]
        position += 1
        if length >= 0x80:
            length = length & 0x7F | data[position] << 7
            position += 1
            if length >= 0x4000:
                length = length & 0x3FFF | data[position] << 14
                position += 1
                if length >= 0x200000:
                    return None
        if length & 1:
            return None
        end = position + (length >> 1)
        delta = data[position + 1]
        position += 2
        if delta >= 0x80:
            delta = delta & 0x7F | data[position] << 7
            position += 1
            if delta >= 0x4000:
                return None
        offset_delta = data[position]
        position += 1
        if offset_delta >= 0x80:
            offset_delta = offset_delta & 0x7F | data[position] << 7
            position += 1
        if offset_delta != index << 1 or index >= 0x2000:
            return None
        key_length = data[position]
        position += 1
        if key_length != 1:
            if key_length & 1 or key_length >= 0x80:
                return None
            position += key_length >> 1
        value_length = data[position]
        position += 1
        if value_length != 1:
            if value_length >= 0x80:
                value_length = value_length & 0x7F | data[position] << 7
                position += 1
                if value_length >= 0x4000:
                    value_length = value_length & 0x3FFF | data[position] << 14
                    position += 1
            if value_length & 1 or value_length >= 0x200000:
                return None
            position += value_length >> 1
        if data[position] != 0 or position + 1 != end:
            return None
    except IndexError:
        return None
    return (delta >> 1) ^ -(delta & 1), key_length != 1, end


def _walk_record(data: bytes, position: int, end: int, index: int, base_timestamp: int) -> tuple[int, int, bool]:
    """Validates one record, and returns (fault code, timestamp, whether it has a key)."""
    if position >= end:
        return BAD_FIELD, 0, False
    delta, position = _varint(data, position + 1, end, 64)
    if position < 0:
        return BAD_FIELD, 0, False
    timestamp = base_timestamp + delta
    if not INT64_MIN <= timestamp <= INT64_MAX:
        return BAD_TIMESTAMP, 0, False
    offset_delta, position = _varint(data, position, end, 32)
    if position < 0:
        return BAD_FIELD, 0, False
    if offset_delta != index:
        return BAD_OFFSET_DELTA, 0, False
    key_length, position = _skip_nullable(data, position, end)
    if position >= 0:
        _, position = _skip_nullable(data, position, end)
    if position < 0:
        return BAD_FIELD, 0, False
    return _walk_headers(data, position, end), timestamp, key_length >= 0


def _walk_headers(data: bytes, position: int, end: int) -> int:
    count, position = _varint(data, position, end, 32)
    if position < 0:
        return BAD_FIELD
    if count < 0 or count > end - position:
        return BAD_HEADERS
    for _ in range(count):
        length, position = _skip_nullable(data, position, end)
        if position < 0 or length < 0:
            return BAD_FIELD
        _, position = _skip_nullable(data, position, end)
        if position < 0:
            return BAD_FIELD
    return SOUND if position == end else RECORD_BYTES_REMAIN


def _varint(data: bytes, position: int, end: int, bits: int) -> tuple[int, int]:
    """Reads a signed varint, and returns its value and the next position.

    The position is -1 if no valid varint ends before `end`.
    """
    result = shift = 0
    while position < end and shift < bits:
        byte = data[position]
        position += 1
        result |= (byte & 0x7F) << shift
        if byte < 0x80:
            return ((result >> 1) ^ -(result & 1), position) if result >> bits == 0 else (0, -1)
        shift += 7
    return 0, -1


def _skip_nullable(data: bytes, position: int, end: int) -> tuple[int, int]:
    """Skips a length-prefixed field, and returns (length, next position).

    The length is -1 for null. The position is -1 if the field is malformed.
    """
    length, position = _varint(data, position, end, 32)
    if position < 0 or length < -1 or length > end - position:
        return -1, -1
    return length, position + max(length, 0)


def decode_records(payload: Buffer, count: int) -> list[RawRecord]:
    """Decodes the records of a batch's payload, which they must fill exactly.

    Offsets and timestamps stay relative to the batch.
    """
    if _native is None:
        return decode_records_pure(payload, count)
    records = _native.decode(payload, count)
    if records is None:
        # Malformed: the Python version fails too, and says where.
        return decode_records_pure(payload, count)
    return records


NATIVE: Final = _native is not None
walk: Final = walk_pure if _native is None else _native.walk
"""The function that validates a batch's records: the C version if it is available, otherwise `walk_pure`.

`walk_records` wraps it, and turns its raw result into an exception or into objects.
"""
