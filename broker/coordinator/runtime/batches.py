"""Encodes the records of a coordinator operation as record batches."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from broker.coordinator.runtime.shard import TransactionContext
from protocol.coordinator.group import OffsetCommitValue
from protocol.coordinator.serde import CoordinatorRecord, encode_key, encode_value
from protocol.extensions.group_details_header import detach_details
from protocol.extensions.topic_id_header import headers_of
from protocol.native import native
from protocol.records.batch import HEADER_BYTES, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, TRANSACTIONAL_FLAG
from protocol.records.builder import RecordsBuilder
from protocol.records.compression import compress
from protocol.schema import TABLES

RECORD_OVERHEAD_BYTES: Final = 21  # a record's length, attributes, deltas and counts at their widest
HEADER_OVERHEAD_BYTES: Final = 6  # the lengths of a short name and of the content
BASE_SEQUENCE: Final = 0  # Kafka's coordinators write this with and without a producer id.

type Batch = tuple[Sequence[CoordinatorRecord], bytes]


def batches_of(
    records: Sequence[CoordinatorRecord],
    now_ms: int,
    compression: int,
    size_max: int | None,
    transaction: TransactionContext | None = None,
) -> Iterable[Batch]:
    """Encodes coordinator records, and returns (records, encoded batch) pairs. Iterating may raise EncodeError.

    No batch exceeds `size_max` before compression, unless a single record does.
    """
    # The fast path, for one batch. The first record of each type takes the general path, which builds its table.
    payload = native.encode_records(TABLES, records, OffsetCommitValue) if native is not None else None
    if payload and (size_max is None or HEADER_BYTES + len(payload) + len(records) * RECORD_OVERHEAD_BYTES <= size_max):
        return ((records, _batch_of(payload, len(records), now_ms, compression, transaction)),)
    return build_batches(records, now_ms, compression, size_max, transaction)


def _batch_of(
    payload: bytes, count: int, now_ms: int, compression: int, transaction: TransactionContext | None
) -> bytes:
    """Wraps `count` already encoded records in a record batch."""
    if compression:
        payload = compress(compression, payload, None)
    if transaction is None:
        return native.build_batch(payload, count, now_ms, compression, NO_PRODUCER_ID, NO_PRODUCER_EPOCH)
    attributes = compression | TRANSACTIONAL_FLAG
    return native.build_batch(payload, count, now_ms, attributes, transaction.producer_id, transaction.producer_epoch)


def build_batches(
    records: Sequence[CoordinatorRecord],
    now_ms: int,
    compression: int,
    size_max: int | None,
    transaction: TransactionContext | None,
) -> Iterator[Batch]:
    """Encodes coordinator records into batches. This pure Python version is used when the fast path of `batches_of`
    does not apply.
    """

    def new_builder() -> RecordsBuilder:
        return RecordsBuilder(
            0,
            compression=compression,
            producer_id=NO_PRODUCER_ID if transaction is None else transaction.producer_id,
            producer_epoch=NO_PRODUCER_EPOCH if transaction is None else transaction.producer_epoch,
            base_sequence=BASE_SEQUENCE,
            is_transactional=transaction is not None,
        )

    builder = new_builder()
    start, size = 0, HEADER_BYTES
    for index, record in enumerate(records):
        key = encode_key(record.key)
        message, headers = detach_details(record.value)
        value = None if message is None else encode_value(message, record.value_version)
        headers += headers_of(record)
        record_size = RECORD_OVERHEAD_BYTES + len(key) + len(value or b"")
        record_size += sum(HEADER_OVERHEAD_BYTES + len(name) + len(content or b"") for name, content in headers)
        if size_max is not None and index > start and size + record_size > size_max:
            yield records[start:index], builder.build()
            builder = new_builder()
            start, size = index, HEADER_BYTES
        builder.append(now_ms, key, value, headers)
        size += record_size
    yield records[start:], builder.build()
