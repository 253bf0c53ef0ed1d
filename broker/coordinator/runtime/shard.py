"""The interface between the coordinator runtime and its shards. A shard is the state machine of one partition of an
internal topic.

A shard is event-sourced. An operation reads the shard's state and returns a CoordinatorResult: the records to append, a
reply, and the groups or transactional ids that the reply depends on. The runtime appends the records and then replays
them. *Hard* state changes only in `replay` (or its equivalent in `EncodedRecords`). So a shard that is rebuilt from the
log equals the shard that wrote the log. If the log is compacted, the last record of each key must be enough to rebuild
the shard. *Soft* state (parked requests, sessions, timers, a rebalance in progress) may change in operations, and is
lost when this broker stops leading the partition.

Shards are pure. They get the time as `now_ms`, and use the timers and callbacks that they are given. Kafka's
counterparts: CoordinatorShard, CoordinatorResult, CoordinatorPlayback.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import NamedTuple, Protocol

import msgspec

from protocol.coordinator.serde import CoordinatorRecord
from protocol.errors import ErrorCode
from protocol.schema import Buffer
from storage.producer_entry import VerificationGuard

type OnDone = Callable[[ErrorCode, int], None]
"""A callback for the end of an operation, given (error, now_ms). The error is NONE if the operation's records are
committed.
"""

type TimerKey = tuple[str, ...]


class EncodedRecords(msgspec.Struct):
    """Already encoded records that an operation returns. They all belong to one group or transactional id.

    Returning encoded records saves creating an object for each record.
    """

    entity: str
    count: int
    batch: bytes
    """The complete record batch, which has `count` records."""
    replay: Callable[[int], None]
    """A function that applies the records to the shard, given the first record's offset. It must have the same effect
    as replaying the records one by one.
    """


class CoordinatorResult[T](msgspec.Struct, eq=False):
    """The result of an operation on a shard: a reply, and the records to append.

    A client must not act on uncommitted state. So `waits_for_commit_of` names the groups or transactional ids whose
    state the reply shows. The reply waits until the records of those groups or ids are committed.
    `waits_for_commit_of=None` names every group or id of the shard, and `waits_for_commit_of=()` names none.

    With `is_atomic`, `records` go into one batch. Otherwise they may be split into several batches.
    """

    reply: T
    records: Sequence[CoordinatorRecord] = ()
    waits_for_commit_of: tuple[str, ...] | None = None
    is_atomic: bool = True
    on_done: OnDone | None = None
    encoded: EncodedRecords | None = None
    """Already encoded records to append instead of `records`. Not for use in transactions."""
    checks_leadership: bool = False
    """Whether this broker must confirm that it is still the leader before it sends the reply.

    Set this for a read-only operation whose reply would do harm if it were stale. Writes do not need it, because only
    the leader can commit a record.
    """
    waits_for_loaded_state: bool = False
    """Whether the reply waits until the records that the shard has loaded are committed, even if it names no id."""


def reply_to_read[T](reply: T, not_found: Iterable[str] = ()) -> CoordinatorResult[T]:
    """Returns the result of a read that does not wait for the shard's own pending writes.

    Monitoring needs answers most when a follower is down and nothing can be committed. Lists and descriptions may
    therefore show a change that is not committed yet: no client decides by them which records it reads or writes. That
    includes what a new coordinator has loaded, whose high watermark cannot move below `min.insync.replicas`.

    The reply does wait if an id in `not_found` is only being deleted, because a client might take that as final.
    """
    return CoordinatorResult(reply, waits_for_commit_of=tuple(not_found))


def reply_with_offsets[T](reply: T) -> CoordinatorResult[T]:
    """Returns the result of a read of offsets, which waits only until the records that the shard has loaded are
    committed. A client that resumes from an uncommitted offset could skip records.
    """
    return CoordinatorResult(reply, waits_for_commit_of=(), waits_for_loaded_state=True)


class LogProgress(Protocol):
    """How far an active shard's log is written and committed. During a replay, `next_offset` is behind its batch."""

    next_offset: int
    high_watermark: int


class TransactionContext(NamedTuple):
    """The producer transaction that an operation's records belong to.

    `guard` is a token that shows that the transaction coordinator has verified the transaction (KIP-890). The log
    requires this token for the transaction's first append. `guard` is None for later appends, or if verification is
    disabled.
    """

    producer_id: int
    producer_epoch: int
    guard: VerificationGuard | None = None


class TransactionMarker(msgspec.Struct, frozen=True):
    """The end of a producer's transaction, as its coordinator has decided it."""

    producer_id: int
    producer_epoch: int
    coordinator_epoch: int
    is_commit: bool
    transaction_version: int = 0


type TimedOperation = Callable[[int], CoordinatorResult[None]]
"""A shard operation that runs when a timer fires. Its argument is now_ms."""

NOTHING: CoordinatorResult[None] = CoordinatorResult(None, waits_for_commit_of=())


class ShardTimers(Protocol):
    """The timers of one shard, each identified by a key. All timers are cancelled when the shard is unloaded."""

    def schedule(self, key: TimerKey, delay_ms: int, operation: TimedOperation) -> None:
        """Schedules an operation after a delay, replacing any timer with the same key."""
        ...

    def run(self, key: TimerKey, operation: TimedOperation) -> None:
        """Runs the operation now, as if a timer with this key had fired. This must be called from the event loop, not
        from within another operation.
        """
        ...

    def cancel(self, key: TimerKey) -> None: ...


class CoordinatorShard(Protocol):
    def decode(self, key: Buffer, value: Buffer | None) -> CoordinatorRecord:
        """Decodes a record of the log. Raises DecodeError if the record is damaged.

        Raises UnknownRecordTypeError if the record's type is unknown. The loader skips such records.
        """
        ...

    def entity_of(self, record: CoordinatorRecord) -> str: ...

    def replay(self, offset: int, timestamp_ms: int, producer_id: int, record: CoordinatorRecord) -> None:
        """Applies a record of the log to the shard's state. `timestamp_ms` is the record's timestamp."""
        ...

    def replay_end_transaction(self, producer_id: int, is_commit: bool) -> Collection[str]:
        """Commits or aborts a producer's transaction in the shard.

        Returns the ids of the groups whose state has changed as a result.
        """
        ...

    def finish_loading(self, now_ms: int) -> Iterator[None]:
        """Builds the state that is kept only in memory, after the log was replayed. Each `yield` lets other
        tasks run.
        """
        ...

    def on_activated(self, progress: LogProgress) -> None:
        """Called after `finish_loading`, before the first operation. The runtime keeps `progress` up to date."""
        ...

    def on_unloaded(self) -> None:
        """Answers all waiting requests with NOT_COORDINATOR. The shard is not used after this."""
        ...
