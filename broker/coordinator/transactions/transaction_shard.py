"""The state machine for one partition of `__transaction_state`. It holds the transactional ids that hash to that
partition.

The log stores the Transaction of each id, and `hard_state` returns all of these Transactions. The progress of writing
markers is kept only in memory.

After the decision to commit or abort, a transaction is completed in three steps:

- The decision is written to the log and replicated. This step comes first, because markers cannot be taken back.
- The markers are written.
- A completion record is appended.

After the shard is loaded, each decided but incomplete transaction starts again from the first step.

If several transactions finish the second step at the same time, their completion records share a batch. A transaction
that needs disk syncs does not join that batch.

Counterpart: TransactionStateManager, and half of TransactionCoordinator.
"""

from __future__ import annotations

import logging
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence, Set
from functools import partial
from itertools import islice
from typing import Any, Final, NamedTuple

import msgspec

from broker.coordinator.runtime.shard import (
    NOTHING,
    CoordinatorResult,
    LogProgress,
    ShardTimers,
    TimerKey,
    reply_to_read,
)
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
from broker.coordinator.transactions.loss_recovery import LossRecovery, retire
from broker.coordinator.transactions.partitions import Partitions, check_until
from broker.coordinator.transactions.pending_markers import Markers, PendingMarkers
from broker.coordinator.transactions.settings import TransactionSettings
from broker.coordinator.transactions.transaction import (
    EPOCH_BUMP_VERSION,
    ProducerIdAndEpoch,
    Transaction,
    TransactionState,
    complete_end,
    identity_when_complete,
)
from broker.coordinator.transactions.transaction_records import OwnRecord, record_of, tombstone, transaction_of
from broker.environment.refusals import RefusalTable
from broker.metadata.losses import Adjustment
from protocol.acls import ResourceType
from protocol.coordinator.serde import TRANSACTION_RECORDS, CoordinatorRecord
from protocol.coordinator.transaction import TransactionLogKey, TransactionLogValue
from protocol.errors import ErrorCode
from protocol.extensions.refusals import RefusalKey, RefusalKind
from protocol.extensions.transaction_calls import CheckResult, Commit, OpenTransaction
from protocol.ids import TopicPartition, by_topic
from protocol.messages.describe_transactions import DescribeTransactionsResponse
from protocol.messages.list_transactions import ListTransactionsResponse
from protocol.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID
from protocol.schema import Buffer

logger = logging.getLogger(__name__)

TIMEOUTS_KEY: Final = ("abort-timed-out",)
EXPIRY_KEY: Final = ("expire-transactional-ids",)
RECOVERY_KEY: Final = ("recover-from-loss",)
RECOVERY_RETRY_MS: Final = 100
IDS_PER_SLICE: Final = 200
RETRY_MS: Final = 500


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


class ProducerReply(msgspec.Struct, frozen=True):
    """The response to InitProducerId and EndTxn."""

    error: ErrorCode
    producer_id: int = NO_PRODUCER_ID
    epoch: int = NO_PRODUCER_EPOCH


class CheckedCommit(NamedTuple):
    """The result of checking a transaction's partitions before a commit.

    `transaction` is the transaction's state at the time of the check. `starts` identifies the transaction's first
    record in each partition.
    """

    transaction: Transaction
    starts: Sequence[OpenTransaction]


_ONGOING: Final = TransactionState.ONGOING
_BUSY: Final = ErrorCode.CONCURRENT_TRANSACTIONS
_OF_NEXT_TRANSACTION: Final = (TransactionState.EMPTY, TransactionState.ONGOING)
_NOT_FATAL: Final = frozenset({ErrorCode.NONE, _BUSY, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS})


class TransactionShard:
    def __init__(
        self,
        topic_partition: TopicPartition,
        settings: TransactionSettings,
        timers: ShardTimers,
        markers: Markers,
        partitions: Partitions,
        *,
        take_producer_id: TakeProducerId,
        transaction_version: Callable[[], int],
        coordinator_epoch: Callable[[], int | None],
        counters: TransactionCounters,
        refusals: RefusalTable,
    ) -> None:
        """Creates an empty shard.

        `transaction_version` returns the finalized level of the feature transaction.version, and `coordinator_epoch`
        returns this partition's leader epoch.
        """
        self.topic_partition = topic_partition
        self.transactions: dict[str, Transaction] = {}
        self.completing: dict[str, PendingMarkers] = {}
        """The pending markers, by transactional id. An id has an entry from the time its commit or abort is decided
        until its completion record is written.
        """
        self._ongoing: dict[str, None] = {}
        self._settings = settings
        self._timers = timers
        self._markers = markers
        self._partitions = partitions
        self.recovery = LossRecovery(topic_partition, self.transactions, partitions)
        self._take_producer_id = take_producer_id
        self._transaction_version = transaction_version
        self._coordinator_epoch = coordinator_epoch
        self._counters = counters
        self._refusals = refusals

    # ---- replay

    def decode(self, key: Buffer, value: Buffer | None) -> CoordinatorRecord:
        return TRANSACTION_RECORDS.decode(key, value)

    def entity_of(self, record: CoordinatorRecord) -> str:
        key: Any = record.key
        transactional_id: str = key.transactional_id
        return transactional_id

    def replay(self, offset: int, timestamp_ms: int, producer_id: int, record: CoordinatorRecord) -> None:
        key: Any = record.key
        transactional_id, value = key.transactional_id, record.value
        if value is None:
            self.transactions.pop(transactional_id, None)
            self._ongoing.pop(transactional_id, None)
            self.recovery.on_replay(transactional_id, offset)
            return
        if type(record) is OwnRecord:
            transaction = record.transaction
        else:
            assert isinstance(key, TransactionLogKey) and isinstance(value, TransactionLogValue)
            transaction = transaction_of(transactional_id, value)
        self.transactions[transactional_id] = transaction
        if self.recovery.surviving_end or self.recovery.to_abort:
            self.recovery.on_replay(transactional_id, offset)
        if transaction.state is _ONGOING:
            self._ongoing[transactional_id] = None
        else:
            self._ongoing.pop(transactional_id, None)

    def replay_end_transaction(self, producer_id: int, is_commit: bool) -> Collection[str]:
        """Changes nothing: this log has no transactional records."""
        return ()

    def hard_state(self) -> dict[str, CoordinatorRecord]:
        """Returns all of the shard's state that is rebuilt from the log, in a form that can be compared with `==`."""
        return {transactional_id: self._record(each) for transactional_id, each in self.transactions.items()}

    # ---- lifecycle

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        for transaction in list(self.transactions.values()):
            if self.recovery.on_loaded(transaction) and transaction.state.is_prepared:
                self._complete_when_committed(transaction.transactional_id, 0)
            yield
        self._schedule_recovery(0)
        self._schedule_timeouts()
        self._schedule_expiry()

    def on_activated(self, progress: LogProgress) -> None:
        pass

    def on_unloaded(self) -> None:
        for pending in self.completing.values():
            pending.cancel()
        self.completing.clear()
        self.recovery.to_retire.clear()

    # ---- after a loss

    def on_losses(self, partitions: Set[TopicPartition]) -> None:
        self.recovery.on_losses(self._ongoing, partitions)
        self._schedule_recovery(0)

    def _schedule_recovery(self, delay_ms: int) -> None:
        if self.recovery.to_retire or self.recovery.to_abort:
            self._timers.schedule(RECOVERY_KEY, delay_ms, self._recover)

    def _recover(self, now_ms: int) -> CoordinatorResult[None]:
        recovery, version = self.recovery, self._transaction_version()
        retiring = islice(filter(recovery.can_retire, recovery.to_retire), IDS_PER_SLICE)
        changed = [retire(self.transactions[each]) for each in retiring]
        for each in islice(recovery.to_abort, IDS_PER_SLICE):
            decision = abort_without_client(self.transactions[each], version, self._take_producer_id, now_ms)
            if isinstance(decision, Transaction):
                changed.append(decision)

        def on_done(error: ErrorCode, now_ms: int) -> None:
            for transactional_id in (each.transactional_id for each in changed):
                if not recovery.is_pending(transactional_id):
                    self._partitions.losses.report(Adjustment.PRODUCER, repr(transactional_id))
                    self._on_decided(transactional_id, error)
            self._schedule_recovery(RETRY_MS if error else 0 if changed else RECOVERY_RETRY_MS)

        return CoordinatorResult(
            None, [*map(self._record, changed)], waits_for_commit_of=(), is_atomic=False, on_done=on_done
        )

    def _is_busy(self, transactional_id: str) -> bool:
        """Whether requests for this transactional id must wait.

        If a log has lost records, requests wait until the id's state has been recovered. They also wait while the
        completion of the id's last transaction is being synced to disk.
        """
        pending = self.completing.get(transactional_id)
        is_syncing = pending is not None and pending.is_synced and not pending.remaining
        return is_syncing or self.recovery.is_pending(transactional_id)

    # ---- requests

    def init_producer_id(
        self, transactional_id: str, timeout_ms: int, expected: ProducerIdAndEpoch | None, now_ms: int
    ) -> CoordinatorResult[ProducerReply]:
        if self._is_busy(transactional_id):
            return CoordinatorResult(ProducerReply(_BUSY), waits_for_commit_of=())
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
            return _reply_from_memory(transactional_id, ProducerReply(decision), (decision,))
        if decision.state.is_prepared:
            logger.info("the transaction of %.200s is aborted, because its producer has restarted", transactional_id)
            return self._record_decision(decision, ProducerReply(ErrorCode.CONCURRENT_TRANSACTIONS))
        reply = ProducerReply(ErrorCode.NONE, decision.producer_id, decision.epoch)
        return CoordinatorResult(reply, [self._record(decision)])

    def add_partitions(
        self,
        transactional_id: str,
        producer: ProducerIdAndEpoch,
        partitions: frozenset[TopicPartition],
        client_version: int,
        now_ms: int,
    ) -> CoordinatorResult[ErrorCode]:
        """Adds partitions to a transaction.

        If the producer's previous transaction is still being completed, `TransactionCoordinator` waits briefly before
        it calls this method.
        """
        if self.recovery.is_pending(transactional_id):
            return CoordinatorResult(_BUSY, waits_for_commit_of=())
        decision = add_partitions(self.transactions.get(transactional_id), producer, partitions, client_version, now_ms)
        if isinstance(decision, ErrorCode):
            return _reply_from_memory(transactional_id, decision, (decision,))
        if now_ms <= (loss_ms := self._partitions.losses.latest_ms):
            # This clock is behind, and the next coordinator would take the transaction for one from before the loss.
            decision = msgspec.structs.replace(decision, last_update_ms=loss_ms + 1)
        return CoordinatorResult(ErrorCode.NONE, [self._record(decision)])

    def verify_partitions(
        self, transactional_id: str, producer: ProducerIdAndEpoch, partitions: frozenset[TopicPartition]
    ) -> CoordinatorResult[dict[TopicPartition, ErrorCode]]:
        if self._is_busy(transactional_id):
            return CoordinatorResult(dict.fromkeys(partitions, _BUSY), waits_for_commit_of=())
        verified = verify_partitions(self.transactions.get(transactional_id), producer, partitions)
        errors = dict.fromkeys(partitions, verified) if isinstance(verified, ErrorCode) else verified
        return _reply_from_memory(transactional_id, errors, errors.values())

    def end_transaction(
        self,
        transactional_id: str,
        producer: ProducerIdAndEpoch,
        is_commit: bool,
        client_version: int,
        checked: CheckedCommit | None,
        now_ms: int,
    ) -> CoordinatorResult[ProducerReply | Transaction]:
        """Handles EndTxn.

        Some commits need the transaction's partitions checked or synced first. In that case nothing is written, and the
        reply is the Transaction itself. The caller then checks the partitions, and calls again with the result in
        `checked`.
        """
        transaction = self.transactions.get(transactional_id)
        if self._is_busy(transactional_id):
            return CoordinatorResult(ProducerReply(_BUSY), waits_for_commit_of=())
        decision = end_transaction(transaction, producer, is_commit, client_version, self._take_producer_id, now_ms)
        if decision == ErrorCode.NONE:
            assert transaction is not None
            reply = ProducerReply(ErrorCode.NONE, transaction.producer_id, transaction.epoch)
            # A replaced coordinator could take the end of a later transaction for a retry.
            return CoordinatorResult(reply, waits_for_commit_of=(transactional_id,), checks_leadership=True)
        if isinstance(decision, ErrorCode):
            return _reply_from_memory(transactional_id, ProducerReply(decision), (decision,))
        if is_commit:
            assert transaction is not None
            own_epoch = transaction.epoch if client_version >= EPOCH_BUMP_VERSION else None
            needs_starts = own_epoch is None and self._settings.is_leader_check_enabled
            if checked is None and (needs_starts or self._partitions.needs_sync(transaction.partitions)):
                return CoordinatorResult(transaction, waits_for_commit_of=())
            if checked is not None and checked.transaction is not transaction:
                return CoordinatorResult(ProducerReply(_BUSY), waits_for_commit_of=())
            starts = tuple(checked.starts) if checked is not None and own_epoch is None else ()
            has_evidence = (own_epoch is not None or checked is not None) and self._partitions.can_recover
            commit = Commit(transaction.producer_id, own_epoch, starts) if has_evidence else None
            decision = msgspec.structs.replace(decision, last_commit=commit)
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
        return reply_to_read(described, [transactional_id] if transaction is None else ())

    def list_transactions(
        self, ids: Iterable[str], wanted: ListFilter, now_ms: int
    ) -> CoordinatorResult[list[ListTransactionsResponse.TransactionState]]:
        return reply_to_read(
            [
                ListTransactionsResponse.TransactionState(
                    transactional_id=each.transactional_id,
                    producer_id=each.producer_id,
                    transaction_state=each.state.title,
                )
                for each in map(self._as_far_as_marked, ids)
                if each is not None and wanted.includes(each, now_ms)
            ]
        )

    def _as_far_as_marked(self, transactional_id: str) -> Transaction | None:
        """Returns the state of a transactional id, for describing it to clients.

        While markers are being written, the result lists only the partitions that still lack a marker, as in Kafka.
        It counts as complete only once that is committed, because until then the producer's requests may be refused.
        """
        transaction = self.transactions.get(transactional_id)
        pending = self.completing.get(transactional_id)
        if transaction is None or pending is None or transaction.state in _OF_NEXT_TRANSACTION:
            return transaction
        state = transaction.state
        if not state.is_prepared:
            state = TransactionState.PREPARE_COMMIT if pending.is_commit else TransactionState.PREPARE_ABORT
        return msgspec.structs.replace(transaction, state=state, partitions=frozenset(pending.remaining))

    # ---- completion

    def _record(self, transaction: Transaction) -> CoordinatorRecord:
        return record_of(transaction, self._transaction_version())

    def _record_decision[T](self, transaction: Transaction, reply: T) -> CoordinatorResult[T]:
        transactional_id = transaction.transactional_id
        return CoordinatorResult(
            reply, [self._record(transaction)], on_done=lambda error, _: self._on_decided(transactional_id, error)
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
                None,
                waits_for_commit_of=(transactional_id,),
                on_done=lambda error, _: self._on_decided(transactional_id, error),
            )

        self._timers.schedule(("decided", transactional_id), delay_ms, check)

    def _begin_markers(self, transactional_id: str) -> None:
        if not self._awaits_markers(transactional_id):
            return
        transaction = self.transactions[transactional_id]
        pending = PendingMarkers(transaction, self._coordinator_epoch, self._on_written)
        self.completing[transactional_id] = pending
        if not pending.remaining:
            self._schedule_completion(pending, 0)
        elif self._partitions.needs_sync(transaction.partitions):
            unsynced = self._unsynced((self.topic_partition,))
            pending.is_synced, pending.is_pipelined = True, not unsynced
            self._after_sync(pending, unsynced, self._markers.send)
        else:
            self._markers.send(pending)

    def _unsynced(self, partitions: Iterable[TopicPartition]) -> list[TopicPartition]:
        """Returns the `partitions` that may still need a disk sync before a transaction's completion can continue.

        Each step of the completion writes records: first the decision, then the markers, then the completion record.
        Call this method only after the current step's records are replicated. The transaction must be one that needs
        disk syncs (`Partitions.needs_sync`).
        """
        is_synced = self._partitions.is_synced_and_replicated
        return [each for each in partitions if not is_synced(each)]

    def _after_sync(
        self, pending: PendingMarkers, partitions: Collection[TopicPartition], then: Callable[[PendingMarkers], None]
    ) -> None:
        def accept(found: CheckResult) -> bool:
            if found is not None and not pending.is_cancelled:
                then(pending)
            return found is not None or pending.is_cancelled

        if partitions:
            check_until(partial(self._partitions.check, pending.producer_id, partitions, syncs=True), accept)
        else:
            then(pending)

    def _on_written(self, finished: Sequence[PendingMarkers]) -> None:
        without_sync = []
        for pending in finished:
            if pending.is_synced:
                partitions = self.transactions[pending.transactional_id].partitions - pending.synced_partitions
                self._after_sync(pending, self._unsynced(partitions), self._complete_now)
            else:
                without_sync.append(pending)
        if without_sync:
            self._complete_now(*without_sync)

    def _on_completed(self, pending: PendingMarkers) -> None:
        del self.completing[pending.transactional_id]
        pending.is_completed = True
        self._counters.count_completed(pending.is_commit)
        pending.release_waiting()
        if pending.on_completed is not None:
            pending.on_completed()

    def _complete_now(self, *finished: PendingMarkers) -> None:
        # This is done at once, because the producers' next transactions wait for it.
        self._timers.run(_completion_key(finished[0]), partial(self._complete, finished))

    def _schedule_completion(self, pending: PendingMarkers, delay_ms: int) -> None:
        self._timers.schedule(_completion_key(pending), delay_ms, partial(self._complete, (pending,)))

    def _complete(self, finished: Sequence[PendingMarkers], now_ms: int) -> CoordinatorResult[None]:
        """Writes the completion records of transactions that have all their markers."""
        prepared: dict[PendingMarkers, Transaction] = {}
        records = []
        for pending in finished:
            transaction = self.transactions.get(pending.transactional_id)
            if self.completing.get(pending.transactional_id) is pending and transaction is not None:
                if pending.is_pipelined or not pending.is_synced:
                    pending.release_waiting()  # Their records follow this one, and are replicated together with it.
                prepared[pending] = transaction
                records.append(self._record(complete_end(transaction, now_ms)))

        def on_done(error: ErrorCode, now_ms: int) -> None:
            for pending, transaction in prepared.items():
                if self.completing.get(pending.transactional_id) is not pending:
                    continue
                if error and self.transactions.get(pending.transactional_id) is transaction:
                    self._counters.completions_retried += 1
                    self._schedule_completion(pending, RETRY_MS)
                elif pending.is_synced:
                    own = (self.topic_partition,)
                    self._after_sync(pending, own if error else self._unsynced(own), self._on_completed)
                else:
                    self._on_completed(pending)

        return CoordinatorResult(None, records, waits_for_commit_of=(), is_atomic=len(records) < 2, on_done=on_done)

    # ---- timeouts and expiry

    def _schedule_timeouts(self) -> None:
        interval_ms = self._settings.abort_interval_ms
        self._timers.schedule(
            TIMEOUTS_KEY, interval_ms, lambda now_ms: self._abort_timed_out(deque(self._ongoing), now_ms)
        )

    def _abort_timed_out(self, transactional_ids: deque[str], now_ms: int) -> CoordinatorResult[None]:
        """Takes some ids from the queue `transactional_ids`, and aborts their transactions if they have timed out.

        The rest of the queue is handled in later loop iterations.
        """
        aborts: list[Transaction] = []
        for transactional_id in _slice(transactional_ids):
            transaction = self.transactions.get(transactional_id)
            if transaction is None or not transaction.has_timed_out(now_ms) or self._is_busy(transactional_id):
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
        for each in ids:
            self._refusals.add(
                RefusalKey(RefusalKind.TRANSACTION_TIMEOUT, name=each, resource=ResourceType.TRANSACTIONAL_ID)
            )

        def on_done(error: ErrorCode, now_ms: int) -> None:
            for transactional_id in ids:
                self._on_decided(transactional_id, error)

        return CoordinatorResult(
            None, [*map(self._record, aborts)], waits_for_commit_of=(), is_atomic=False, on_done=on_done
        )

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


def _reply_from_memory[T](transactional_id: str, reply: T, errors: Iterable[ErrorCode]) -> CoordinatorResult[T]:
    """Builds the result of an operation that writes no record.

    If one of `errors` is fatal for the producer, this broker confirms that it is still the coordinator before it
    replies. A fatal error stops the application, so the error must not come from outdated state.

    For example, this broker's disk hangs or its network fails. Another broker becomes the coordinator, and this broker
    does not notice. A producer's transaction begins at the new coordinator, but its EndTxn still comes to this broker.
    This broker does not know the transaction. Without the confirmation, it would reply with a fatal error, as Kafka
    does.
    """
    return CoordinatorResult(
        reply, waits_for_commit_of=(transactional_id,), checks_leadership=not _NOT_FATAL.issuperset(errors)
    )


def _completion_key(pending: PendingMarkers) -> TimerKey:
    return "complete", pending.transactional_id


def _slice(transactional_ids: deque[str]) -> Sequence[str]:
    """Removes and returns as many transactional ids from the queue as one iteration of the event loop should handle."""
    count = min(len(transactional_ids), IDS_PER_SLICE)
    return [transactional_ids.popleft() for _ in range(count)]
