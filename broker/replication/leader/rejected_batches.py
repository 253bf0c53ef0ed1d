"""Keeps an idempotent producer's batches in order after one is rejected with a transient error.

A producer has several batches in flight. Suppose that batch 1 is rejected, say for too few in-sync replicas, and batch
2 arrives when the problem is over. Kafka leaves batch 2 to the log's sequence check. With librdkafka, that goes wrong
in two ways:

- If the log knows the producer, batch 2 fails as out of order. The producer then bumps its epoch for all partitions,
  and resends all unacknowledged batches. After a leader change, some of these are already written. With the new epoch,
  the log cannot recognize them as duplicates, and writes them again.
- If the log does not know the producer, it accepts any sequence, because retention may have removed the producer's
  earlier batches. So batch 2 is written, and the producer concludes that batch 1 was written too. Batch 1 is lost, but
  reported as written. This happens on a new topic, if batch 1 arrives before the broker knows that it is the leader.

This module rejects batch 2 and all later batches with the same error as batch 1, until batch 1 is resent.

The producer may never resend batch 1. For example, the Java producer drops a batch after delivery.timeout.ms, and sends
the later batches with unchanged sequences. Or batch 1 may have been written successfully, before the topic was deleted
and recreated. A client always begins its retries with the oldest batch that it still has. So if the retries repeatedly
begin with batch 2, this module stops waiting for batch 1.

A similar problem arises if a producer's very first batch is rejected as too large. The Java producer splits that batch
and resends the parts, and batch 2 must not overtake them. But batch 2 must not fail as too large either, because other
clients drop every batch that gets this error. So this module returns a retriable error for each later batch that may
already be in flight. One such error per batch is enough, because the Java producer retries the later batches only after
the parts are written.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, Protocol

from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.ids import TopicPartition, Uuid
from protocol.records.batch import RecordBatch, read_batch
from protocol.records.record import SEQUENCE_MAX, decrement_sequence, increment_sequence
from storage.log import Log
from storage.producer_entry import BATCHES_RETAINED

PASSING: Final = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
        ErrorCode.UNKNOWN_TOPIC_ID,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.KAFKA_STORAGE_ERROR,
    }
)
REMEMBERED_S: Final = 60.0
"""How long a rejected batch is remembered.

The rejection must be remembered while the producer's later batches may still be in flight. This period is long enough,
because a client abandons an unresponsive connection and its requests in less time.

Once the rejection is forgotten, the producer's batches get only the log's normal sequence check. That holds even if the
rejected batch was never resent.
"""
BEGINNINGS: Final = 3
"""If this many consecutive rounds of a producer's retries begin with the same batch, the broker assumes that the
producer has dropped all earlier batches.

A producer always begins a round of retries with the oldest batch that it still has. But one such round proves nothing,
because a late request from a broken connection looks the same.
"""
AWAITS_SPLIT: Final = ErrorCode.NOT_ENOUGH_REPLICAS
"""The error code that makes a producer retry its later batches while it splits its first batch.

If a producer's first batch is rejected as too large, the producer may split the batch and resend the parts. The later
batches must not overtake these parts. Every client treats this error code as retriable, and knows from it that nothing
was written.
"""
REFUSALS_MAX: Final = 10_000

_Key = tuple[str | Uuid, int, int, int]
"""Identifies a producer in a partition: topic (name or id, as in the request), partition, producer id and epoch."""


class _Rejection:
    """The range of sequence numbers, from `first` to `last`, of a producer's rejected batches in one partition."""

    __slots__ = ("_beginning", "_beginnings", "_latest", "code", "first", "last", "until_s")

    def __init__(self, first: int, code: ErrorCode, until_s: float) -> None:
        self.first = self.last = first
        self.code = code
        self.until_s = until_s
        self._latest = self._beginning = first
        self._beginnings = 1

    def covers(self, sequence: int) -> bool:
        return _distance(self.first, sequence) <= _distance(self.first, self.last)

    def holds_back(self, sequence: int) -> bool:
        return _is_behind(sequence, self.first)

    def add(self, sequence: int) -> None:
        if _is_behind(sequence, self.last):
            self.last = sequence
        elif not self.covers(sequence):
            self.first = sequence
        self.came(sequence)

    def came(self, sequence: int) -> None:
        """Notes one more rejected batch of the producer. `sequence` is the batch's first sequence number.

        The broker waits for the producer to resend its oldest rejected batch, but the producer may have dropped that
        batch. This method detects such a drop, and then advances `self.first`.

        For example, batches 1 to 3 were rejected, and the producer keeps resending only 2 and 3. A producer always
        begins a round of retries with its oldest remaining batch. So after `BEGINNINGS` such rounds in a row, the
        broker gives up on batch 1 and waits for batch 2.
        """
        if not _is_behind(sequence, self._latest):
            self._beginnings = self._beginnings + 1 if sequence == self._beginning else 1
            self._beginning = sequence
            if self._beginnings >= BEGINNINGS:
                self.first = sequence
                if _is_behind(sequence, self.last):
                    self.last = sequence
        self._latest = sequence


class _OversizedBatch(_Rejection):
    """A batch that was rejected as too large. Its producer either splits it and resends the parts, or drops it."""

    __slots__ = ("_held",)

    def __init__(self, first: int, until_s: float) -> None:
        super().__init__(first, AWAITS_SPLIT, until_s)
        self._held: set[int] = set()

    def holds_back(self, sequence: int) -> bool:
        may_be_in_flight = sequence not in self._held and len(self._held) < BATCHES_RETAINED - 1
        return may_be_in_flight and super().holds_back(sequence)

    def came(self, sequence: int) -> None:
        self._held.add(sequence)


class LeaderReplica(Protocol):
    topic_partition: TopicPartition
    topic_id: Uuid
    log: Log


class RejectedBatches:
    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self.refusals: dict[_Key, _Rejection] = {}
        """The recent rejections by producer and partition, least recently updated first. While this dict is empty, no
        append can overtake a rejected batch, so `check_no_earlier_rejection` can be skipped.
        """

    def check_no_earlier_rejection(self, replica: LeaderReplica, batch: RecordBatch) -> None:
        """Raises ApiError if this batch would overtake an earlier, rejected batch of its producer.

        The log itself checks the order for producers that it knows, but accepts any sequence number from a new
        producer. So this method checks only new producers.
        """
        self._forget_old()
        if not _is_idempotent(batch) or replica.log.producer_state.knows_next_sequence(batch.producer_id):
            return
        refusal = self._pending_rejection(replica, batch)
        if refusal is not None and refusal.holds_back(batch.base_sequence):
            message = f"producer {batch.producer_id} has to send sequence {refusal.first} first"
            raise ApiError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, message)

    def reason(self, replica: LeaderReplica, records: memoryview | None, code: ErrorCode) -> ErrorCode:
        """Remembers that `records` were rejected with `code`, and returns the error code to send to the producer.

        That is normally `code` itself. But a batch may be out of order only because an earlier batch was rejected. Such
        a batch gets the same error as the earlier batch, instead of OUT_OF_ORDER_SEQUENCE_NUMBER.
        """
        if code not in (ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, ErrorCode.MESSAGE_TOO_LARGE) and code not in PASSING:
            return code
        batch = _first_batch(records)
        if batch is None or not _is_idempotent(batch):
            return code
        if code in PASSING:
            self.remember(replica, batch, code)
            return code
        self._forget_old()
        refusal = self._pending_rejection(replica, batch)
        if code == ErrorCode.MESSAGE_TOO_LARGE:
            self._remember_oversized(replica, batch, refusal)
            return code
        if refusal is None or (isinstance(refusal, _OversizedBatch) and not refusal.holds_back(batch.base_sequence)):
            return code
        refusal.came(batch.base_sequence)
        return refusal.code

    def remember(self, replica: LeaderReplica, batch: RecordBatch, code: ErrorCode) -> None:
        if code in PASSING and _is_idempotent(batch):
            key = _key(replica.topic_partition.topic, replica.topic_partition.partition, batch)
            if self._pending_rejection(replica, batch) is None:
                self.refusals.pop(key, None)
            self._add(key, batch.base_sequence, code)

    def remember_elsewhere(
        self, topic: str | Uuid, partition: int, records: memoryview | None, code: ErrorCode
    ) -> None:
        """Remembers that a batch was rejected with a transient error. Use this if the batch's partition is not hosted
        here yet."""
        if code in PASSING and (batch := _first_batch(records)) is not None and _is_idempotent(batch):
            self._add(_key(topic, partition, batch), batch.base_sequence, code)

    def _remember_oversized(self, replica: LeaderReplica, batch: RecordBatch, pending: _Rejection | None) -> None:
        # If the log knows the next sequence, it keeps the order by itself.
        is_first = pending is None and not replica.log.producer_state.knows_next_sequence(batch.producer_id)
        if is_first and batch.records_count > 1:
            key = _key(replica.topic_partition.topic, replica.topic_partition.partition, batch)
            self._store(key, _OversizedBatch(batch.base_sequence, self._monotonic() + REMEMBERED_S))

    def _add(self, key: _Key, sequence: int, code: ErrorCode) -> None:
        until_s = self._monotonic() + REMEMBERED_S
        refusal = self.refusals.get(key)
        if refusal is None or isinstance(refusal, _OversizedBatch):
            refusal = _Rejection(sequence, code, until_s)
        else:
            refusal.add(sequence)
            refusal.code, refusal.until_s = code, until_s
        self._store(key, refusal)

    def _store(self, key: _Key, refusal: _Rejection) -> None:
        self.refusals.pop(key, None)
        self.refusals[key] = refusal
        if len(self.refusals) > REFUSALS_MAX:
            del self.refusals[next(iter(self.refusals))]

    def _pending_rejection(self, replica: LeaderReplica, batch: RecordBatch) -> _Rejection | None:
        """Returns the remembered rejection of this producer's earlier batches.

        Returns None if there is no such rejection, or if the rejected batches are now in the log.
        """
        topic, partition = replica.topic_partition
        expected = _next_sequence(replica, batch)
        may_skip = not replica.log.producer_state.knows_next_sequence(batch.producer_id)
        for each in (topic, replica.topic_id):
            refusal = self.refusals.get(_key(each, partition, batch))
            if refusal is None:
                continue
            if expected is None or refusal.covers(expected) or (may_skip and _is_behind(refusal.first, expected)):
                return refusal
        return None

    def _forget_old(self) -> None:
        now_s = self._monotonic()
        while self.refusals and next(iter(self.refusals.values())).until_s <= now_s:
            del self.refusals[next(iter(self.refusals))]


def _key(topic: str | Uuid, partition: int, batch: RecordBatch) -> _Key:
    return topic, partition, batch.producer_id, batch.producer_epoch


def _first_batch(records: memoryview | None) -> RecordBatch | None:
    try:
        return None if records is None else read_batch(records, 0, len(records))
    except DecodeError:
        return None


def _is_idempotent(batch: RecordBatch) -> bool:
    return batch.has_producer_id and batch.base_sequence >= 0


def _next_sequence(replica: LeaderReplica, batch: RecordBatch) -> int | None:
    """Returns the next sequence that the log expects from the batch's producer, or None for an unknown producer."""
    known = replica.log.producer_state.producers.get(batch.producer_id)
    if known is None:
        return None
    if known.producer_epoch != batch.producer_epoch:
        return 0
    return increment_sequence(known.last_sequence, 1)


def _distance(first: int, last: int) -> int:
    """Returns the number of steps from sequence `first` to sequence `last`, allowing for wraparound to 0."""
    return decrement_sequence(last, first)


def _is_behind(sequence: int, other: int) -> bool:
    return 0 < _distance(other, sequence) <= SEQUENCE_MAX // 2
