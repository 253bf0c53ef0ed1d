"""The read loop of `barnabas consume`, which reads each partition from a start offset up to an optional end offset or
end time.
"""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from typing import Any, BinaryIO, Final, NamedTuple

from admin.columns import Records
from admin.offsets import END, OffsetSpec, OffsetSpecKind, resolve_offsets
from client.advice import command
from client.client import Client
from client.errors import ClientError
from client.offsets import Offsets
from commands.connecting.librdkafka import as_client_errors, text_of, warn
from commands.records.printer import Print
from commands.records.read_loop import ReadLoop
from commands.records.selection import Selection, describe_partitions
from commands.records.time_range import TimeRange, TimeStart
from protocol.constants import EARLIEST
from protocol.ids import TopicPartition

DISCOVERY_INTERVAL_S: Final = 10.0
"""How often a consumer without a group checks for new partitions."""
HELD_S: Final = 5.0
"""How long an open transaction must hold records back before a waiting consumer says so. Shorter waits are normal."""


class Bounds(NamedTuple):
    """The limits at which `consume` stops reading each partition: end offsets, or an end time."""

    offsets: Mapping[TopicPartition, int] = {}
    """The offset at which reading stops in each partition. The record at that offset is not printed."""
    is_end_enough: bool = False
    """Whether reading also stops at the end of a partition's log, even before the stop offset in `offsets`.

    If False, the consumer waits at the end of the log for new records, until it reaches the stop offset.
    """
    unstable: Collection[TopicPartition] = ()
    """The partitions whose last stable offset is below the end offset, because a transaction is open. A read_committed
    consumer stops at that transaction, before it reaches the end offset."""
    times: TimeRange | None = None
    find_later: Callable[[], Bounds] | None = None
    """A function that looks up the current end offsets of the partitions, and returns them as new bounds.

    If the user asks to read until a time in the future, the offsets at which to stop are not known yet. The read loop
    then calls this function once that time has passed. Without such a future time, the field is None.
    """

    @property
    def are_there(self) -> bool:
        return bool(self.offsets) or self.times is not None


def offset_bounds(
    client: Client, partitions: Collection[TopicPartition], until: OffsetSpec, *, reads_committed: bool
) -> Bounds:
    if until.kind is OffsetSpecKind.OFFSET:
        return Bounds(dict.fromkeys(partitions, until.value))
    ends = resolve_offsets(client, partitions, until)
    stable = resolve_offsets(client, partitions, END, reads_committed=True) if reads_committed else ends
    return Bounds(ends, is_end_enough=True, unstable={each for each in ends if stable[each] < ends[each]})


def time_bounds(
    client: Client, partitions: Collection[TopicPartition], times: TimeRange, *, reads_committed: bool
) -> Bounds:
    def find_ends() -> Bounds:
        return offset_bounds(client, partitions, END, reads_committed=reads_committed)._replace(times=times)

    return find_ends() if _is_past(times) else Bounds(times=times, find_later=find_ends)


def _is_past(times: TimeRange) -> bool:
    return time.time() * 1000 >= times.until_ms


def _advice_for(held: Collection[TopicPartition]) -> str:
    return f"`{command('explain', 'partition', names=[str(min(held))])}` shows it, and --read-uncommitted reads past it"


class BoundedReadLoop(ReadLoop):
    def __init__(
        self,
        settings: dict[str, Any],
        selection: Selection,
        starts: Offsets | None,
        bounds: Bounds,
        print_records: Print,
        maximum: int | None = None,
        client: Client | None = None,
        since_ms: int | None = None,
    ) -> None:
        """Starts consuming the selected topics, either in a consumer group or without one.

        To read in a group, pass None for both `starts` and `client`. To read without a group, pass the start offsets
        and the client to read with.
        """
        assert (starts is None) is (client is None)
        settings = {**settings, "enable.partition.eof": True, "topic.blacklist": selection.passed_over}
        super().__init__(settings, maximum, client=client)
        self._selection = selection
        self._bounds = bounds
        self._start = None if since_ms is None else TimeStart(since_ms)
        self._print_records = print_records
        self._done: set[TopicPartition] = set()
        self._at_end: Offsets = {}
        """The consumer's position in each partition whose last fetch reached the end of the log."""
        self._assigned: set[TopicPartition] | None = None
        """The partitions currently assigned, or None if the assignment must be read from the consumer again."""
        self._looks_next_s = time.monotonic() + DISCOVERY_INTERVAL_S
        self._checks_held_next_s = time.monotonic()
        self._held: Offsets = {}
        """The position in each partition that an open transaction held back at the previous check."""
        self._reported: set[TopicPartition] = set()
        self._has_group = starts is None
        self.is_partial = False
        """Whether some requested records could not be read."""
        with as_client_errors():
            if starts is None:
                self._consumer.subscribe(selection.subscription, on_assign=self._forget, on_revoke=self._forget)
            else:
                self._done = {each for each, start in starts.items() if start >= bounds.offsets.get(each, start + 1)}
                self._assigned = set(starts)
                self._begin({each: start for each, start in starts.items() if each not in self._done})

    def wanted(self, records: Records) -> Records:
        records = self._before_end(records)
        return records if self._start is None else self._start.select(records)

    def _before_end(self, records: Records) -> Records:
        where = records.partition
        if where in self._done and self._bounds.are_there:
            return records.part(0, 0)
        self._at_end.pop(where, None)
        if not self._bounds.are_there:
            return records
        end = self._bounds.offsets.get(where)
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
        if self.stopped_by is None and self.count != self._maximum:
            self._warn_of_early_ends()

    def _warn_of_early_ends(self) -> None:
        bounds = self._bounds
        held = [each for each, at in self._at_end.items() if each in bounds.unstable and at < bounds.offsets[each]]
        if held:
            warn(
                f"An open transaction has ended the output early in {describe_partitions(held)}: all records from its "
                f"start on are missing. {_advice_for(held)}"
            )
        if bounds.times is not None and bounds.times.incomplete:
            remedy = "A group stops at the first later record" if self._has_group else "--full-scan reads to the end"
            warn(
                f"Reading may have stopped early in {describe_partitions(bounds.times.incomplete)}: if timestamps are "
                f"out of order, the rest of the log can have more records of this time. {remedy}"
            )

    def _warn_of_held_records(self) -> None:
        """Warns once for each partition in which the consumer has been waiting for the same open transaction."""
        self._checks_held_next_s = time.monotonic() + HELD_S
        before, self._held = self._held, {}
        for each in self._at_end.keys() - self._done - self._reported:
            _, end = self._consumer.get_watermark_offsets(self._library.TopicPartition(*each), cached=True)
            if self._at_end[each] < end:
                self._held[each] = self._at_end[each]
        if held := [each for each, at in self._held.items() if before.get(each) == at]:
            self._reported.update(held)
            warn(f"An open transaction holds back records of {describe_partitions(held)}. {_advice_for(held)}")

    def text_of(self, records: Records) -> bytes:
        return self._print_records(records)

    def is_over(self) -> bool:
        now_s = time.monotonic()
        # Behind a backlog, a partition's new records may only be waiting for their turn.
        if self._has_caught_up and now_s > self._checks_held_next_s:
            self._warn_of_held_records()
        if not self._bounds.are_there:
            if not self._has_group and now_s > self._looks_next_s:
                self._discover_partitions()
            return False
        done, times = self._done, self._bounds.times
        if self._bounds.find_later is not None and times is not None and _is_past(times):
            try:
                self._bounds = self._bounds.find_later()
            except ClientError as error:
                warn(error)
                self._bounds = Bounds(is_end_enough=True, times=times)
            ends, unstable = self._bounds.offsets, self._bounds.unstable
            done.update(each for each, at in self._at_end.items() if at >= ends.get(each, at) or each in unstable)
        if self._assigned is None and done:
            self._assigned = {TopicPartition(each.topic, each.partition) for each in self._consumer.assignment()}
        return self._assigned is not None and (bool(self._assigned) or not self._has_group) and self._assigned <= done

    def ends_with(self, message: Any) -> bool:
        code = message.error().code()
        where = TopicPartition(message.topic(), message.partition())
        if code == self._library.KafkaError.TOPIC_AUTHORIZATION_FAILED and not self._selection.has_one_topic:
            warn(self.refusal(message.error(), where.topic))
            self.is_partial = True
            self._done.add(where)
            return False
        if code == self._library.KafkaError.UNKNOWN_TOPIC_OR_PART and not self._has_group:
            warn(f"{where} no longer exists")
            self.is_partial = True
            self._leave(where)
            if self._assigned is not None:
                self._assigned.discard(where)  # If it is recreated, it is discovered as a new partition.
            return False
        if code == self._library.KafkaError._BAD_MSG:
            warn(f"{where}: {text_of(message.error())}. Later records there are not read")
            self.is_partial = True
            self._leave(where)
            return not self._bounds.are_there
        if code != self._library.KafkaError._PARTITION_EOF:
            return super().ends_with(message)
        if where not in self._done:
            self._at_end[where] = message.offset()
        if self._bounds.is_end_enough or message.offset() >= self._bounds.offsets.get(where, message.offset() + 1):
            self._done.add(where)
        return False

    def _leave(self, where: TopicPartition) -> None:
        """Stops reading a partition."""
        self._done.add(where)
        with suppress(self._library.KafkaException):
            self._consumer.pause([self._library.TopicPartition(*where)])

    def _begin(self, starts: Mapping[TopicPartition, int]) -> None:
        if starts:
            self._consumer.incremental_assign([self._library.TopicPartition(*each, at) for each, at in starts.items()])

    def _forget(self, consumer: Any, partitions: Any) -> None:
        self._assigned = None
        for each in partitions:
            self._at_end.pop(TopicPartition(each.topic, each.partition), None)

    def _discover_partitions(self) -> None:
        """Starts reading newly created partitions from their beginning."""
        self._looks_next_s = time.monotonic() + DISCOVERY_INTERVAL_S
        with suppress(ClientError):
            everything = self._consumer.partitions()
            names = {*self._selection.topics({each.topic for each in everything})}
            there = [each for each in everything if each.topic in names]
            new = [each for each in self._selection.partitions(there) if each not in (self._assigned or ())]
            self._begin(dict.fromkeys(new, EARLIEST))
            self._assigned = {*(self._assigned or ()), *new}
