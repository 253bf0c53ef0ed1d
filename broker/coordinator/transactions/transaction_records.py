"""The records of `__transaction_state`.

A record's key is a transactional id, and its value is the whole Transaction. Values are written in version 0 while
transaction.version is 0, and in version 1 otherwise. Version 1 adds tagged fields, including the previous and next
producer id (KIP-915, KIP-890). A value lists its partitions in sorted order, whereas Kafka writes them in hash order.
Counterpart: TransactionLog.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from broker.coordinator.transactions.transaction import (
    Transaction,
    TransactionState,
)
from protocol.coordinator.serde import CoordinatorRecord
from protocol.coordinator.transaction import TransactionLogKey, TransactionLogValue
from protocol.errors import DecodeError
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.extensions.transaction_calls import Commit
from protocol.ids import TopicPartition, by_topic

FLEXIBLE_VALUE_TRANSACTION_VERSION: Final = 1


class OwnRecord(CoordinatorRecord):
    """A record that this coordinator has made, together with the Transaction from which it was made.

    When the shard replays the record, it uses `transaction` directly and need not convert the record back. Converting a
    version 0 record back would also lose the fields that version 0 cannot store.
    """

    transaction: Transaction


def record_of(transaction: Transaction, transaction_version: int) -> OwnRecord:
    partitions = transaction.partitions
    is_empty = not partitions and transaction.state is TransactionState.EMPTY
    value = TransactionLogValue(
        producer_id=transaction.producer_id,
        producer_epoch=transaction.epoch,
        transaction_timeout_ms=transaction.timeout_ms,
        transaction_status=int(transaction.state),
        transaction_partitions=None if is_empty else _partitions_schema(partitions),
        transaction_last_update_timestamp_ms=transaction.last_update_ms,
        transaction_start_timestamp_ms=transaction.start_ms,
    )
    is_flexible = transaction_version >= FLEXIBLE_VALUE_TRANSACTION_VERSION
    if is_flexible:
        value.previous_producer_id = transaction.previous_producer_id
        value.next_producer_id = transaction.next_producer_id
        value.client_transaction_version = transaction.client_version
        value.last_producer_epoch = transaction.last_epoch
        if transaction.last_commit is not None:
            encode_tag(value, Tag.LAST_COMMIT, transaction.last_commit)
    record = OwnRecord(TransactionLogKey(transaction.transactional_id), value, 1 if is_flexible else 0)
    record.transaction = transaction
    return record


def tombstone(transactional_id: str) -> CoordinatorRecord:
    return CoordinatorRecord(TransactionLogKey(transactional_id=transactional_id), None, 0)


def transaction_of(transactional_id: str, value: TransactionLogValue) -> Transaction:
    """Converts a `__transaction_state` record into a Transaction. Raises DecodeError for an unknown state."""
    try:
        state = TransactionState(value.transaction_status)
    except ValueError:
        raise DecodeError(f"{transactional_id!r} is in the unknown state {value.transaction_status}") from None
    partitions: frozenset[TopicPartition] = frozenset()
    if state is not TransactionState.EMPTY:
        partitions = frozenset(
            TopicPartition(topic.topic, index)
            for topic in value.transaction_partitions or ()
            for index in topic.partition_ids
        )
    return Transaction(
        transactional_id=transactional_id,
        producer_id=value.producer_id,
        previous_producer_id=value.previous_producer_id,
        next_producer_id=value.next_producer_id,
        epoch=value.producer_epoch,
        last_epoch=value.last_producer_epoch,
        timeout_ms=value.transaction_timeout_ms,
        state=state,
        partitions=partitions,
        start_ms=value.transaction_start_timestamp_ms,
        last_update_ms=value.transaction_last_update_timestamp_ms,
        client_version=value.client_transaction_version,
        last_commit=decode_tag(value, Tag.LAST_COMMIT, Commit),
    )


@lru_cache(maxsize=128)
def _partitions_schema(partitions: frozenset[TopicPartition]) -> list[TransactionLogValue.PartitionsSchema]:
    """Groups partitions by topic, in the form that a `__transaction_state` record stores.

    The result is cached, because a transaction's PREPARE record lists the same partitions as its last ONGOING record.
    """
    return [
        TransactionLogValue.PartitionsSchema(topic=topic, partition_ids=indexes)
        for topic, indexes in by_topic(partitions).items()
    ]
