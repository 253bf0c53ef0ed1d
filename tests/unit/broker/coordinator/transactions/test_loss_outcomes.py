"""How a coordinator ends a transaction that a loss has left open in a partition."""

from types import SimpleNamespace

import pytest

from broker.coordinator.transactions.loss_recovery import LossRecovery
from broker.coordinator.transactions.transaction import EPOCH_MAX, Transaction, TransactionState
from protocol.extensions.log_recovery import Loss
from protocol.extensions.transaction_calls import Commit, OpenTransaction, Outcome
from protocol.ids import TopicPartition, Uuid

PARTITION = TopicPartition("orders", 0)
FOUND = OpenTransaction(Uuid(bytes(16)), 0, 0, 0, producer_id=7, producer_epoch=3)
COMMITTING = {"state": TransactionState.PREPARE_COMMIT}
ABORTING = {"state": TransactionState.PREPARE_ABORT}


def find_outcome(*, loss_epoch=5, partition=PARTITION, is_to_retire=False, **changes):
    """By default the transaction is ongoing, and the coordinator knows of the partition's loss in epoch 5."""
    fields = {"producer_id": 7, "epoch": 3, "state": TransactionState.ONGOING, "partitions": frozenset([PARTITION])}
    owner = Transaction(transactional_id="id", timeout_ms=1, last_update_ms=0, **fields | changes)
    losses = SimpleNamespace(of=lambda *_: [Loss(5, 0, 0)])
    partitions = SimpleNamespace(can_recover=False, partition_of=lambda _: partition, losses=losses)
    recovery = LossRecovery(TopicPartition("__transaction_state", 0), {"id": owner}, partitions)
    if is_to_retire:
        recovery.to_retire["id"] = None
    return recovery.find_outcomes([(FOUND, loss_epoch)])[0]


CASES = {
    "no commit": ({}, Outcome.ABORT),
    "no loss": ({"loss_epoch": None}, Outcome.CONTINUE),
    "unknown loss": ({"loss_epoch": 6}, Outcome.RETRY),
    "unknown partition": ({"partition": None}, Outcome.RETRY),
    "unknown producer": ({"producer_id": 8}, Outcome.ABORT_AND_FENCE),
    "former producer id": ({"producer_id": 8, "last_commit": Commit(7, 2)}, Outcome.ABORT_AND_FENCE),
    "retired": ({"epoch": EPOCH_MAX, "state": TransactionState.EMPTY, "loss_epoch": None}, Outcome.ABORT_AND_FENCE),
    "covered by the commit": ({"last_commit": Commit(7, 3)}, Outcome.COMMIT),
    "after the last commit": ({"last_commit": Commit(7, 2)}, Outcome.ABORT),
    "commit by Apache Kafka": (COMMITTING, Outcome.COMMIT),
    "commit of other partitions": (COMMITTING | {"partitions": frozenset()}, Outcome.ABORT),
    "to be retired": ({"is_to_retire": True}, Outcome.RETRY),
    "to be retired, no loss": ({"is_to_retire": True, "loss_epoch": None}, Outcome.RETRY),
    "to be retired, decided": (ABORTING | {"is_to_retire": True}, Outcome.ABORT_AND_FENCE),
}


@pytest.mark.parametrize("name", CASES)
def test_the_outcome(name):
    changes, expected = CASES[name]
    assert find_outcome(**changes) is expected
