"""Reads each partition from a start offset until it reaches its bound."""

from __future__ import annotations

import time
from bisect import bisect_left
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from admin.columns import Records
from admin.offsets import OffsetSpec, OffsetSpecKind, resolve_offsets
from client.client import Client
from client.errors import ClientError
from client.offsets import EARLIEST, Offsets
from commands.connecting.librdkafka import as_client_errors, text_of, warn
from commands.records.printer import Print
from commands.records.read_loop import ReadLoop
from commands.records.selection import Selection
from protocol.ids import TopicPartition

DISCOVERY_INTERVAL_S: Final = 10.0
"""How often a consumer without a group checks for new partitions."""


class Bounds(NamedTuple):
    """Where reading ends."""

    offsets: Mapping[TopicPartition, int] = {}
    """The exclusive end offsets."""
    time_ms: int | None = None
    """Stop before the first record with this timestamp or later, or at the log's end once this time has passed."""
    is_end_enough: bool = False
    """Whether a partition is done at the end of its log, regardless of the offset."""

    @property
    def are_there(self) -> bool:
        return bool(self.offsets) or self.time_ms is not None


def bounds_of(client: Client, partitions: Collection[TopicPartition], until: OffsetSpec | None, now_ms: int) -> Bounds:
    """Returns the bounds of an offset spec."""
    if until is None:
        return Bounds()
    if until.kind is OffsetSpecKind.TIME and until.value > now_ms:
        return Bounds(time_ms=until.value)
    if until.kind is OffsetSpecKind.OFFSET:
        return Bounds(dict.fromkeys(partitions, until.value))
    return Bounds(resolve_offsets(client, partitions, until), is_end_enough=True)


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
    ) -> None:
        """Without `starts`, the group assigns the partitions. With `starts`, `client` reads them directly."""
        assert (starts is None) is (client is None)
        settings = {**settings, "enable.partition.eof": bounds.are_there, "topic.blacklist": selection.passed_over}
        super().__init__(settings, maximum, client=client)
        self._selection = selection
        self._bounds = bounds
        self._print_records = print_records
        self._done: set[TopicPartition] = set()
        self._at_end: set[TopicPartition] = set()
        """The partitions that were at their end in the last fetch."""
        self._assigned: set[TopicPartition] | None = None
        """None if it must be queried."""
        self._looks_next_s = time.monotonic() + DISCOVERY_INTERVAL_S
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
        where = records.partition
        if not self._bounds.are_there:
            return records
        self._at_end.discard(where)
        if where in self._done:
            return records.part(0, 0)
        count = self._count_before_end(records)
        if count < len(records):
            self._leave(where)
        elif records.next_offset == self._bounds.offsets.get(where):
            self._done.add(where)
        return records.part(0, count)

    def text_of(self, records: Records) -> bytes:
        return self._print_records(records)

    def is_over(self) -> bool:
        if not self._bounds.are_there:
            if not self._has_group and time.monotonic() > self._looks_next_s:
                self._discover_partitions()
            return False
        done = self._done
        if self._bounds.time_ms is not None and time.time() * 1000 >= self._bounds.time_ms:
            done = done | self._at_end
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
            warn(f"{where} is not there any more")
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
        self._at_end.add(where)
        if self._bounds.is_end_enough or message.offset() >= self._bounds.offsets.get(where, message.offset() + 1):
            self._done.add(where)
        return False

    def _count_before_end(self, records: Records) -> int:
        limit, time_ms = self._bounds.offsets.get(records.partition), self._bounds.time_ms
        if time_ms is not None:
            return next((index for index, time in enumerate(records.timestamps()) if time >= time_ms), len(records))
        if limit is None or records.next_offset <= limit:
            return len(records)
        return bisect_left(records.offsets(), limit)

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
