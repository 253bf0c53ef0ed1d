"""Planted bugs of transactions: each breaks one of the rules that keep them whole."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Any, Final
from unittest.mock import patch

import broker.coordinator.transactions.decisions
from broker.coordinator.groups.offsets import OffsetStore
from broker.coordinator.runtime.commit_tracker import CommitTracker
from broker.coordinator.transactions.transaction import with_new_epoch
from protocol.errors import ErrorCode
from storage.log import Log
from storage.producer_entry import ProducerAppendInfo
from storage.producer_state import ProducerState
from storage.validation import AppendOrigin
from tests.faults.simulation.planting import Bug

AT_COORDINATORS: Final = ("kill_coordinator", "isolate_coordinator", "isolate", "slow_links")
AT_LEADERS: Final = ("kill_leader", "isolate_leader", "kill", "depose")
CHANGES: Final = {"transactors": 2, "producers": 0, "faults": 12, "calm_s": 3.0}
WITH_COPIES: Final = {**CHANGES, "transactors": 0, "producers": 1, "think_s": 0.3, "copiers": 1}


def _coordinators_do_not_wait() -> AbstractContextManager[Any]:
    return patch.object(CommitTracker, "when_committed", lambda waits, offset, finish: finish(ErrorCode.NONE))


def _zombies_not_fenced() -> AbstractContextManager[Any]:
    def wrong(transaction: Any, producer: Any) -> ErrorCode:
        if transaction is None or transaction.producer_id != producer.producer_id:
            return ErrorCode.INVALID_PRODUCER_ID_MAPPING
        return ErrorCode.CONCURRENT_TRANSACTIONS if transaction.state.is_prepared else ErrorCode.NONE

    return patch.object(broker.coordinator.transactions.decisions, "_problem", wrong)


def _epoch_not_bumped() -> AbstractContextManager[Any]:
    right = with_new_epoch

    def wrong(transaction: Any, epoch: int, *rest: Any) -> Any:
        return right(transaction, transaction.epoch, *rest)

    return patch.object(broker.coordinator.transactions.decisions, "with_new_epoch", wrong)


def _stable_offset_too_far() -> AbstractContextManager[Any]:
    right = Log.last_stable_offset.fget  # type: ignore[attr-defined]

    def wrong(log: Log) -> int:
        return min(int(right(log)) + 1, log.high_watermark)

    return patch.object(Log, "last_stable_offset", property(wrong))


def _open_transactions_forgotten() -> AbstractContextManager[Any]:
    def wrong(state: ProducerState, entry: Any) -> None:
        state.producers[entry.producer_id] = entry

    return patch.object(ProducerState, "load_entry", wrong)


def _followers_forget_aborts() -> AbstractContextManager[Any]:
    right = ProducerAppendInfo.append_marker

    def wrong(info: ProducerAppendInfo, *arguments: Any) -> Any:
        completed = right(info, *arguments)
        if completed is None or info._origin is not AppendOrigin.REPLICATION:
            return completed
        return completed._replace(is_aborted=False)

    return patch.object(ProducerAppendInfo, "append_marker", wrong)


def _pending_offsets_shown() -> AbstractContextManager[Any]:
    right = OffsetStore.replay_pending

    def wrong(store: OffsetStore, producer_id: int, *offset: Any) -> None:
        right(store, producer_id, *offset)
        store.committed.put(*offset)

    return patch.object(OffsetStore, "replay_pending", wrong)


def _aborted_offsets_kept() -> AbstractContextManager[Any]:
    right = OffsetStore.replay_end_transaction

    def wrong(store: OffsetStore, producer_id: int, is_commit: bool) -> Any:
        return right(store, producer_id, True)

    return patch.object(OffsetStore, "replay_end_transaction", wrong)


TRANSACTION_BUGS: Final = (
    Bug(
        "coordinators-do-not-wait", "coordinators answer before what they say is committed", _coordinators_do_not_wait,
        AT_COORDINATORS, changes=CHANGES,
    ),
    Bug(
        "zombies-not-fenced", "the coordinator adds partitions for producers that have been replaced",
        _zombies_not_fenced, AT_LEADERS, changes=CHANGES,
    ),
    Bug(
        "epoch-not-bumped", "who takes over a transactional id has the epoch of who had it before", _epoch_not_bumped,
        AT_LEADERS, changes=CHANGES,
    ),
    Bug(
        "stable-offset-too-far", "the last stable offset is one too far", _stable_offset_too_far, AT_LEADERS,
        changes=CHANGES,
    ),
    Bug(
        "open-transactions-forgotten", "a start does not bring open transactions back", _open_transactions_forgotten,
        ("roll", "kill_leader", "roll"), changes=CHANGES,
    ),
    Bug(
        "followers-forget-aborts", "who leads next does not know what was aborted", _followers_forget_aborts,
        AT_LEADERS, changes=CHANGES,
    ),
    Bug(
        "pending-offsets-shown", "offsets of a transaction count before its end", _pending_offsets_shown, AT_LEADERS,
        changes=WITH_COPIES,
    ),
    Bug(
        "aborted-offsets-kept", "offsets of aborted transactions count as well", _aborted_offsets_kept, AT_LEADERS,
        changes=WITH_COPIES,
    ),
)  # fmt: skip
