"""Batches of idempotent producers that were refused for a reason that passes, and what that means for the next ones.

A producer has several batches under way. If one is refused, because too few replicas are in sync, say, and the next
comes when that is over, then a sequence is missing. Kafka lets the log judge, and two things go wrong with librdkafka:

- The log knows the producer, and the next batch is out of order. That is reason to take a new epoch, for all
  partitions, and to send again under it what has no answer yet. Where a leader has just handed over, such batches are
  written already, and nobody can tell any more that they are the same: so they stand twice.
- The log does not know the producer yet, as with its first batches to a new topic, whose leader does not know that it
  leads. Then any sequence may be the first, since retention may have removed what was before. The next batch is
  written, and is taken as proof that the one before it is: so that one is lost, and reported as written.

Here the next ones are refused for the same reason, until the first one has come again.

It may never come: Java's producer gives a batch up after delivery.timeout.ms, and sends the next ones under the numbers
that they have; or it was written already, to a topic that was deleted since and made anew. But clients send again from
the first batch on that they still have. So whoever begins with a later one, again and again, has none before it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Final

from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.ids import Uuid
from protocol.records.batch import RecordBatch, read_batch
from protocol.records.record import SEQUENCE_MAX, decrement_sequence, increment_sequence

if TYPE_CHECKING:
    from broker.replication.replica import Replica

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
"""As long as a client waits for an answer before it gives up the connection, and with it what is under way there. One
that sends nothing again, and goes on behind the gap, learns of it after this."""
BEGINNINGS: Final = 3
"""With the same batch, before those in front of it count as given up: what is left of a connection that was lost may
come late, and look like one."""
REFUSALS_MAX: Final = 10_000

_Key = tuple[str | Uuid, int, int, int]
"""Topic, by the name or the id that the request had; partition; producer id and epoch."""


class _Rejection:
    """What was refused of a producer in a partition: the sequences from `first` to `last`."""

    __slots__ = ("_beginning", "_beginnings", "_latest", "code", "first", "last", "until_s")

    def __init__(self, first: int, code: ErrorCode, until_s: float) -> None:
        self.first = self.last = first
        self.code = code
        self.until_s = until_s
        self._latest = self._beginning = first
        self._beginnings = 1

    def covers(self, sequence: int) -> bool:
        return _distance(self.first, sequence) <= _distance(self.first, self.last)

    def add(self, sequence: int) -> None:
        if _is_behind(sequence, self.last):
            self.last = sequence
        elif not self.covers(sequence):
            self.first = sequence
        self.came(sequence)

    def came(self, sequence: int) -> None:
        """Another one that is refused, if only for what is missing before it."""
        if not _is_behind(sequence, self._latest):
            self._beginnings = self._beginnings + 1 if sequence == self._beginning else 1
            self._beginning = sequence
            if self._beginnings >= BEGINNINGS:
                self.first = sequence
                if _is_behind(sequence, self.last):
                    self.last = sequence
        self._latest = sequence


class RejectedBatches:
    def __init__(self, monotonic: Callable[[], float]) -> None:
        self._monotonic = monotonic
        self.refusals: dict[_Key, _Rejection] = {}
        """Those that were renewed last come last. While there are none, no append has to be checked."""

    def check_first(self, replica: Replica, batch: RecordBatch) -> None:
        """Before an append: ApiError if the log would take this for the first batch of a producer, although an earlier
        one was refused."""
        self._forget_old()
        if not _is_idempotent(batch) or batch.producer_id in replica.log.producer_state.producers:
            return
        refusal = self._awaited(replica, batch)
        if refusal is not None and _is_behind(batch.base_sequence, refusal.first):
            message = f"producer {batch.producer_id} has to send sequence {refusal.first} first"
            raise ApiError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, message)

    def reason(self, replica: Replica, records: memoryview | None, code: ErrorCode) -> ErrorCode:
        """What the producer of these records is to be told, which have been refused with `code`."""
        if code != ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER and code not in PASSING:
            return code
        batch = _first_batch(records)
        if batch is None or not _is_idempotent(batch):
            return code
        if code in PASSING:
            self.remember(replica, batch, code)
            return code
        self._forget_old()
        refusal = self._awaited(replica, batch)
        if refusal is None:
            return code
        refusal.came(batch.base_sequence)
        return refusal.code

    def remember(self, replica: Replica, batch: RecordBatch, code: ErrorCode) -> None:
        if code in PASSING and _is_idempotent(batch):
            key = _key(replica.topic_partition.topic, replica.topic_partition.partition, batch)
            if self._awaited(replica, batch) is None:
                self.refusals.pop(key, None)
            self._add(key, batch.base_sequence, code)

    def remember_elsewhere(
        self, topic: str | Uuid, partition: int, records: memoryview | None, code: ErrorCode
    ) -> None:
        """The same where the partition is not hosted: perhaps it will be in a moment."""
        if code in PASSING and (batch := _first_batch(records)) is not None and _is_idempotent(batch):
            self._add(_key(topic, partition, batch), batch.base_sequence, code)

    def _add(self, key: _Key, sequence: int, code: ErrorCode) -> None:
        until_s = self._monotonic() + REMEMBERED_S
        refusal = self.refusals.pop(key, None)
        if refusal is None:
            refusal = _Rejection(sequence, code, until_s)
        else:
            refusal.add(sequence)
            refusal.code, refusal.until_s = code, until_s
        self.refusals[key] = refusal
        if len(self.refusals) > REFUSALS_MAX:
            del self.refusals[next(iter(self.refusals))]

    def _awaited(self, replica: Replica, batch: RecordBatch) -> _Rejection | None:
        """What was refused of the batch's producer, if the log still waits for it."""
        topic, partition = replica.topic_partition
        expected = _next_sequence(replica, batch)
        for each in (topic, replica.topic_id):
            refusal = self.refusals.get(_key(each, partition, batch))
            if refusal is not None and (expected is None or refusal.covers(expected)):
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


def _next_sequence(replica: Replica, batch: RecordBatch) -> int | None:
    """What the log expects of the batch's producer; None if it does not know it."""
    known = replica.log.producer_state.producers.get(batch.producer_id)
    if known is None:
        return None
    if known.producer_epoch != batch.producer_epoch:
        return 0
    return increment_sequence(known.last_sequence, 1)


def _distance(first: int, last: int) -> int:
    """Sequences begin at 0 again after the last one."""
    return decrement_sequence(last, first)


def _is_behind(sequence: int, other: int) -> bool:
    return 0 < _distance(other, sequence) <= SEQUENCE_MAX // 2
