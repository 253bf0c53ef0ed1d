"""Decides how a request, such as EndTxn, changes a transaction. The result is the next state or an error.

The functions are pure. Each takes the state of a transactional id and returns the next one, or an error. The error code
NONE means that the request is a retry of one that has already succeeded. Producer ids come from `take_producer_id`. If
that function has no ids left, the error is COORDINATOR_LOAD_IN_PROGRESS, which clients retry.

There is one difference from Kafka. While a change is being replicated, Kafka's coordinator rejects all further changes
with CONCURRENT_TRANSACTIONS. That happens even when a producer adds two partitions at the same time. Here the second
change builds on the first, and both responses wait until the changes are committed.

Counterpart: TransactionCoordinator.
"""

from __future__ import annotations

from collections.abc import Callable, Set

from broker.coordinator.transactions.transaction import (
    EPOCH_BUMP_VERSION,
    EPOCH_MAX,
    ProducerIdAndEpoch,
    Transaction,
    TransactionState,
    fence_producer,
    identity_when_complete,
    is_exhausted,
    new_transaction,
    prepare_end,
    with_new_epoch,
    with_new_producer_id,
    with_partitions,
)
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID

type TakeProducerId = Callable[[], int | None]
type Decision = Transaction | ErrorCode


def init_producer_id(
    transactional_id: str,
    transaction: Transaction | None,
    expected: ProducerIdAndEpoch | None,
    timeout_ms: int,
    server_version: int,
    take_producer_id: TakeProducerId,
    now_ms: int,
) -> Decision:
    """Returns the next state of a transactional id after an InitProducerId request, or an error.

    An ongoing transaction is aborted first: the next state is then PREPARE_ABORT, and the producer has to retry.
    `expected` is the producer id and epoch that the producer sent as its current ones (KIP-360).
    """
    if transaction is None:
        producer_id = take_producer_id()
        if producer_id is None:
            return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        return new_transaction(transactional_id, producer_id, timeout_ms, now_ms)
    if expected is not None and not (_may_be(transaction, expected) or _is_next(transaction, expected)):
        return ErrorCode.PRODUCER_FENCED
    if transaction.state.is_prepared:
        return ErrorCode.CONCURRENT_TRANSACTIONS
    if transaction.state is TransactionState.ONGOING:
        if expected is not None and _problem(transaction, expected):
            return ErrorCode.PRODUCER_FENCED  # Kafka lets a replaced producer abort the transaction of its successor.
        return abort_without_client(transaction, server_version, take_producer_id, now_ms)
    if transaction.is_epoch_exhausted and (expected is None or expected.epoch == transaction.epoch):
        producer_id = take_producer_id()
        if producer_id is None:
            return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
        last_epoch = NO_PRODUCER_EPOCH if expected is None else transaction.epoch
        return with_new_producer_id(transaction, producer_id, last_epoch, timeout_ms, now_ms)
    if expected is None:
        return with_new_epoch(transaction, transaction.epoch + 1, NO_PRODUCER_EPOCH, timeout_ms, now_ms)
    if expected.epoch == transaction.epoch:
        return with_new_epoch(transaction, transaction.epoch + 1, transaction.epoch, timeout_ms, now_ms)
    if expected.epoch == transaction.last_epoch and transaction.epoch < EPOCH_MAX:
        # This is the same request once more, because its response was lost. No other producer can have come in between.
        return with_new_epoch(transaction, transaction.epoch, transaction.last_epoch, timeout_ms, now_ms)
    return ErrorCode.PRODUCER_FENCED


def _may_be(transaction: Transaction, expected: ProducerIdAndEpoch) -> bool:
    is_before_rotation = expected.producer_id == transaction.previous_producer_id and is_exhausted(expected.epoch)
    return expected.producer_id == transaction.producer_id or is_before_rotation


def _is_next(transaction: Transaction, producer: ProducerIdAndEpoch) -> bool:
    """Whether `producer` is the producer id and epoch for the next transaction, while `transaction` is still ending.

    A transaction is "ending" if the coordinator has decided to commit or abort it, but its markers are not all written
    yet. During that time, requests for the next transaction have to wait.
    """
    return transaction.state.is_prepared and (producer.producer_id, producer.epoch) == identity_when_complete(
        transaction
    )


def add_partitions(
    transaction: Transaction | None,
    producer: ProducerIdAndEpoch,
    partitions: frozenset[TopicPartition],
    client_version: int,
    now_ms: int,
) -> Decision:
    error = _problem(transaction, producer)
    if error:
        return error
    assert transaction is not None
    if transaction.state is TransactionState.ONGOING and partitions <= transaction.partitions:
        return ErrorCode.NONE
    return with_partitions(transaction, partitions, client_version, now_ms)


def verify_partitions(
    transaction: Transaction | None, producer: ProducerIdAndEpoch, partitions: Set[TopicPartition]
) -> ErrorCode | dict[TopicPartition, ErrorCode]:
    """Checks that the partitions are part of the transaction. Partition leaders ask for this before they append.

    Returns an error code for each partition, or a single error code if the whole request fails.
    """
    error = _problem(transaction, producer)
    if error:
        return error
    assert transaction is not None
    return {
        each: ErrorCode.NONE if each in transaction.partitions else ErrorCode.TRANSACTION_ABORTABLE
        for each in partitions
    }


def _problem(transaction: Transaction | None, producer: ProducerIdAndEpoch) -> ErrorCode:
    if transaction is not None and _is_next(transaction, producer):
        return ErrorCode.CONCURRENT_TRANSACTIONS
    if transaction is None or transaction.producer_id != producer.producer_id:
        return ErrorCode.INVALID_PRODUCER_ID_MAPPING
    if transaction.epoch != producer.epoch:
        return ErrorCode.PRODUCER_FENCED
    return ErrorCode.CONCURRENT_TRANSACTIONS if transaction.state.is_prepared else ErrorCode.NONE


def end_transaction(
    transaction: Transaction | None,
    producer: ProducerIdAndEpoch,
    is_commit: bool,
    client_version: int,
    take_producer_id: TakeProducerId,
    now_ms: int,
) -> Decision:
    """Returns the next state of a transactional id after an EndTxn request, or an error.

    `client_version` is the transaction version that the client uses. From version 2 on, each EndTxn bumps the producer
    epoch. Before version 2, the epoch stays the same.
    """
    if transaction is None:
        return ErrorCode.INVALID_PRODUCER_ID_MAPPING
    if client_version >= EPOCH_BUMP_VERSION:
        return _end_with_bump(transaction, producer, is_commit, client_version, take_producer_id, now_ms)
    if transaction.producer_id != producer.producer_id:
        return ErrorCode.INVALID_PRODUCER_ID_MAPPING
    if transaction.epoch != producer.epoch:
        return ErrorCode.PRODUCER_FENCED
    state = transaction.state
    if state is TransactionState.ONGOING:
        return prepare_end(transaction, _prepare_state(is_commit), 0, NO_PRODUCER_ID, now_ms)
    if state is TransactionState.EMPTY or transaction.is_commit != is_commit:
        return ErrorCode.INVALID_TXN_STATE
    return ErrorCode.CONCURRENT_TRANSACTIONS if state.is_prepared else ErrorCode.NONE


def _end_with_bump(
    transaction: Transaction,
    producer: ProducerIdAndEpoch,
    is_commit: bool,
    client_version: int,
    take_producer_id: TakeProducerId,
    now_ms: int,
) -> Decision:
    """Returns the next state or an error for an EndTxn in transaction version 2, where every EndTxn bumps the epoch.

    A request with the current epoch ends the current transaction. A request with the previous epoch is normally a
    retry: the first attempt bumped the epoch, and its response was lost.

    But such a request counts as a retry only if the last transaction was ended by a version 2 client. Suppose that
    producer A has epoch 5. Producer B, an older client, takes over the transactional id with epoch 6, and ends a
    transaction without a bump. Now an EndTxn from A has the previous epoch, but is not a retry. So A is fenced. Kafka
    treats the request as a retry, and both producers end up with epoch 6.
    """
    if _is_next(transaction, producer):
        return ErrorCode.CONCURRENT_TRANSACTIONS
    is_retry_over_rotation = (
        transaction.previous_producer_id == producer.producer_id
        and producer.epoch == EPOCH_MAX - 1
        and transaction.epoch == 0
    )
    if transaction.producer_id != producer.producer_id and not is_retry_over_rotation:
        return ErrorCode.INVALID_PRODUCER_ID_MAPPING
    state = transaction.state
    is_bumped = transaction.client_version >= EPOCH_BUMP_VERSION and transaction.epoch == producer.epoch + 1
    is_retry = is_bumped or is_retry_over_rotation
    is_present = transaction.epoch == producer.epoch
    if state.is_prepared:
        is_valid = is_bumped
    elif state in (TransactionState.COMPLETE_COMMIT, TransactionState.COMPLETE_ABORT):
        is_valid = is_retry or is_present
    else:
        is_valid = is_present
    if not is_valid:
        return ErrorCode.PRODUCER_FENCED
    if is_retry and is_commit and state in (TransactionState.PREPARE_ABORT, TransactionState.COMPLETE_ABORT):
        # A retry repeats its first attempt. So the coordinator has aborted the transaction, as after a timeout.
        return ErrorCode.PRODUCER_FENCED
    if state.is_prepared:
        is_same = transaction.is_commit == is_commit
        return ErrorCode.CONCURRENT_TRANSACTIONS if is_same else ErrorCode.INVALID_TXN_STATE
    if state is not TransactionState.ONGOING:
        if is_retry and state is not TransactionState.EMPTY:
            return ErrorCode.NONE if transaction.is_commit == is_commit else ErrorCode.INVALID_TXN_STATE
        if is_commit:
            return ErrorCode.INVALID_TXN_STATE
    return _prepared_with_bump(transaction, _prepare_state(is_commit), client_version, take_producer_id, now_ms)


def _prepared_with_bump(
    transaction: Transaction,
    state: TransactionState,
    version: int,
    take_producer_id: TakeProducerId,
    now_ms: int,
) -> Decision:
    next_producer_id = take_producer_id() if transaction.is_epoch_exhausted else NO_PRODUCER_ID
    if next_producer_id is None:
        return ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    return prepare_end(transaction, state, version, next_producer_id, now_ms)


def abort_without_client(
    transaction: Transaction, server_version: int, take_producer_id: TakeProducerId, now_ms: int
) -> Decision:
    """Aborts an ongoing transaction, and fences its producer with a new epoch. Returns the next state.

    This is used when the transaction times out, or when its producer restarts.
    """
    assert transaction.state is TransactionState.ONGOING
    abort = TransactionState.PREPARE_ABORT
    if server_version >= EPOCH_BUMP_VERSION:
        return _prepared_with_bump(transaction, abort, server_version, take_producer_id, now_ms)
    return prepare_end(fence_producer(transaction), abort, 0, NO_PRODUCER_ID, now_ms)


def _prepare_state(is_commit: bool) -> TransactionState:
    return TransactionState.PREPARE_COMMIT if is_commit else TransactionState.PREPARE_ABORT
