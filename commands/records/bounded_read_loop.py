"""The read loop of `barnabas consume`, which reads each partition from a start offset up to an optional end offset or
end time.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable, Collection, Mapping, Set
from typing import BinaryIO, Final, NamedTuple

from admin.columns import Records
from admin.offsets import END, OffsetSpec, OffsetSpecKind, resolve_offsets
from client.client import Client
from client.errors import ClientError
from commands.connecting.librdkafka import warn_of_error
from commands.records.open_transactions import TransactionWait, explain_command
from commands.records.printer import Print
from commands.records.read_loop import ReadLoop
from commands.records.record_source import EndOfPartition, FailureKind, PartitionSource, ReadFailure
from commands.records.selection import describe_partitions
from commands.records.time_range import TimeRange, TimeStart
from commands.terminal.rows import warn
from common.times import now_ms
from protocol.ids import TopicPartition

DISCOVERY_INTERVAL_S: Final = 10.0
"""How often a consumer without a group checks for new partitions."""
HELD_S: Final = 5.0
"""How long an open transaction must hold records back before a waiting consumer says so. Shorter waits are normal."""
STUCK_INTERVAL_S: Final = 0.1
"""How often a read with an end checks whether it is stuck. The check visits every partition."""


class Bounds(NamedTuple):
    """The limits at which `consume` stops reading each partition: end offsets, or an end time."""

    offsets: Mapping[TopicPartition, int] = {}
    """The offset at which reading stops in each partition. The record at that offset is not printed."""
    are_written: bool = False
    """Whether the logs already reach the `offsets`. A partition without an offset is then read to its current end.

    If False, the consumer waits at the end of the log for new records, until it reaches the stop offset.
    """
    times: TimeRange | None = None
    find_later: Callable[[], Bounds] | None = None
    """A function that looks up the current end offsets of the partitions, and returns them as new bounds.

    If the user asks to read until a time in the future, the offsets at which to stop are not known yet. The read loop
    then calls this function once that time has passed. Without such a future time, the field is None.
    """

    @property
    def are_there(self) -> bool:
        return bool(self.offsets) or self.times is not None


def offset_bounds(client: Client, partitions: Collection[TopicPartition], until: OffsetSpec) -> Bounds:
    if until.kind is OffsetSpecKind.OFFSET:
        return Bounds(dict.fromkeys(partitions, until.value))
    return Bounds(resolve_offsets(client, partitions, until), are_written=True)


def time_bounds(client: Client, partitions: Collection[TopicPartition], times: TimeRange) -> Bounds:
    def find_ends() -> Bounds:
        return offset_bounds(client, partitions, END)._replace(times=times)

    return find_ends() if _is_past(times) else Bounds(times=times, find_later=find_ends)


def _is_past(times: TimeRange) -> bool:
    return now_ms() >= times.timestamps.stop


class BoundedReadLoop(ReadLoop[PartitionSource]):
    def __init__(
        self,
        source: PartitionSource,
        bounds: Bounds,
        wait: TransactionWait,
        print_records: Print,
        maximum: int | None = None,
        *,
        since_ms: int | None = None,
        has_one_topic: bool = True,
    ) -> None:
        """`wait` decides how far to read a partition in which the consumer is stuck before its stop offset."""
        super().__init__(source, maximum)
        self._bounds = bounds
        self._stops = dict(bounds.offsets)
        self._wait = wait
        self._start = None if since_ms is None else TimeStart(since_ms)
        self._has_one_topic = has_one_topic
        self._print_records = print_records
        self._done: set[TopicPartition] = set()
        self._looks_next_s = time.monotonic() + DISCOVERY_INTERVAL_S
        self._checks_held_next_s = self._checks_stuck_next_s = time.monotonic()
        self._held: set[tuple[TopicPartition, int]] = set()
        """The partitions that an open transaction held back at the previous check, each with the position in it."""
        self._reported: set[TopicPartition] = set()
        self.incomplete: set[TopicPartition] = set()
        """The partitions in which some requested records could not be read."""

    def wanted(self, records: Records) -> Records:
        if self._bounds.are_there:
            records = self._before_end(records)
        return records if self._start is None else self._start.select(records)

    def _before_end(self, records: Records) -> Records:
        where = records.partition
        if where in self._done:
            self._source.pause(where)
            return records.part(0, 0)
        end = self._stops.get(where)
        if end is not None and records.next_offset > end:
            records = records.part(0, bisect_left(records.offsets(), end))
            self._leave(where)
        elif records.next_offset == end:
            self._done.add(where)
        if self._bounds.times is not None and records:
            records, has_ended = self._bounds.times.select(records, end)
            if has_ended:
                self._leave(where)
        return records

    def run(self, output: BinaryIO) -> None:
        super().run(output)
        times = self._bounds.times
        if not self.is_cut_short and times is not None and times.incomplete:
            warn(
                f"Reading may have stopped early in {describe_partitions(times.incomplete)}: if timestamps are out of "
                "order, the rest of the log can have more records of this time. A group stops at the first later record"
            )

    def text_of(self, records: Records) -> bytes:
        return self._print_records(records)

    def is_over(self) -> bool:
        now_s = time.monotonic()
        # Behind a backlog, a partition's new records may only be waiting for their turn.
        if self._has_caught_up and now_s > self._checks_held_next_s and not self._bounds.are_written:
            self._warn_of_held_records()
        if not self._bounds.are_there:
            if now_s > self._looks_next_s:
                self._looks_next_s = now_s + DISCOVERY_INTERVAL_S
                self._source.discover_partitions()
            return False
        self._find_future_ends()
        assigned = self._source.assignment()
        # Until an end in the future, a member without partitions may still get some.
        if assigned is None or (not assigned and self._bounds.find_later is not None):
            return False
        if self._bounds.are_written and self._has_caught_up and now_s > self._checks_stuck_next_s:
            self._checks_stuck_next_s = now_s + STUCK_INTERVAL_S
            self._wait_if_stuck(assigned)
        return assigned <= self._done

    def on_end(self, end: EndOfPartition) -> None:
        where = end.partition
        if self._bounds.are_written:
            self._stops.setdefault(where, end.high_watermark)
        if where in self._stops and end.offset >= self._stops[where]:
            self._done.add(where)

    def ends_with(self, failure: ReadFailure) -> bool:
        where, kind = failure.partition, failure.kind
        if kind is FailureKind.DENIED and self._has_one_topic:
            return super().ends_with(failure)
        warn_of_error(_describe(failure))
        if kind is FailureKind.SKIPPED:
            # Before the first record, this is the same as a read that has begun a moment later.
            if self._bounds.are_there and self.count and where not in self._done:
                self.incomplete.add(where)
            return False
        self.incomplete.add(where)
        if kind is FailureKind.DENIED:
            self._done.add(where)
        else:
            self._leave(where)
        return kind in (FailureKind.CORRUPT, FailureKind.STOPPED) and not self._bounds.are_there

    def _find_future_ends(self) -> None:
        times = self._bounds.times
        if self._bounds.find_later is None or times is None or not _is_past(times):
            return
        try:
            self._bounds = self._bounds.find_later()
        except ClientError as error:
            warn_of_error(error)
            self._bounds = Bounds(are_written=True, times=times)
        self._stops = dict(self._bounds.offsets)
        self._check_ends()

    def _wait_if_stuck(self, assigned: Set[TopicPartition]) -> None:
        """Waits for open transactions once the consumer is at the end of all unfinished partitions."""
        unfinished = assigned - self._done
        ends = self._source.ends()
        if unfinished and unfinished <= ends.keys():
            unread = {each: range(ends[each].offset, self._stops[each]) for each in unfinished}
            self._stops |= self._wait.find_ends(unread, lambda: self.stopped_by is not None)
            self._check_ends()

    def _check_ends(self) -> None:
        for end in self._source.ends().values():
            self.on_end(end)

    def _warn_of_held_records(self) -> None:
        """Warns once for each partition in which the consumer has been waiting for the same open transaction."""
        self._checks_held_next_s = time.monotonic() + HELD_S
        before = self._held
        self._held = {
            (end.partition, end.offset) for end in self._source.ends().values() if end.offset < end.high_watermark
        }
        still_held = {partition for partition, _ in self._held & before}
        held = still_held - self._done - self._reported
        if held:
            self._reported.update(held)
            warn(
                f"An open transaction holds back records of {describe_partitions(held)}. `{explain_command(held)}` "
                "shows it, and --read-uncommitted reads past it"
            )

    def _leave(self, where: TopicPartition) -> None:
        """Stops reading a partition."""
        self._done.add(where)
        self._source.pause(where)


def _describe(failure: ReadFailure) -> str:
    match failure.kind:
        case FailureKind.MISSING:
            return f"{failure.partition} no longer exists"
        case FailureKind.CORRUPT | FailureKind.STOPPED:
            return f"{failure.partition}: {failure.text}. Later records there are not read"
        case _:
            return failure.text
