"""One partition of `__transaction_state` as a state machine: the transactional ids that hash to it.

Hard state is the Transaction of each id, as its last record has it (`hard_state` shows it). Soft state is the
markers that are being written.

A prepared transaction is completed in three steps: its record is committed, its markers are written, and the record
that says so is appended. After a load, the coordinator starts again from the first step. Markers are never sent
before the decision is committed, because they cannot be taken back. Counterpart: TransactionStateManager, and half
of TransactionCoordinator.

A record's key is a transactional id, and its value is the whole Transaction. Values have version 0 while
transaction.version is 0, and 1 (KIP-915, KIP-890: tagged fields, the ids before and after) from then on. Partitions are
sorted, where Kafka writes them in the order of a hash. Counterpart: TransactionLog.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Final, NamedTuple

import msgspec

from broker.coordinator.runtime.shard import NOTHING, CoordinatorResult, ShardTimers, TimerKey
from broker.coordinator.runtime.sweep import Sweep
from broker.coordinator.transactions.decisions import (
    Decision,
    TakeProducerId,
    abort_without_client,
    add_partitions,
    end_transaction,
    init_producer_id,
    verify_partitions,
)
from broker.coordinator.transactions.listing import ListFilter
from broker.coordinator.transactions.pending_markers import Markers, PendingMarkers
from broker.coordinator.transactions.settings import TransactionSettings
from broker.coordinator.transactions.transaction import (
    NO_PRODUCER_EPOCH,
    NO_PRODUCER_ID,
    ProducerIdAndEpoch,
    Transaction,
    TransactionState,
    complete_end,
    identity_when_complete,
)
from protocol.coordinator.serde import TRANSACTION_RECORDS, CoordinatorRecord
from protocol.coordinator.transaction import TransactionLogKey, TransactionLogValue
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition, by_topic
from protocol.messages.describe_transactions import DescribeTransactionsResponse
from protocol.messages.list_transactions import ListTransactionsResponse
from protocol.schema import Buffer

logger = logging.getLogger(__name__)

TIMEOUTS_KEY: Final = ("abort-timed-out",)
EXPIRY_KEY: Final = ("expire-transactional-ids",)
IDS_PER_SLICE: Final = 200
RETRY_MS: Final = 500

FLEXIBLE_VALUE_TRANSACTION_VERSION: Final = 1


class TransactionCounters:
    """The counters of the transaction coordinator, for the metrics page."""

    __slots__ = ("aborted", "committed", "completions_retried", "timed_out")

    def __init__(self) -> None:
        self.aborted = 0
        self.committed = 0
        self.completions_retried = 0
        self.timed_out = 0

    def count_completed(self, is_commit: bool) -> None:
        if is_commit:
            self.committed += 1
        else:
            self.aborted += 1


class ProducerReply(NamedTuple):
    """The response to InitProducerId and EndTxn."""

    error: ErrorCode
    producer_id: int = NO_PRODUCER_ID
    epoch: int = NO_PRODUCER_EPOCH


class TransactionShard:
    def __init__(
        self,
        topic_partition: TopicPartition,
        settings: TransactionSettings,
        timers: ShardTimers,
        markers: Markers,
        *,
        take_producer_id: TakeProducerId,
        transaction_version: Callable[[], int],
        coordinator_epoch: Callable[[], int | None],
        counters: TransactionCounters,
    ) -> None:
        """`transaction_version` returns the finalized level, and `coordinator_epoch` the leader epoch of this
        partition."""
        self.topic_partition = topic_partition
        self.transactions: dict[str, Transaction] = {}
        self.completing: dict[str, PendingMarkers] = {}
        """Markers that are being written, or are written and not recorded as such yet."""
        self._ongoing: dict[str, None] = {}
        self._settings = settings
        self._timers = timers
        self._markers = markers
        self._take_producer_id = take_producer_id
        self._transaction_version = transaction_version
        self._coordinator_epoch = coordinator_epoch
        self._counters = counters
        self._announced: dict[int, tuple[object, Transaction]] = {}
        """The transactions whose records the last operation has returned, by id() of the value. They are replayed next,
        or never."""

    # ---- replay

    def decode(self, key: Buffer, value: Buffer | None) -> CoordinatorRecord:
        return TRANSACTION_RECORDS.decode(key, value)

    def entity_of(self, record: CoordinatorRecord) -> str:
        key: Any = record.key
        transactional_id: str = key.transactional_id
        return transactional_id

    def replay(self, offset: int, timestamp_ms: int, producer_id: int, record: CoordinatorRecord) -> None:
        key, value = record.key, record.value
        assert isinstance(key, TransactionLogKey)
        transactional_id = key.transactional_id
        if value is None:
            self.transactions.pop(transactional_id, None)
            self._ongoing.pop(transactional_id, None)
            return
        assert isinstance(value, TransactionLogValue)
        announced = self._announced.get(id(value))
        if announced is not None and announced[0] is value:
            transaction = announced[1]
        else:
            transaction = transaction_of(transactional_id, value)
        self.transactions[transactional_id] = transaction
        if transaction.state is TransactionState.ONGOING:
            self._ongoing[transactional_id] = None
        else:
            self._ongoing.pop(transactional_id, None)

    def replay_end_transaction(self, producer_id: int, is_commit: bool) -> Collection[str]:
        """Changes nothing: this log has no transactional records."""
        return ()

    def hard_state(self) -> dict[str, CoordinatorRecord]:
        """Returns everything that the log says, in a form that can be compared."""
        version = self._transaction_version()
        return {
            transactional_id: record_of(transaction, version)
            for transactional_id, transaction in self.transactions.items()
        }

    # ---- lifecycle

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for transaction in list(self.transactions.values()):
            if transaction.state.is_prepared:
                self._complete_when_committed(transaction.transactional_id, 0)
            yield
        self._schedule_timeouts()
        self._schedule_expiry()

    def on_unloaded(self) -> None:
        for pending in self.completing.values():
            pending.cancel()
        self.completing.clear()

    # ---- requests

    def init_producer_id(
        self, transactional_id: str, timeout_ms: int, expected: ProducerIdAndEpoch | None, now_ms: int
    ) -> CoordinatorResult[ProducerReply]:
        decision = init_producer_id(
            transactional_id,
            self.transactions.get(transactional_id),
            expected,
            timeout_ms,
            self._transaction_version(),
            self._take_producer_id,
            now_ms,
        )
        if isinstance(decision, ErrorCode):
            return CoordinatorResult(ProducerReply(decision), saw=(transactional_id,))
        if decision.state.is_prepared:
            logger.info("the transaction of %.200s is aborted, because its producer has restarted", transactional_id)
            return self._record_decision(decision, ProducerReply(ErrorCode.CONCURRENT_TRANSACTIONS))
        reply = ProducerReply(ErrorCode.NONE, decision.producer_id, decision.epoch)
        return CoordinatorResult(reply, self._records(decision))

    def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdAndEpoch,
        partitions: frozenset[TopicPartition],
        client_version: int,
        now_ms: int,
    ) -> CoordinatorResult[ErrorCode]:
        decision = add_partitions(self.transactions.get(transactional_id), producer, partitions, client_version, now_ms)
        if isinstance(decision, ErrorCode):
            return CoordinatorResult(decision, saw=(transactional_id,))
        return CoordinatorResult(ErrorCode.NONE, self._records(decision))

    def verify_partitions(
        self, transactional_id: str, producer: ProducerIdAndEpoch, partitions: frozenset[TopicPartition]
    ) -> CoordinatorResult[dict[TopicPartition, ErrorCode]]:
        verified = verify_partitions(self.transactions.get(transactional_id), producer, partitions)
        errors = dict.fromkeys(partitions, verified) if isinstance(verified, ErrorCode) else verified
        return CoordinatorResult(errors, saw=(transactional_id,))

    def end_transaction(
        self, transactional_id: str, producer: ProducerIdAndEpoch, is_commit: bool, client_version: int, now_ms: int
    ) -> CoordinatorResult[ProducerReply]:
        transaction = self.transactions.get(transactional_id)
        decision = end_transaction(transaction, producer, is_commit, client_version, self._take_producer_id, now_ms)
        if decision == ErrorCode.NONE:
            assert transaction is not None
            reply = ProducerReply(ErrorCode.NONE, transaction.producer_id, transaction.epoch)
            return CoordinatorResult(reply, saw=(transactional_id,))
        if isinstance(decision, ErrorCode):
            return CoordinatorResult(ProducerReply(decision), saw=(transactional_id,))
        return self._record_decision(decision, ProducerReply(ErrorCode.NONE, *identity_when_complete(decision)))

    def describe(self, transactional_id: str) -> CoordinatorResult[DescribeTransactionsResponse.TransactionState]:
        described = DescribeTransactionsResponse.TransactionState(transactional_id=transactional_id)
        transaction = self._as_far_as_marked(transactional_id)
        if transaction is None:
            described.error_code = ErrorCode.TRANSACTIONAL_ID_NOT_FOUND
        else:
            described.producer_id = transaction.producer_id
            described.producer_epoch = transaction.epoch
            described.transaction_state = transaction.state.title
            described.transaction_timeout_ms = transaction.timeout_ms
            described.transaction_start_time_ms = transaction.start_ms
            described.topics = [
                DescribeTransactionsResponse.TopicData(topic=topic, partitions=partitions)
                for topic, partitions in by_topic(transaction.partitions).items()
            ]
        return CoordinatorResult(described, saw=(transactional_id,))

    def list_transactions(
        self, ids: Iterable[str], wanted: ListFilter, now_ms: int
    ) -> CoordinatorResult[list[ListTransactionsResponse.TransactionState]]:
        return CoordinatorResult(
            [
                ListTransactionsResponse.TransactionState(
                    transactional_id=each.transactional_id,
                    producer_id=each.producer_id,
                    transaction_state=each.state.title,
                )
                for each in map(self.transactions.get, ids)
                if each is not None and wanted.includes(each, now_ms)
            ]
        )

    def _as_far_as_marked(self, transactional_id: str) -> Transaction | None:
        """Returns the transaction with only the partitions that have no marker yet, as Kafka shows it."""
        transaction = self.transactions.get(transactional_id)
        pending = self.completing.get(transactional_id)
        if transaction is None or pending is None or not transaction.state.is_prepared:
            return transaction
        return msgspec.structs.replace(transaction, partitions=frozenset(pending.remaining))

    # ---- completion

    def _records(self, *transactions: Transaction) -> list[CoordinatorRecord]:
        version = self._transaction_version()
        records = []
        self._announced = {}
        for transaction in transactions:
            records.append(record := record_of(transaction, version))
            self._announced[id(record.value)] = record.value, transaction
        return records

    def _record_decision(self, transaction: Transaction, reply: ProducerReply) -> CoordinatorResult[ProducerReply]:
        transactional_id = transaction.transactional_id
        return CoordinatorResult(
            reply, self._records(transaction), on_done=lambda error, _: self._on_decided(transactional_id, error)
        )

    def _on_decided(self, transactional_id: str, error: ErrorCode) -> None:
        if not error:
            self._begin_markers(transactional_id)
        elif self._awaits_markers(transactional_id):
            # The record is in the log. It will be committed, or is lost together with this shard.
            self._complete_when_committed(transactional_id, RETRY_MS)

    def _awaits_markers(self, transactional_id: str) -> bool:
        transaction = self.transactions.get(transactional_id)
        return transaction is not None and transaction.state.is_prepared and transactional_id not in self.completing

    def _complete_when_committed(self, transactional_id: str, delay_ms: int) -> None:
        def check(now_ms: int) -> CoordinatorResult[None]:
            return CoordinatorResult(
                None, saw=(transactional_id,), on_done=lambda error, _: self._on_decided(transactional_id, error)
            )

        self._timers.schedule(("decided", transactional_id), delay_ms, check)

    def _begin_markers(self, transactional_id: str) -> None:
        if not self._awaits_markers(transactional_id):
            return
        transaction = self.transactions[transactional_id]
        pending = PendingMarkers(transaction, self._coordinator_epoch, self._on_written)
        self.completing[transactional_id] = pending
        if pending.remaining:
            self._markers.send(pending)
        else:
            self._schedule_completion(pending, 0)

    def _on_written(self, pending: PendingMarkers) -> None:
        # This is done at once, because the producer has to repeat all its requests until then.
        self._timers.run(_completion_key(pending), partial(self._complete, pending))

    def _schedule_completion(self, pending: PendingMarkers, delay_ms: int) -> None:
        self._timers.schedule(_completion_key(pending), delay_ms, partial(self._complete, pending))

    def _complete(self, pending: PendingMarkers, now_ms: int) -> CoordinatorResult[None]:
        transactional_id = pending.transactional_id
        transaction = self.transactions.get(transactional_id)
        if self.completing.get(transactional_id) is not pending or transaction is None:
            return NOTHING

        def on_done(error: ErrorCode, now_ms: int) -> None:
            current = self.transactions.get(transactional_id)
            if self.completing.get(transactional_id) is not pending:
                return
            if error and current is transaction:
                self._counters.completions_retried += 1
                self._schedule_completion(pending, RETRY_MS)
            else:
                del self.completing[transactional_id]
                self._counters.count_completed(pending.is_commit)

        return CoordinatorResult(None, self._records(complete_end(transaction, now_ms)), saw=(), on_done=on_done)

    # ---- timeouts and expiry

    def _schedule_timeouts(self) -> None:
        interval_ms = self._settings.abort_interval_ms
        self._timers.schedule(
            TIMEOUTS_KEY, interval_ms, lambda now_ms: self._abort_timed_out(deque(self._ongoing), now_ms)
        )

    def _abort_timed_out(self, transactional_ids: deque[str], now_ms: int) -> CoordinatorResult[None]:
        """Aborts the timed-out transactions in one slice of the ids, and leaves the rest to a later loop iteration."""
        aborts: list[Transaction] = []
        for transactional_id in _slice(transactional_ids):
            transaction = self.transactions.get(transactional_id)
            if transaction is None or not transaction.has_timed_out(now_ms):
                continue
            decision: Decision = abort_without_client(
                transaction, self._transaction_version(), self._take_producer_id, now_ms
            )
            if isinstance(decision, Transaction):
                aborts.append(decision)
        if transactional_ids:
            self._timers.schedule(TIMEOUTS_KEY, 0, lambda then_ms: self._abort_timed_out(transactional_ids, then_ms))
        else:
            self._schedule_timeouts()
        if not aborts:
            return NOTHING
        ids = [each.transactional_id for each in aborts]
        logger.info("%s: %d transactions have timed out: %.200s", self.topic_partition, len(ids), ", ".join(ids))
        self._counters.timed_out += len(ids)

        def on_done(error: ErrorCode, now_ms: int) -> None:
            for transactional_id in ids:
                self._on_decided(transactional_id, error)

        return CoordinatorResult(None, self._records(*aborts), saw=(), is_atomic=False, on_done=on_done)

    def _schedule_expiry(self) -> None:
        self._timers.schedule(EXPIRY_KEY, self._settings.expiry_interval_ms, self._expire)

    def _expire(self, now_ms: int) -> CoordinatorResult[None]:
        def on_end(error: ErrorCode, count: int) -> None:
            if count:
                logger.info("%s: %d transactional ids have expired", self.topic_partition, count)
            self._schedule_expiry()

        def tombstones(transactional_id: str) -> Sequence[CoordinatorRecord]:
            return (tombstone(transactional_id),) if self._has_expired(transactional_id, now_ms) else ()

        ids = list(self.transactions)
        candidates = (
            transactional_id if self._has_expired(transactional_id, now_ms) else None for transactional_id in ids
        )
        return Sweep(self._timers, EXPIRY_KEY, candidates, tombstones, on_end).run_slice(now_ms)

    def _has_expired(self, transactional_id: str, now_ms: int) -> bool:
        transaction = self.transactions.get(transactional_id)
        return transaction is not None and transaction.has_expired(now_ms, self._settings.id_expiration_ms)


def _completion_key(pending: PendingMarkers) -> TimerKey:
    return "complete", pending.transactional_id


def _slice(transactional_ids: deque[str]) -> Sequence[str]:
    """Takes out as many ids as one loop iteration may deal with."""
    count = min(len(transactional_ids), IDS_PER_SLICE)
    return [transactional_ids.popleft() for _ in range(count)]


def value_version(transaction_version: int) -> int:
    return 1 if transaction_version >= FLEXIBLE_VALUE_TRANSACTION_VERSION else 0


def record_of(transaction: Transaction, transaction_version: int) -> CoordinatorRecord:
    version = value_version(transaction_version)
    value = TransactionLogValue(
        producer_id=transaction.producer_id,
        producer_epoch=transaction.epoch,
        transaction_timeout_ms=transaction.timeout_ms,
        transaction_status=int(transaction.state),
        transaction_partitions=_partitions_schema(transaction),
        transaction_last_update_timestamp_ms=transaction.last_update_ms,
        transaction_start_timestamp_ms=transaction.start_ms,
    )
    if version >= 1:
        value.previous_producer_id = transaction.previous_producer_id
        value.next_producer_id = transaction.next_producer_id
        value.client_transaction_version = transaction.client_version
        value.last_producer_epoch = transaction.last_epoch
    return CoordinatorRecord(TransactionLogKey(transactional_id=transaction.transactional_id), value, version)


def tombstone(transactional_id: str) -> CoordinatorRecord:
    return CoordinatorRecord(TransactionLogKey(transactional_id=transactional_id), None, 0)


def transaction_of(transactional_id: str, value: TransactionLogValue) -> Transaction:
    """Makes a Transaction of a record. Raises DecodeError for a state that is never written."""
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
    )


def _partitions_schema(transaction: Transaction) -> list[TransactionLogValue.PartitionsSchema] | None:
    if not transaction.partitions:
        return None if transaction.state is TransactionState.EMPTY else []
    return [
        TransactionLogValue.PartitionsSchema(topic=topic, partition_ids=partitions)
        for topic, partitions in by_topic(transaction.partitions).items()
    ]
