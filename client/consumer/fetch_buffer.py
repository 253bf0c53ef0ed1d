"""Holds a consumer's position in each partition, and the records that are fetched but not yet delivered.

A poll does not move the positions. The caller moves them with `advance`, once it has delivered the records. So a commit
never covers a record that was only fetched, and a caller that abandons a poll loses nothing. Counterparts:
SubscriptionState, FetchBuffer, FetchCollector.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Mapping
from typing import Final

from client.errors import ClientError, RefusedError
from client.reader import Reader
from protocol.constants import NO_EPOCH
from protocol.errors import DecodeError, ErrorCode
from protocol.ids import TopicPartition
from protocol.records.fetched import Fetched, batches_of, next_offset, next_position
from protocol.records.record import Record

RECORDS_MAX: Final = 10_000
"""The most records in one poll, however small they are."""
OVERHEAD_BYTES: Final = 2 << 20
"""How far the batches of one poll may exceed the poll's `max_bytes`.

A poll's `max_bytes` limits only the keys and values that are delivered. Other data, such as headers and aborted
records, could take unlimited memory. So a poll also stops once its fetched batches exceed `max_bytes + OVERHEAD_BYTES`.
"""


class MemoryBudget:
    """Limits the fetched bytes that all consumers together keep between polls. Thread-safe."""

    def __init__(self, size: int) -> None:
        self._left = size
        self._lock = threading.Lock()

    def exchange(self, held: int, wanted: int) -> int:
        """Changes a consumer's memory reservation from `held` bytes to `wanted` bytes.

        Returns the new reservation, which is `wanted` if the budget allows it. Otherwise returns 0, and the consumer no
        longer has any reservation.
        """
        with self._lock:
            granted = wanted if wanted <= self._left + held else 0
            self._left += held - granted
        return granted


class _PartitionState:
    def __init__(self, offset: int, epoch: int) -> None:
        self.offset = offset
        """The next offset to deliver.

        It can be EARLIEST or LATEST until the partition's leader has reported the real offset.
        """
        self.epoch = epoch
        """The leader epoch of the last delivered record."""
        self.fetched: list[Fetched] = []
        self.is_paused = True
        """Whether fetching is paused for this partition. A poll resumes fetching once no records are buffered."""


class PollResult[T]:
    """The records of one poll. The consumer's positions move past them only when `advance` marks them as delivered."""

    def __init__(self, convert: Callable[[TopicPartition, Record], T], max_bytes: int) -> None:
        """Creates an empty result, which applies `convert` to each record that is added.

        `convert` may reject a record by raising ClientError. The partition's position then stays before that record.
        """
        self.items: list[T] = []
        self.size = 0
        """The total size of the records' keys and values, in bytes."""
        self.is_full = False
        self.failure: ClientError | None = None
        """An error that keeps one partition from delivering records. The other partitions continue."""
        self.ends: dict[TopicPartition, tuple[_PartitionState, int, int]] = {}
        """Each partition's position once this result is delivered, as (partition state, offset, leader epoch)."""
        self._convert = convert
        self._max_bytes = max_bytes
        self._fetched_bytes = 0

    def discard(self) -> None:
        self.items, self.size, self.ends, self.failure, self.is_full = [], 0, {}, None, False
        self._fetched_bytes = 0

    def add(self, partition: TopicPartition, state: _PartitionState, fetched: Fetched) -> None:
        """Adds one partition's fetched records until the result is full. Raises ClientError or DecodeError."""
        start = max(state.offset, fetched.start)
        for batch in batches_of(fetched):
            for record in batch.records() if batch.next_offset > start else ():
                if record.offset < start:
                    continue
                size = self.size + len(record.key or b"") + len(record.value or b"")
                if self.items and (size > self._max_bytes or len(self.items) >= RECORDS_MAX):
                    self.is_full = True
                    return
                self.items.append(self._convert(partition, record))
                self.size = size
                self.ends[partition] = (state, record.offset + 1, batch.partition_leader_epoch)
        self.ends[partition] = (state, *next_position(fetched))  # Markers and aborted records count as read.
        self._fetched_bytes += len(fetched.data)
        self.is_full = self._fetched_bytes > self._max_bytes + OVERHEAD_BYTES


class FetchBuffer:
    def __init__(self, reader: Reader, reset: int | None, budget: MemoryBudget) -> None:
        """Creates an empty buffer.

        `reset` is where an out-of-range position moves to: EARLIEST or LATEST. With None, the partition fails instead.
        """
        self._reader = reader
        self._reset = reset
        self._budget = budget
        self._held_bytes = 0
        self.changes = 0
        """A counter that increases each time `seek` or `drop` changes a partition.

        Callers compare it with an earlier value to detect these events.
        """
        self.has_moved = False
        """Whether a log truncation has made the current poll result invalid, so that the poll must start again."""
        self._states: dict[TopicPartition, _PartitionState] = {}
        """The state of each partition, ordered so that the partition that delivered records most recently is last."""

    def positions(self) -> dict[TopicPartition, int]:
        return {partition: state.offset for partition, state in self._states.items()}

    def epochs(self) -> dict[TopicPartition, int]:
        return {partition: state.epoch for partition, state in self._states.items()}

    def seek(self, offsets: Mapping[TopicPartition, int], epochs: Mapping[TopicPartition, int] | None = None) -> None:
        """Sets the positions of partitions, adding any that are new.

        The caller may still hold a poll result from before the seek. Passing that result to `advance` does not undo the
        seek.
        """
        for partition, offset in offsets.items():
            self.changes += 1
            self._reader.drop(partition)
            self._states[partition] = _PartitionState(offset, (epochs or {}).get(partition, NO_EPOCH))

    def drop(self, partition: TopicPartition) -> None:
        self.changes += 1
        self._reader.drop(partition)
        del self._states[partition]
        if not self._states:
            self.settle()

    def begin[T](self, result: PollResult[T]) -> None:
        """Fills a poll result with the buffered records."""
        self.has_moved = False
        for partition, state in self._states.items():
            if state.is_paused and not state.fetched:
                state.is_paused = False
                self._reader.add({partition: state.offset}, {partition: state.epoch})
            for fetched in state.fetched:
                if not self._collect(result, state, fetched):
                    break

    def fetch[T](self, result: PollResult[T], timeout_s: float) -> bool:
        """Adds the next fetch responses to a poll result. Returns whether there were any. Raises ClientError."""
        responses = self._reader.read(timeout_s)
        for fetched in responses:
            state = self._states[fetched.partition]
            if fetched.error_code:
                self._handle_error(result, state, fetched)
                continue
            if fetched.is_truncated:
                self._handle_truncation(result, state, fetched)
                continue
            if state.offset < 0:
                state.offset = fetched.start
            if fetched.data:
                state.fetched.append(fetched)
                self._collect(result, state, fetched)
        return bool(responses)

    def advance[T](self, result: PollResult[T]) -> None:
        """Moves the positions past the records of a poll result."""
        for partition, (state, offset, epoch) in result.ends.items():
            if self._states.get(partition) is state:
                state.offset, state.epoch = offset, epoch
                state.fetched = [each for each in state.fetched if not _ends_by(each, offset)]
                self._states[partition] = self._states.pop(partition)
        self.settle()

    def settle(self) -> None:
        """Reserves memory for the buffered records from the budget that all consumers share.

        If the budget has too little left, the records are dropped, and the next poll fetches them again.
        """
        size = sum(len(each.data) for state in self._states.values() for each in state.fetched)
        self._held_bytes = self._budget.exchange(self._held_bytes, size)
        for partition, state in self._states.items():
            if state.fetched and not self._held_bytes:
                state.fetched = []
                self._pause(partition, state)

    def _collect[T](self, result: PollResult[T], state: _PartitionState, fetched: Fetched) -> bool:
        """Adds one partition's fetched records to a poll result, and returns whether the poll can take more records.

        Returns False if the result is full, or if the records cannot be decoded or converted.
        """
        try:
            if not result.is_full:
                result.add(fetched.partition, state, fetched)
        except (ClientError, DecodeError) as error:
            result.failure = error if isinstance(error, ClientError) else ClientError(f"{fetched.partition}: {error}")
            self._pause(fetched.partition, state)
            return False
        return not result.is_full

    def _handle_error[T](self, result: PollResult[T], state: _PartitionState, fetched: Fetched) -> None:
        partition, code = fetched.partition, fetched.error_code
        if code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            return  # The topic may be created later.
        if code == ErrorCode.OFFSET_OUT_OF_RANGE and self._reset is not None and not state.fetched:
            self.seek({partition: self._reset})
            self._states[partition].is_paused = False
            self._reader.add({partition: self._reset})
            return
        self._pause(partition, state)
        if not state.fetched:
            is_outside = code == ErrorCode.OFFSET_OUT_OF_RANGE
            text = f"Offset {fetched.start} is not in the log of {partition}: seek to another" if is_outside else None
            result.failure = RefusedError(code, text, "read", topic=partition.topic)

    def _handle_truncation[T](self, result: PollResult[T], state: _PartitionState, fetched: Fetched) -> None:
        """Drops a partition's buffered records after a fetch has shown that the partition's log was truncated.

        The truncation may have cut the log below the consumer's position. With an offset reset policy, the position
        then moves back to the point of truncation. Without one, the poll fails.
        """
        partition, is_behind = fetched.partition, fetched.start < state.offset
        state.fetched = []
        self._pause(partition, state)
        if is_behind and self._reset is not None:
            self.seek({partition: fetched.start})
        if is_behind and self._reset is None and partition not in result.ends:
            result.failure = ClientError(
                f"The log of {partition} was truncated to offset {fetched.start}, below the position {state.offset}: "
                "seek to another"
            )
        else:
            self.has_moved = True

    def _pause(self, partition: TopicPartition, state: _PartitionState) -> None:
        state.is_paused = True
        self._reader.drop(partition)


def _ends_by(fetched: Fetched, offset: int) -> bool:
    try:
        return next_offset(fetched) <= offset
    except DecodeError:
        return False
