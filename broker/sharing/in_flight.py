"""State transitions of records in flight: acknowledgements, lock timeouts and the end of a session.

This is a pure state machine, which gets the current time as an argument. Each transition returns a `StateChange`. The
caller writes that change to the share coordinator, and then calls `commit` or `roll_back`. Until then, no member can
acquire the affected records, and the start offset does not advance past them. As in Kafka, acquisitions are not
written, so all locks are lost when the leader changes.

Counterpart: SharePartition.acknowledge, releaseAcquiredRecords, releaseAcquisitionLockOnTimeout; KIP-932, KIP-1191,
KIP-1222.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import Final, NamedTuple, Protocol

from broker.coordinator.share_state.values import StateBatch
from broker.sharing.failed_jobs import FailedJobs
from broker.sharing.runs import ACKNOWLEDGED, ACQUIRED, ARCHIVED, ARCHIVING, AVAILABLE, RecordState, Run, Runs
from broker.sharing.settings import ShareSettings
from broker.sharing.views import LockTimeout, ShareCounters
from protocol.errors import ApiError, ErrorCode

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
"""The types of acknowledgements."""
_COUNT_MAX: Final = 2**31 - 1
type _Range = tuple[int, int, int]
"""A range of offsets with one type of acknowledgement: (first offset, last offset, type)."""


class AcknowledgementBatch(Protocol):
    first_offset: int
    last_offset: int
    acknowledge_types: list[int]
    """The acknowledgement types: either one for all offsets of the batch, or one per offset."""


class StateChange(NamedTuple):
    runs: list[Run]
    can_roll_back: bool
    """Whether the change is undone if writing it to the share coordinator fails. Not every change can be undone. For
    example, an expired lock stays expired.
    """

    def state_batches(self) -> list[StateBatch]:
        batches: list[StateBatch] = []
        for run in self.runs:
            first_offset, state = run.first_offset, (int(run.state), run.delivery_count)
            if batches and batches[-1].last_offset + 1 == first_offset and batches[-1][2:] == state:
                first_offset = batches.pop().first_offset
            batches.append(StateBatch(first_offset, run.last_offset, *state))
        return batches


class InFlightRecords:
    __slots__ = ("_counters", "_has_accepted", "_on_failed", "runs")

    def __init__(
        self,
        start_offset: int,
        stored: Iterable[StateBatch],
        counters: ShareCounters,
        on_failed: Callable[[FailedJobs], None],
    ) -> None:
        """Restores the in-flight records from the share coordinator's state batches, which must be sorted. Offsets
        between the batches were never acknowledged or released, and become available again.
        """
        self._counters = counters
        self._on_failed = on_failed
        self._has_accepted = False
        self.runs = runs = Runs(start_offset)
        for batch in stored:
            state = RecordState(batch.delivery_state)
            runs.extend(batch.first_offset, AVAILABLE)
            runs.extend(batch.last_offset + 1, AVAILABLE if state is ACQUIRED else state, batch.delivery_count)
        runs.drop_finished()

    @property
    def delivery_complete_count(self) -> int:
        """The number of records at or after the share partition's start offset that are already acknowledged or
        archived. They do not count towards the group's lag.
        """
        counts = self.runs.counts
        return min(counts[ACKNOWLEDGED] + counts[ARCHIVED], _COUNT_MAX)

    @property
    def next_lock_end_s(self) -> float | None:
        return min((run.lock_end_s for run in self._acquired()), default=None)

    def acknowledge(
        self, member_id: str, batches: Sequence[AcknowledgementBatch], settings: ShareSettings, now_s: float
    ) -> StateChange:
        """Applies all of a member's acknowledgements, or raises ApiError and applies none. Offsets below the share
        partition's start offset are ignored.
        """
        runs = self.runs
        requested = (each for batch in batches for each in _ranges(batch, runs.start_offset))
        ranges = list(self._validate(member_id, requested, settings))
        changed = []
        for first_offset, last_offset, kind in ranges:
            self._counters.acknowledged[kind] += last_offset - first_offset + 1
            for whole in runs.between(first_offset, last_offset):
                if whole.is_empty:
                    continue
                run = runs.part(whole, first_offset, last_offset)
                if kind == RENEW:
                    run.lock_end_s = now_s + settings.lock_duration_ms / 1000
                else:
                    changed.append(self._begin(run, self._state_after(run, kind, settings)))
        return StateChange(changed, can_roll_back=True)

    def release(self, member_id: str, settings: ShareSettings) -> StateChange:
        """Releases all records that a member has acquired. Called when the member's share session has ended."""
        return self._release_runs([run for run in self._acquired() if run.member_id == member_id], settings)

    def expire(self, settings: ShareSettings, now_s: float) -> StateChange:
        """Releases the records whose locks have expired."""
        expired = [run for run in self._acquired() if run.lock_end_s <= now_s]
        self._counters.lock_timeouts += sum(run.size for run in expired)
        return self._release_runs(expired, settings)

    def archive(self, archiving: Sequence[Run]) -> StateChange:
        """Moves records from ARCHIVING to ARCHIVED, once the write to the dead letter topic is over."""
        return StateChange([self._begin(run, ARCHIVED) for run in archiving], can_roll_back=False)

    def commit(self, change: StateChange) -> None:
        for run in change.runs:
            run.is_changing = False
        self.runs.drop_finished()

    def back_off(
        self, failed: Iterable[Run], settings: ShareSettings, now_s: float, random: Callable[[], float]
    ) -> None:
        """Makes records wait for the group's backoff time after a failed delivery.

        Ranges in `failed` that are not available for redelivery are skipped.
        """
        jitter = random()  # One value for all, so that the records of a batch stay together.
        for run in failed:
            if run.is_free and run.delivery_count and run.last_offset >= self.runs.start_offset:
                self.runs.postpone(run, now_s + settings.backoff_s(run.delivery_count, jitter))

    def merge_finished(self, change: StateChange) -> None:
        for run in change.runs:
            if run.state is ACKNOWLEDGED or run.state is ARCHIVED:
                self.runs.merge_finished(run)

    def reschedule(self, settings: ShareSettings, now_s: float) -> None:
        """Applies the share group's changed settings to the records whose delivery is postponed.

        - A record in a redelivery backoff waits no longer than the new backoff allows.
        - A record whose first delivery is delayed stops waiting. The next fetch checks its age against the new delay,
          and postpones it again if necessary.
        """
        runs = self.runs
        backoffs = [(run, run.due_s or 0.0) for run in runs.postponed if run.delivery_count and settings.backoff_ms]
        runs.resume(math.inf)
        for run, due_s in backoffs:
            runs.postpone(run, min(due_s, now_s + settings.backoff_s(run.delivery_count, 1.0)))

    def roll_back(self, change: StateChange) -> None:
        """Undoes a state change that could not be written to the share coordinator. The records go back to the state
        ACQUIRED, with the same member and the same locks as before.
        """
        assert change.can_roll_back
        for run in change.runs:
            run.is_changing = run.is_rejected = False
            self.runs.set_state(run, ACQUIRED)

    def _acquired(self) -> list[Run]:
        return [run for run in self.runs.items if run.state is ACQUIRED] if self.runs.counts[ACQUIRED] else []

    def _release_runs(self, acquired: Sequence[Run], settings: ShareSettings) -> StateChange:
        return StateChange([self._begin(run, self._state_after(run, RELEASE, settings)) for run in acquired], False)

    def _begin(self, run: Run, state: RecordState) -> Run:
        self.runs.set_state(run, state)
        run.is_changing = True
        return run

    def _state_after(self, run: Run, kind: int, settings: ShareSettings) -> RecordState:
        if kind == ACCEPT:
            self._has_accepted = True
            return ACKNOWLEDGED
        if kind == GAP:
            return ARCHIVED
        if kind == RELEASE:
            if run.delivery_count < settings.delivery_count_limit:
                return AVAILABLE
            self._counters.over_delivery_limit += run.size
        run.is_rejected = kind == REJECT
        self._on_failed(FailedJobs(run.size, kind == RELEASE and not settings.dead_letter_topic, self._has_accepted))
        self._has_accepted = False
        return ARCHIVING if settings.dead_letter_topic else ARCHIVED

    def _validate(self, member_id: str, ranges: Iterable[_Range], settings: ShareSettings) -> Iterator[_Range]:
        runs, previous = self.runs, -1
        for first_offset, last_offset, kind in ranges:
            if last_offset >= runs.end_offset:
                code = ErrorCode.INVALID_REQUEST if runs.items else ErrorCode.INVALID_RECORD_STATE
                raise ApiError(code, f"Offset {last_offset} was not handed out.")
            if first_offset <= previous:
                raise ApiError(ErrorCode.INVALID_RECORD_STATE, f"Offset {first_offset} is acknowledged twice.")
            previous = last_offset
            for run in runs.between(first_offset, last_offset):
                if (run.state is not ACQUIRED or run.member_id != member_id) and not run.is_empty:
                    raise ApiError(ErrorCode.INVALID_RECORD_STATE, _not_held_message(run, first_offset))
            if kind == RENEW and not settings.can_renew:
                raise ApiError(
                    ErrorCode.INVALID_RECORD_STATE, "Renewing acquisition locks is not enabled for the group."
                )
            yield first_offset, last_offset, kind


def largest_timeout(expired: Iterable[Run], now_ms: int) -> LockTimeout:
    """Summarizes the records whose locks have just expired, for diagnostics.

    The records may have been acquired by several fetches. This function picks the fetch with the largest number of
    expired locks. The summary has that number, and the fetch's `max_records`.
    """
    counts: Counter[tuple[str, int, int]] = Counter()
    for run in expired:
        counts[run.member_id, run.acquired_ms, run.max_records] += run.size
    (((_, _, max_records), count),) = counts.most_common(1)
    return LockTimeout(now_ms, count, max_records)


def _not_held_message(run: Run, first_offset: int) -> str:
    state = "acquired by another member" if run.state is ACQUIRED else run.state.name.lower()
    return f"The member holds no lock on offset {max(run.first_offset, first_offset)}, which is {state}."


def _ranges(batch: AcknowledgementBatch, start_offset: int) -> Iterator[_Range]:
    """Splits an acknowledgement batch into offset ranges that each have a single acknowledgement type. Yields (first
    offset, last offset, type) for each range, leaving out offsets below `start_offset`.
    """
    kinds, offset = batch.acknowledge_types, max(batch.first_offset, start_offset)
    if offset > batch.last_offset:
        return
    if len(kinds) == 1:
        yield offset, batch.last_offset, kinds[0]
        return
    for kind, same in groupby(kinds[offset - batch.first_offset :]):
        count = len(list(same))
        yield offset, offset + count - 1, kind
        offset += count


def are_well_formed(batches: Iterable[AcknowledgementBatch], *, may_renew: bool) -> bool:
    """Whether the batches are in offset order, and give each offset a valid acknowledgement type.

    The type RENEW is valid only with `may_renew`.
    """
    previous, highest = -1, RENEW if may_renew else REJECT
    for batch in batches:
        kinds = batch.acknowledge_types
        if not previous <= batch.first_offset <= batch.last_offset:
            return False
        if len(kinds) not in (1, batch.last_offset - batch.first_offset + 1):
            return False
        if min(kinds) < GAP or max(kinds) > highest:
            return False
        previous = batch.last_offset
    return True
