"""Planted bugs of compaction: each removes records that a reader of a table still needs."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any, Final
from unittest.mock import patch

import msgspec

import broker.replication.compaction.log_cleaner
import storage.compaction.compact
from broker.replication.compaction.cleanable_range import LogSummary
from storage.compaction.output import CleanedSegment
from storage.compaction.record_filter import RecordFilter
from storage.compaction.transactions import TransactionTracker
from storage.log import Log
from tests.faults.simulation.planting import POWER, Bug

AT_LEADERS: Final = ("kill_leader", "isolate_leader", "kill", "depose")
CHANGES: Final = {"tables": 2, "producers": 0, "calm_s": 3.0, "keeps_deletions": True}


def _undecided_compacted() -> AbstractContextManager[Any]:
    log_cleaner = broker.replication.compaction.log_cleaner

    def facts(*arguments: Any, **values: Any) -> LogSummary:
        return LogSummary(*arguments, **{**values, "last_stable_offset": values["log_end_offset"]})

    def limit(log: Log) -> int:
        return min(log.recovery_point, log.active.base_offset)

    @contextmanager
    def planted() -> Iterator[None]:
        with patch.object(log_cleaner, "LogSummary", facts), patch.object(log_cleaner, "_limit", limit):
            yield

    return planted()


def _aborted_records_win() -> AbstractContextManager[Any]:
    """The keys of aborted records are put into the map, so that they replace earlier committed records."""
    one_pass = storage.compaction.compact._Pass
    right = one_pass._map_batch

    def wrong(self: Any, batch: Any, transactions: TransactionTracker) -> Any:
        with patch.object(TransactionTracker, "is_aborted", lambda *_: False):
            return right(self, batch, transactions)

    return patch.object(one_pass, "_map_batch", wrong)


def _aborts_forgotten() -> AbstractContextManager[Any]:
    """Aborted records stay, but the index that tells readers to skip them does not name them any more."""
    is_aborted, finish = TransactionTracker.is_aborted, CleanedSegment.finish

    def is_never_aborted(self: TransactionTracker, batch: Any) -> bool:
        is_aborted(self, batch)
        return False

    @contextmanager
    def planted() -> Iterator[None]:
        with (
            patch.object(TransactionTracker, "is_aborted", is_never_aborted),
            patch.object(CleanedSegment, "finish", lambda self, aborted, modified_ms: finish(self, [], modified_ms)),
        ):
            yield

    return planted()


def _replacements_not_synced() -> AbstractContextManager[Any]:
    right = CleanedSegment.finish

    def wrong(self: Any, *arguments: Any) -> None:
        with patch.object(type(self._file), "sync", lambda file: None):
            right(self, *arguments)

    return patch.object(CleanedSegment, "finish", wrong)


def _deletions_go_at_once() -> AbstractContextManager[Any]:
    right = RecordFilter.__init__

    def wrong(self: Any, job: Any, *arguments: Any) -> None:
        right(self, msgspec.structs.replace(job, delete_retention_ms=0), *arguments)

    return patch.object(RecordFilter, "__init__", wrong)


COMPACTION_BUGS: Final = (
    Bug(
        "undecided-compacted", "records of open transactions push out what was committed", _undecided_compacted,
        AT_LEADERS, changes=CHANGES,
    ),
    Bug(
        "aborted-records-win", "aborted records push out what was committed", _aborted_records_win, AT_LEADERS,
        changes=CHANGES,
    ),
    Bug("aborts-forgotten", "readers are given aborted records", _aborts_forgotten, AT_LEADERS, changes=CHANGES),
    Bug(
        "replacements-not-synced", "a compacted segment takes the place of others before it is synced",
        _replacements_not_synced, POWER, True, changes=CHANGES,
    ),
    Bug(
        "deletions-go-at-once", "deletions are removed before all readers have seen them", _deletions_go_at_once,
        ("slow_links", "isolate", "kill"), changes=CHANGES,
    ),
)  # fmt: skip
