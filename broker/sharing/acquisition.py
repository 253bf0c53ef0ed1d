"""Chooses the records that a fetch acquires. These are pure functions of `Runs`.

A fetch takes three steps: `next_range` names the offsets to look for, the caller finds their batches in the log, and
`acquire` locks the records for the member. The rules:

- Records that are due for redelivery come first. New records follow, up to the group's limit on record locks.
- Whole batches are delivered, unless the member asks for a strict limit. So a fetch can exceed the member's record
  limit and the limit on locks, each by up to one batch.
- An offset without a record (`record_gaps.py`) is archived instead of delivered, and counts toward no limit.
- Records that fail repeatedly are redelivered in ever smaller portions, and one at a time on their last attempt. So if
  one record crashes its consumers, only that record is archived, and not its neighbours too.

A group can postpone records in two ways. A redelivery backoff postpones a record that has failed. A delivery delay
postpones a new batch until its newest timestamp is old enough by the leader's clock.

Kafka counts every offset from the start offset to the last delivered offset toward the limit on record locks. That way
of counting does not work with postponed records. The start offset cannot move past a postponed record, so the count
would soon reach the limit and stop all delivery. A group that postpones records therefore counts only three kinds of
record: acquired records, records that are being archived, and records that could be delivered right now.

With this way of counting, the limit on locks no longer bounds memory. So there is a second limit: a partition tracks at
most RUNS_MAX ranges of records. At that limit, it delivers no new records until the oldest ones are finished.

Counterpart: SharePartition.acquire; KIP-932, KIP-1206.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from operator import attrgetter
from typing import Final, NamedTuple

from broker.sharing.runs import ACQUIRED, ARCHIVING, AVAILABLE, Run, Runs
from broker.sharing.settings import ShareSettings

RUNS_MAX: Final = 10_000
"""The maximum number of runs (offset ranges with one delivery state) that a share partition tracks.

The limit applies to groups with a redelivery backoff or a delivery delay. In other groups, the limit on record locks
already bounds the memory and the stored state.
"""
_BATCH: Final = attrgetter("batch")
_THROTTLED_COUNT_MIN: Final = 2


class AcquireParams(NamedTuple):
    """The share group member that has sent a ShareFetch, and that request's options for acquiring records."""

    member_id: str
    batch_size: int
    """The approximate size of a delivery batch, in records.

    On their first delivery, records are divided into such batches. The records of one batch are tracked together, and
    are redelivered together.
    """
    is_strict: bool
    """Whether the member gets at most `max_records` records (acquire mode record_limit), instead of whole batches."""
    max_records: int = 0


class AcquireRange(NamedTuple):
    first_offset: int
    last_offset: int
    records_count: int


class LogBatch(NamedTuple):
    """A record batch of the log, and its place in the segment."""

    base_offset: int
    last_offset: int
    position: int
    size: int
    producer_id: int
    """The producer id if the batch holds transactional records; otherwise -1."""
    max_timestamp: int = -1
    has_records: bool = True
    """Whether the batch has records to deliver. False for a transaction marker, or a batch that compaction has
    emptied.
    """
    may_have_gaps: bool = False
    """Whether the batch header suggests that some of the batch's offsets have no record to deliver."""


def capacity_of(runs: Runs, settings: ShareSettings) -> int:
    """Returns how many more records may be acquired before the limit on record locks is reached. The result is negative
    if the limit was exceeded in order to deliver a whole batch.
    """
    if not settings.postpones_records:
        return settings.max_record_locks - (runs.end_offset - runs.start_offset - runs.empty_count)
    counts = runs.counts
    active = counts[AVAILABLE] - runs.postponed_count + counts[ACQUIRED] + counts[ARCHIVING]
    return settings.max_record_locks - active if len(runs.items) < RUNS_MAX else 0


def next_offset(runs: Runs, settings: ShareSettings) -> int | None:
    """Returns the first offset that a member can acquire, or None if there is none.

    Records that are due for redelivery come first. A new record can be acquired only while the limit on record locks
    has not been reached.
    """
    for run in runs.available:
        if run.is_free:
            return run.first_offset
    return runs.end_offset if capacity_of(runs, settings) > 0 else None


def next_range(runs: Runs, max_records: int, settings: ShareSettings) -> AcquireRange:
    """Returns the offset range that a fetch would acquire if the log had enough records. Call it only if `next_offset`
    has returned an offset.
    """
    capacity = capacity_of(runs, settings)
    count = left = min(max_records, capacity) if capacity > 0 else max_records
    first_offset = last_offset = runs.end_offset
    # A response has all batches between its first and its last record, so it must not span a long finished stretch.
    gap_max = settings.max_record_locks
    for run in runs.free():
        if run.first_offset - last_offset > gap_max:
            return AcquireRange(first_offset, last_offset, count)
        first_offset, last_offset = min(first_offset, run.first_offset), run.last_offset
        if run.size >= left:
            return AcquireRange(
                first_offset, run.batch[-1] if run.delivery_count else run.first_offset + left - 1, count
            )
        left -= run.size
    takes_new = capacity > 0 and runs.end_offset - last_offset <= gap_max
    return AcquireRange(first_offset, runs.end_offset + left - 1 if takes_new else last_offset, count)


def skip(runs: Runs, first_offset: int, last_offset: int) -> None:
    """Archives offsets that have nothing to deliver, because of compaction, a transaction marker or an aborted
    transaction.

    This change is not written to the share coordinator, because the next leader finds the same gaps in its own log.
    """
    runs.extend(last_offset + 1, AVAILABLE)
    for run in runs.free_between(first_offset, last_offset):
        runs.archive_empty(runs.part(run, first_offset, last_offset))
    runs.drop_finished()


def acquire(
    runs: Runs,
    params: AcquireParams,
    requested: AcquireRange,
    batches: Sequence[LogBatch],
    gaps: Sequence[range],
    settings: ShareSettings,
    now_s: float,
    now_ms: int,
) -> list[Run]:
    """Chooses records from `batches`, and locks them for the member in `params`. Returns the locked offset ranges.

    No record before `requested.first_offset` is chosen. `gaps` are the offsets in `batches` that have no record to
    deliver.
    """
    if requested.last_offset >= runs.end_offset:
        _admit(runs, batches, params)
    for gap in gaps:
        if gap.stop > requested.first_offset and gap.start < runs.end_offset:
            skip(runs, gap.start, min(gap.stop, runs.end_offset) - 1)
    if settings.delay_ms:
        _postpone_young(runs, batches, settings.delay_ms, now_s, now_ms)
    taken = _choose(runs, params, requested, batches[-1].last_offset, settings.delivery_count_limit)
    lock_end_s = now_s + settings.lock_duration_ms / 1000
    for run in taken:
        runs.set_state(run, ACQUIRED)
        run.delivery_count += 1
        run.member_id, run.acquired_ms, run.lock_end_s = params.member_id, now_ms, lock_end_s
        run.max_records = params.max_records
    return taken


def _postpone_young(runs: Runs, batches: Sequence[LogBatch], delay_ms: int, now_s: float, now_ms: int) -> None:
    """Postpones the delivery of each record batch whose newest record is younger than `delay_ms`.

    When the wait is over, the next fetch checks the batch's age again. So the batch is not delivered early, even if the
    wall clock was set back meanwhile.
    """
    for batch in batches:
        wait_ms = batch.max_timestamp + delay_ms - now_ms
        if wait_ms > 0:
            for run in runs.free_between(batch.base_offset, batch.last_offset):
                runs.postpone(runs.part(run, batch.base_offset, batch.last_offset), now_s + wait_ms / 1000)


def _admit(runs: Runs, batches: Sequence[LogBatch], params: AcquireParams) -> None:
    """Starts tracking the records in `batches` that were never delivered before. They begin in the state AVAILABLE."""
    if not params.is_strict and batches[-1].base_offset - runs.end_offset >= params.batch_size:
        for batch in batches:
            if batch.base_offset - runs.end_offset >= params.batch_size:
                runs.extend(batch.base_offset, AVAILABLE)
    runs.extend(batches[-1].last_offset + 1, AVAILABLE)


def _choose(
    runs: Runs, params: AcquireParams, requested: AcquireRange, last_offset: int, delivery_count_limit: int
) -> list[Run]:
    throttled_count = max(_THROTTLED_COUNT_MIN, (delivery_count_limit + 1) // 2)
    free = runs.free_between(requested.first_offset, last_offset)
    chosen: list[Run] = []
    left = requested.records_count
    for _, same_batch in groupby(free, _BATCH):
        some = list(same_batch)
        if left <= 0:
            break
        if any(run.delivery_count >= throttled_count for run in some):
            if chosen:
                break
            most = _throttled_size(some, throttled_count, delivery_count_limit)
            return _take_first(runs, some, min(most, left) if params.is_strict else most, last_offset)
        some = _take_first(runs, some, left if params.is_strict else len(some[0].batch), last_offset)
        left -= sum([run.size for run in some])
        chosen += some
    return chosen


def _throttled_size(free: Sequence[Run], throttled_count: int, delivery_count_limit: int) -> int:
    """Returns how many records to redeliver together from a batch whose delivery has failed repeatedly. The result is
    halved with each further delivery attempt.
    """
    attempts = next(run.delivery_count for run in free if run.delivery_count >= throttled_count)
    most = max(1, len(free[0].batch) >> (attempts - throttled_count + 1))
    before = 0
    for run in free:
        if delivery_count_limit > _THROTTLED_COUNT_MIN and run.delivery_count >= delivery_count_limit - 1:
            return min(most, max(before, 1))
        before += run.size
    return most


def _take_first(runs: Runs, free: Sequence[Run], count: int, last_offset: int) -> list[Run]:
    """Takes up to `count` records from the start of `free`, and returns their runs (offset ranges).

    No record after `last_offset` is taken. If only a part of a run is taken, that run is split.
    """
    found = []
    for run in free:
        if count <= 0:
            break
        found.append(runs.part(run, run.first_offset, min(run.first_offset + count - 1, last_offset)))
        count -= run.size
    return found
