"""Keeps a read with an end from leaving out the committed records that lie behind an open transaction.

A read_committed fetch stops at the first record of the oldest open transaction, which is the last stable offset. Other
producers may have committed records after it. `consume` and `sql` must return those, so they wait for the transaction.
The transaction's own records are not committed, so a result without them is whole.
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable, Collection, Mapping
from typing import Final

from admin.columns import FetchedRecords
from client.advice import command
from client.client import Client
from client.offsets import Offsets, offsets_at
from client.range_reader import RangePart, RangeReader, damage_error
from client.reader import FetchConfig
from commands.records.selection import describe_partitions
from commands.result_rule import ResultRule
from common.quantities import parse_duration
from protocol.constants import LATEST
from protocol.errors import DecodeError
from protocol.ids import TopicPartition
from protocol.records.batch import iter_batches
from protocol.records.fetched import is_abort

WAIT_S: Final = 10.0
MARKER_WAIT_S: Final = 0.5
"""How long to wait for any open transaction. A commit is acknowledged just before its markers reach the partitions."""
POLL_S: Final = 0.05
STALL_S: Final = 30.0
ALL_TIMES: Final = range(-(1 << 63), 1 << 63)

type Ranges = Mapping[TopicPartition, range]


def add_transaction_wait(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--transaction-wait",
        dest="transaction_wait_s",
        type=parse_duration,
        default=WAIT_S,
        metavar="DURATION",
        help=f"how long to wait for an open transaction that holds back committed records ({WAIT_S:g}s)",
    )


def explain_command(partitions: Collection[TopicPartition]) -> str:
    return command("explain", "partition", names=[str(min(partitions))])


class TransactionWait:
    def __init__(
        self, client: Client, rule: ResultRule, wait_s: float, times: range = ALL_TIMES, *, reads_committed: bool = True
    ) -> None:
        """`times` has the timestamps of the records that the read wants."""
        self._client = client
        self._rule = rule
        self._wait_s = wait_s
        self._times = times
        self._isolation = int(reads_committed)

    def find_ends(self, wanted: Ranges, is_stopping: Callable[[], bool] = lambda: False) -> Offsets:
        """Waits for open transactions, and returns the offset up to which each range can be read.

        If committed records of a range lie beyond that offset, the result rule decides whether this is an error.
        """
        began_s = time.monotonic()
        unread = {each: offsets for each, offsets in wanted.items() if offsets}
        blocked = self._await_stable(unread, began_s + min(MARKER_WAIT_S, self._wait_s), is_stopping)
        ends = {each: offsets.stop for each, offsets in wanted.items()}
        ends |= {each: offsets.start for each, offsets in blocked.items()}

        with_committed = {each: blocked[each] for each in self._find_committed(blocked, is_stopping)}
        held = self._await_stable(with_committed, began_s + self._wait_s, is_stopping)
        for each, offsets in with_committed.items():
            ends[each] = held[each].start if each in held else offsets.stop
        if held and not is_stopping():
            self._rule.reject(
                f"An open transaction holds back committed records of {describe_partitions(held)}, so the result "
                f"lacks them. `{explain_command(held)}` shows the transaction",
                remedy=f"To wait longer than {self._wait_s:g} s, add an option such as --transaction-wait 5m",
            )
        return ends

    def _await_stable(self, ranges: Ranges, deadline_s: float, is_stopping: Callable[[], bool]) -> Ranges:
        """Waits until the ranges are below the last stable offsets. Returns the parts that are not."""
        while ranges:
            stable = offsets_at(self._client, ranges, LATEST, isolation=self._isolation)
            ranges = {
                each: range(max(offsets.start, stable[each]), offsets.stop)
                for each, offsets in ranges.items()
                if stable[each] < offsets.stop
            }
            if not ranges or time.monotonic() >= deadline_s or is_stopping():
                break
            time.sleep(POLL_S)
        return ranges

    def _find_committed(self, ranges: Ranges, is_stopping: Callable[[], bool]) -> set[TopicPartition]:
        """Returns the partitions whose range has a wanted record that is committed."""
        if not ranges:
            return set()
        log_ends = offsets_at(self._client, ranges, LATEST)
        if shorter := [each for each, offsets in ranges.items() if log_ends[each] < offsets.stop]:
            self._rule.reject(
                f"The log of {describe_partitions(shorter)} was truncated during the read, so the result lacks records",
                remedy="Run the command again",
            )
        searches = {each: CommitSearch(offsets, self._times) for each, offsets in ranges.items()}
        # The marker that commits a record may lie beyond the range.
        to_read = {each: range(offsets.start, log_ends[each]) for each, offsets in ranges.items()}
        found: set[TopicPartition] = set()
        with RangeReader(self._client, FetchConfig(max_wait_ms=20, prefetches=False), STALL_S) as reader:
            for part in reader.read(to_read):
                if is_stopping():
                    break
                try:
                    if searches[part.partition].finds_commit(part):
                        found.add(part.partition)
                        reader.drop(part.partition)
                except DecodeError as error:
                    raise damage_error(part.fetched, error) from None
        return found


class CommitSearch:
    """Searches the read_uncommitted fetches of one partition for a committed record. Does no I/O."""

    def __init__(self, offsets: range, times: range) -> None:
        self._offsets = offsets
        self._times = times
        self._undecided: set[int] = set()
        """The ids of the producers whose transaction has a wanted record, and no marker so far."""

    def finds_commit(self, part: RangePart) -> bool:
        for batch in iter_batches(part.fetched.data, partial_tail=True):
            if batch.is_control:
                if batch.producer_id in self._undecided and not is_abort(batch):
                    return True
                self._undecided.discard(batch.producer_id)
            elif batch.is_transactional and batch.producer_id in self._undecided:
                continue
            elif self._has_wanted(FetchedRecords.of(part.partition, batch)):
                if not batch.is_transactional:
                    return True
                self._undecided.add(batch.producer_id)
        return False

    def _has_wanted(self, records: FetchedRecords) -> bool:
        pairs = zip(records.offsets(), records.timestamps(), strict=True)
        return any(offset in self._offsets and timestamp in self._times for offset, timestamp in pairs)
