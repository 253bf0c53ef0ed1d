"""The state of one transactional id, and the ways in which it may change.

    State                        Event                                   Next state
    EMPTY, COMPLETE_*            InitProducerId                          EMPTY
    EMPTY, COMPLETE_*, ONGOING   partitions are added                    ONGOING
    ONGOING                      commit                                  PREPARE_COMMIT
    ONGOING                      abort                                   PREPARE_ABORT
    EMPTY, COMPLETE_*            abort (only in transaction version 2)   PREPARE_ABORT
    PREPARE_COMMIT               all markers are written                 COMPLETE_COMMIT
    PREPARE_ABORT                all markers are written                 COMPLETE_ABORT

A Transaction is immutable. Each change is a function that returns the next state, and that state takes effect only once
it is in the log. So a change whose record could not be appended has no effect. Counterpart: TransactionMetadata,
TransactionState, TxnTransitMetadata (KIP-98, KIP-360, KIP-890).

Two of Kafka's states are not needed here. Clients never see PrepareEpochFence, and Dead only means that the id's record
is being removed.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

import msgspec
from msgspec.structs import replace

from protocol.extensions.transaction_calls import Commit
from protocol.ids import TopicPartition
from protocol.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID

NO_TIME: Final = -1
EPOCH_MAX: Final = 2**15 - 1
"""The highest producer epoch. Clients only get lower epochs, so the coordinator can always bump the epoch to fence a
client."""
NO_TIMEOUT_MS: Final = 2**31 - 1
"""The timeout of two-phase commit transactions (KIP-939), which is so long that they never time out."""
EPOCH_BUMP_VERSION: Final = 2
"""The lowest transaction.version in which every transaction gets a new producer epoch."""


class TransactionState(IntEnum):
    """The states of a transaction, with their codes in `__transaction_state`."""

    EMPTY = 0
    ONGOING = 1
    PREPARE_COMMIT = 2
    PREPARE_ABORT = 3
    COMPLETE_COMMIT = 4
    COMPLETE_ABORT = 5

    def __init__(self, _: int) -> None:
        # These are attributes, because every transaction reads them some twenty times.
        self.is_prepared = self.name.startswith("PREPARE")
        """Whether the transaction's markers are being written, after the decision to commit or abort."""
        self.is_idle = self.name == "EMPTY" or self.name.startswith("COMPLETE")
        """Whether no transaction is in progress in this state."""

    @property
    def title(self) -> str:
        """The name that Kafka's APIs have for the state."""
        return self.name.title().replace("_", "")


STATES_BY_TITLE: Final = {state.title: state for state in TransactionState}
TITLES_NEVER_SEEN: Final = frozenset({"Dead", "PrepareEpochFence"})
"""Kafka's states that are never visible to clients."""


class ProducerIdAndEpoch(msgspec.Struct, frozen=True):
    producer_id: int
    epoch: int


class Transaction(msgspec.Struct, frozen=True, kw_only=True):
    """The immutable state of one transactional id.

    `last_epoch` is the producer's previous epoch, kept so that the producer can retry the request that bumped the epoch
    (KIP-360). It is -1 if no such retry is allowed. The transaction log stores it only if transaction.version is 1 or
    higher.

    `next_producer_id` is used if the producer's current id has run out of epochs. The producer gets this new id when
    the transaction completes.
    """

    transactional_id: str
    producer_id: int
    previous_producer_id: int = NO_PRODUCER_ID
    next_producer_id: int = NO_PRODUCER_ID
    epoch: int
    last_epoch: int = NO_PRODUCER_EPOCH
    timeout_ms: int
    state: TransactionState = TransactionState.EMPTY
    partitions: frozenset[TopicPartition] = frozenset()
    start_ms: int = NO_TIME
    last_update_ms: int
    client_version: int = 0
    """The transaction.version that the client has used."""
    last_commit: Commit | None = None
    """Describes which records the last committed transaction included. The description is kept until the next commit. A
    partition that has lost its commit marker needs it to learn that the transaction committed."""

    @property
    def is_epoch_exhausted(self) -> bool:
        return is_exhausted(self.epoch)

    @property
    def has_no_timeout(self) -> bool:
        return self.timeout_ms == NO_TIMEOUT_MS

    @property
    def is_commit(self) -> bool:
        return self.state in (TransactionState.PREPARE_COMMIT, TransactionState.COMPLETE_COMMIT)

    def has_timed_out(self, now_ms: int) -> bool:
        return (
            self.state is TransactionState.ONGOING
            and not self.has_no_timeout
            and self.start_ms + self.timeout_ms < now_ms
        )

    def has_expired(self, now_ms: int, expiration_ms: int) -> bool:
        return self.state.is_idle and self.last_update_ms <= now_ms - expiration_ms


def is_exhausted(epoch: int) -> bool:
    return epoch >= EPOCH_MAX - 1


def new_transaction(transactional_id: str, producer_id: int, timeout_ms: int, now_ms: int) -> Transaction:
    """Makes the state of a new transactional id, in epoch 0."""
    return Transaction(
        transactional_id=transactional_id,
        producer_id=producer_id,
        previous_producer_id=producer_id,
        epoch=0,
        timeout_ms=timeout_ms,
        last_update_ms=now_ms,
    )


def _next_state(transaction: Transaction, now_ms: int, **changes: object) -> Transaction:
    """Returns a copy with `changes` applied. Also sets `previous_producer_id` and `last_update_ms`."""
    return replace(transaction, previous_producer_id=transaction.producer_id, last_update_ms=now_ms, **changes)


def with_new_epoch(transaction: Transaction, epoch: int, last_epoch: int, timeout_ms: int, now_ms: int) -> Transaction:
    """Returns the state after an InitProducerId that keeps the producer id.

    `epoch` is normally the next epoch. It is the current epoch if the producer retries after a lost response.
    """
    assert transaction.state.is_idle and epoch in (transaction.epoch, transaction.epoch + 1) and epoch < EPOCH_MAX
    return _next_state(
        transaction,
        now_ms,
        state=TransactionState.EMPTY,
        epoch=epoch,
        last_epoch=last_epoch,
        timeout_ms=timeout_ms,
        partitions=frozenset(),
        start_ms=NO_TIME,
    )


def with_new_producer_id(
    transaction: Transaction, producer_id: int, last_epoch: int, timeout_ms: int, now_ms: int
) -> Transaction:
    """Returns the state after an InitProducerId that replaces the producer id. An id is replaced when it has run out of
    epochs."""
    assert transaction.state.is_idle and producer_id != transaction.producer_id
    return _next_state(
        transaction,
        now_ms,
        state=TransactionState.EMPTY,
        producer_id=producer_id,
        epoch=0,
        last_epoch=last_epoch,
        timeout_ms=timeout_ms,
        partitions=frozenset(),
        start_ms=NO_TIME,
    )


def with_partitions(
    transaction: Transaction, partitions: frozenset[TopicPartition], client_version: int, now_ms: int
) -> Transaction:
    assert not transaction.state.is_prepared
    return _next_state(
        transaction,
        now_ms,
        state=TransactionState.ONGOING,
        partitions=transaction.partitions | partitions,
        start_ms=now_ms if transaction.state.is_idle else transaction.start_ms,
        client_version=client_version,
    )


def prepare_end(
    transaction: Transaction, state: TransactionState, client_version: int, next_producer_id: int, now_ms: int
) -> Transaction:
    """Returns the transaction in PREPARE_COMMIT or PREPARE_ABORT. This decision cannot be taken back.

    Transaction version 2 differs from earlier versions in two ways. First, this function also bumps the epoch. Second,
    a transaction without partitions may be aborted, because the client may not know whether any partitions were added.
    """
    assert state.is_prepared and not transaction.state.is_prepared
    assert transaction.state is TransactionState.ONGOING or state is TransactionState.PREPARE_ABORT
    epoch, last_epoch = transaction.epoch, transaction.last_epoch
    if client_version >= EPOCH_BUMP_VERSION:
        last_epoch = epoch
        epoch = min(epoch + 1, EPOCH_MAX)
    return _next_state(
        transaction,
        now_ms,
        state=state,
        epoch=epoch,
        last_epoch=last_epoch,
        next_producer_id=next_producer_id,
        start_ms=transaction.start_ms if transaction.state is TransactionState.ONGOING else now_ms,
        client_version=client_version,
    )


def fence_producer(transaction: Transaction) -> Transaction:
    """Returns the transaction with its epoch bumped, which fences the producer. The caller must then abort the
    transaction.

    This is for transaction versions before 2, in which an abort does not bump the epoch by itself.
    """
    epoch = min(transaction.epoch + 1, EPOCH_MAX)
    return replace(transaction, epoch=epoch, last_epoch=NO_PRODUCER_EPOCH)


def complete_end(transaction: Transaction, now_ms: int) -> Transaction:
    """Returns the transaction as completed, once all its markers are written.

    `last_epoch` is left unchanged, even if the producer id changes.
    """
    assert transaction.state.is_prepared
    is_commit = transaction.state is TransactionState.PREPARE_COMMIT
    producer_id, epoch = identity_when_complete(transaction)
    return _next_state(
        transaction,
        now_ms,
        state=TransactionState.COMPLETE_COMMIT if is_commit else TransactionState.COMPLETE_ABORT,
        producer_id=producer_id,
        epoch=epoch,
        next_producer_id=NO_PRODUCER_ID,
        partitions=frozenset(),
    )


def identity_when_complete(transaction: Transaction) -> tuple[int, int]:
    """Returns the producer id and epoch that the producer will use for its next transaction.

    The commit or abort of `transaction` must be decided already.
    """
    if transaction.client_version >= EPOCH_BUMP_VERSION and transaction.next_producer_id != NO_PRODUCER_ID:
        return transaction.next_producer_id, 0
    return transaction.producer_id, transaction.epoch
