"""The batches in which a shard's records go to its log."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from broker.coordinator.runtime.shard import TransactionContext
from protocol.coordinator.serde import CoordinatorRecord, encode_key, encode_value
from protocol.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID
from protocol.records.builder import RecordsBuilder

RECORD_OVERHEAD_BYTES: Final = 21  # a record's length, attributes, deltas and counts at their widest
BATCH_OVERHEAD_BYTES: Final = 61
BASE_SEQUENCE: Final = 0  # Kafka's coordinators write this with and without a producer id.


def batches_of(
    records: Sequence[CoordinatorRecord],
    now_ms: int,
    compression: int,
    size_max: int | None,
    transaction: TransactionContext | None = None,
) -> Iterator[tuple[Sequence[CoordinatorRecord], bytes]]:
    """Yields the records in batches, each with its part of `records`. No batch is larger than `size_max` before
    compression, unless it has a single record that is."""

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
    start, size = 0, BATCH_OVERHEAD_BYTES
    for index, record in enumerate(records):
        key = encode_key(record.key)
        value = None if record.value is None else encode_value(record.value, record.value_version)
        record_size = RECORD_OVERHEAD_BYTES + len(key) + (0 if value is None else len(value))
        if size_max is not None and index > start and size + record_size > size_max:
            yield records[start:index], builder.build()
            builder = new_builder()
            start, size = index, BATCH_OVERHEAD_BYTES
        builder.append(now_ms, key, value)
        size += record_size
    yield records[start:], builder.build()
