"""Decides the outcome of a shard's transactions after a log may have lost its last records.

If a data partition has lost records, an open transaction may be missing some of its records, and must not commit. So
every undecided transaction that includes the partition is aborted, in a new producer epoch.

If the shard's own log has lost records, the coordinator may have forgotten epochs, partitions and decisions. It then
recovers as follows:

- It *retires* every producer id from before the loss. That is, it gives the id the highest possible epoch, which fences
  the producer. The next producer with that transactional id gets a new producer id, and so cannot commit old records by
  accident.
- It sends no markers for a retired id. A marker ends whichever transaction the producer has open in a partition. That
  transaction may be newer than the one that the shard remembers.
- Instead of receiving markers, each partition's leader asks the coordinator how to end the partition's open
  transactions (open_transactions.py). A transaction may have committed and still look open, because the partition lacks
  its marker. To recognize that case, the shard stores a `Commit` that identifies the records of each producer's last
  committed transaction. The leader is told to commit if the open transaction matches that `Commit`. Any other
  transaction of a retired or unknown producer id is aborted. (For an exception, see `_is_commit_without_evidence`.)
  A transaction that no loss has affected stays open.

The recovery needs only the log and the metadata. So if it is interrupted, the next coordinator continues it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence, Set
from functools import partial

import msgspec

from broker.coordinator.transactions.partitions import Partitions, check_until
from broker.coordinator.transactions.transaction import EPOCH_MAX, Transaction, TransactionState
from protocol.extensions.transaction_calls import CheckResult, Commit, OpenTransaction, Outcome
from protocol.ids import TopicPartition
from protocol.records.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID


class LossRecovery:
    """Tracks which producers must be fenced and which transactions must be aborted after a log has lost records.

    It also tells partition leaders whether their open transactions were committed or aborted.
    """

    def __init__(self, log: TopicPartition, transactions: Mapping[str, Transaction], partitions: Partitions) -> None:
        self._transactions = transactions
        self._partitions = partitions
        self.surviving_end = partitions.surviving_end(log) if partitions.can_recover else 0
        self.to_retire: dict[str, None] = {}
        self.to_abort: dict[str, None] = {}
        self._marked: set[str] = set()
        """The transactional ids in `to_retire` whose commit marker has reached all partitions of the transaction.

        An id in PREPARE_COMMIT must be in this set before its producer can be fenced.
        """
        self._is_loaded = False

    def is_pending(self, transactional_id: str) -> bool:
        return transactional_id in self.to_retire or transactional_id in self.to_abort

    def on_replay(self, transactional_id: str, offset: int) -> None:
        """Updates `to_retire` and `to_abort`, the transactional ids to fence or abort.

        The shard calls this after it has replayed the record at `offset`, which belongs to `transactional_id`.
        """
        transaction = self._transactions.get(transactional_id)
        if transaction is None or transaction.state is not TransactionState.ONGOING:
            self.to_abort.pop(transactional_id, None)
        if transaction is None or is_retired(transaction) or (offset >= self.surviving_end and not self._is_loaded):
            self.to_retire.pop(transactional_id, None)
            self._marked.discard(transactional_id)
        elif offset < self.surviving_end:
            self.to_retire[transactional_id] = None

    def on_loaded(self, transaction: Transaction) -> bool:
        """Plans the recovery of a newly loaded transaction. A recovery is needed only if this shard's log or one of the
        transaction's partitions has lost records.

        Returns True if the shard may end the transaction as usual, by sending markers. Returns False if the partitions'
        leaders will end it instead.
        """
        self._is_loaded = True
        if transaction.transactional_id not in self.to_retire:
            losses = (loss for each in transaction.partitions for loss in self._partitions.losses.of(*each))
            if transaction.state is TransactionState.ONGOING and any(
                transaction.last_update_ms <= each.time_ms for each in losses
            ):
                self.to_abort[transaction.transactional_id] = None
            return True
        if transaction.state is TransactionState.PREPARE_COMMIT and transaction.last_commit is not None:
            self._wait_for_markers(transaction, transaction.last_commit)
        return _is_commit_without_evidence(transaction)

    def _wait_for_markers(self, transaction: Transaction, commit: Commit) -> None:
        """Starts polling the partitions of a committed transaction, until none of them has the transaction open.

        While the transaction is open in a partition, the leader needs the stored `Commit` to learn the outcome. The
        shard keeps only one `Commit` per transactional id, and would overwrite it if a new producer committed. So no
        new producer may use the transactional id until the polling has ended.
        """

        def accept(found: CheckResult) -> bool:
            if found is None or any(map(commit.covers, found)):
                return transaction.transactional_id not in self.to_retire
            self._marked.add(transaction.transactional_id)
            return True

        check_until(partial(self._partitions.check, commit.producer_id, transaction.partitions, syncs=True), accept)

    def on_losses(self, ongoing: Iterable[str], partitions: Set[TopicPartition]) -> None:
        """Schedules the abort of the transactions that may have lost records.

        `partitions` are the partitions whose logs have lost records. `ongoing` has the transactional ids to check.
        """
        for each in ongoing:
            if each not in self.to_retire and not partitions.isdisjoint(self._transactions[each].partitions):
                self.to_abort[each] = None

    def can_retire(self, transactional_id: str) -> bool:
        is_committing = self._transactions[transactional_id].state is TransactionState.PREPARE_COMMIT
        return not is_committing or transactional_id in self._marked

    def find_outcomes(self, asked: Sequence[tuple[OpenTransaction, int | None]]) -> list[Outcome]:
        """Returns how a partition leader should end each of its open transactions.

        `asked` pairs each transaction with the leader epoch in which its partition lost records. The epoch is None if
        the partition lost no records.
        """
        transactions = self._transactions.values()
        owners = {each.last_commit.producer_id: each for each in transactions if each.last_commit is not None}
        owners |= {each.producer_id: each for each in transactions}
        return [self._outcome(owners.get(found.producer_id), found, loss_epoch) for found, loss_epoch in asked]

    def _outcome(self, owner: Transaction | None, found: OpenTransaction, loss_epoch: int | None) -> Outcome:
        """Returns how a partition's leader should end one open transaction.

        `owner` is the shard's state for the transaction's producer id, or None if the shard does not know that id.
        """
        if owner is None:
            return Outcome.ABORT_AND_FENCE
        is_current = owner.producer_id == found.producer_id and not is_retired(owner)
        if loss_epoch is None and is_current and owner.transactional_id not in self.to_retire:
            return Outcome.CONTINUE
        partition = self._partitions.partition_of(found)
        if owner.last_commit is not None and owner.last_commit.covers(found):
            return Outcome.COMMIT
        if _is_commit_without_evidence(owner) and partition in owner.partitions:
            return Outcome.COMMIT
        # A decided commit is retired only once its partitions have recovered, so they must not wait for that.
        if not is_current or (owner.state.is_prepared and owner.transactional_id in self.to_retire):
            return Outcome.ABORT_AND_FENCE
        if partition is None or loss_epoch is None or self.is_pending(owner.transactional_id):
            return Outcome.RETRY
        # Until this node knows of the loss, it could still commit the transaction's other records.
        is_known = any(each.leader_epoch >= loss_epoch for each in self._partitions.losses.of(*partition))
        return Outcome.ABORT if is_known else Outcome.RETRY


def _is_commit_without_evidence(transaction: Transaction) -> bool:
    """Whether the transaction is in PREPARE_COMMIT but has no stored `Commit` that identifies its records.

    No `Commit` is stored by Apache Kafka, by older releases, or with transaction.version 0. The recovery must not abort
    a transaction in this state, because some of its partitions may have a commit marker already. So the shard completes
    the transaction by sending ordinary commit markers.
    """
    return transaction.state is TransactionState.PREPARE_COMMIT and transaction.last_commit is None


def is_retired(transaction: Transaction) -> bool:
    return transaction.epoch == EPOCH_MAX and transaction.state.is_idle


def retire(transaction: Transaction) -> Transaction:
    """Returns a copy of the transaction in a finished state, with the highest possible producer epoch. That epoch
    fences the producer id for good.
    """
    state = transaction.state
    if not state.is_idle:
        state = TransactionState.COMPLETE_COMMIT if transaction.is_commit else TransactionState.COMPLETE_ABORT
    return msgspec.structs.replace(
        transaction,
        state=state,
        epoch=EPOCH_MAX,
        last_epoch=NO_PRODUCER_EPOCH,
        next_producer_id=NO_PRODUCER_ID,
        partitions=frozenset(),
        client_version=0,
    )
