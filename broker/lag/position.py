"""Tracks the progress of one group in one partition, and summarizes a group's lag over its partitions. Does no I/O."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from broker.lag.deleted_records import DeletedRecords, Loss
from broker.lag.history import EndOffsetHistory
from broker.lag.trend import LagTrend
from protocol.extensions.group_lag import Age, GroupLag, Progress, TimeLag

# These times count sampling intervals.
KEEPING_UP_INTERVALS: Final = 4.5
"""A group counts as keeping up if its unread records have waited no longer than this many sampling intervals."""
SEARCH_AFTER_INTERVALS: Final = 2.5
TREND_INTERVALS: Final = 2.5
FEW_OFFSETS: Final = 100
"""A lag of up to this many offsets may plausibly consist only of transaction markers and aborted records."""
FAILURES_TOLERATED: Final = 3
_RANKS: Final = {each: rank for rank, each in enumerate(Progress)}


class Thresholds(NamedTuple):
    interval_s: float
    stuck_s: float


class Move(NamedTuple):
    pause_s: float
    """The time between the committed offset's previous change and this change."""
    is_backwards: bool
    earlier_wait: Age | None
    """How long the oldest unread record had waited just after the committed offset's previous change."""


class Position(msgspec.Struct, eq=False, gc=False):
    history: EndOffsetHistory
    committed: int
    moved_s: float
    """When the lag monitor first saw the group's current committed offset."""
    has_moved: bool = False
    commit_s: float = -math.inf
    """When the lag monitor last saw a commit, even a commit that repeated the same offset."""
    commit_id: int | None = None
    """The offset at which the last commit is stored in `__consumer_offsets`. This value changes with every commit, even
    if the committed offset is unchanged.
    """
    had_members: bool = False
    has_members: bool = False
    """Whether any member of the group subscribes to the partition's topic."""
    has_commit: bool = True
    """Whether the group has a committed offset in this partition.

    If not, `committed` holds the partition's end offset at the time when the lag monitor first saw the group.
    """
    is_watched: bool = False
    """Whether the group is expected to keep reading this partition. If so, the backlog is reported even while the group
    has no members.
    """
    idle_s: float = 0.0
    """How long records have been waiting since the committed offset last moved. Time in which the partition had no
    leader is not counted."""
    stalled_s: float = 0.0
    """How long records have been waiting without a change of the committed offset. Only time during which the group had
    members is counted.
    """
    last_stall_s: float = 0.0
    """How long the group had been stalled when its committed offset last moved.

    This is the value of `stalled_s` at that moment. A high value means that the group commits rarely.
    """
    wait_after_move: Age | None = None
    trend_s: float = -math.inf
    lag_trend: LagTrend | None = None
    trend: Progress = Progress.UNKNOWN
    skipped_to: int = 0
    """The offset up to which the log has been searched for the next record that a consumer would receive. Between the
    committed offset and this offset there are only transaction markers, aborted records and gaps.
    """
    is_readable: bool = False
    """Whether the last search of the log found an unread record that a consumer would receive."""
    searched_s: float = -math.inf
    failed_searches: int = 0
    deleted: DeletedRecords = msgspec.field(default_factory=DeletedRecords)
    uncommitted_s: float = 0.0
    """How long the committed offset has stood still while there were records for the group to read.

    Unlike `idle_s`, this time keeps running after retention has deleted those records.
    """
    sampled_start: int = 0
    earlier_start: int = 0
    """The log start offset that the lag monitor read two samples ago.

    The monitor checks whether a new commit has skipped deleted records. For that check, it needs a log start offset
    from before the commit. The previous sample's value may be too recent, because events can happen in this order:

    1. The previous sample reads the committed offset.
    2. The group commits.
    3. The previous sample reads the log start offset.
    4. The current sample sees the commit.
    """
    sampled_end: int | None = None
    sampled_wait_s: float = 0.0
    idle_inputs: tuple[object, ...] | None = None
    """The inputs of the last sample, such as the committed offset and the partition's end offset. None if this position
    is not idle.

    A position is idle if the group has nothing left to read and there is nothing to report. `sample` skips an idle
    position until the inputs change.
    """

    # What the last sample has found, for `member_backlog.py`.
    last_move: Move | None = None
    growth: int = 0
    """How much the lag grew between the last two samples: the advance of the end offset minus the advance of the
    committed offset. The deletion of records does not reduce this value.
    """
    longest_wait_s: float = 0.0
    """How long the oldest unread record had waited at the last sample. If that sample found a new committed offset, the
    value is the longer of the waits before and after the commit.

    For example, a commit cuts the wait from 300 s in one sample to 5 s in the next sample. The value is then 300.
    """

    # What that module concludes.
    above_low: int = 0
    """How much this partition's lag has grown since its consumer's total lag was at its lowest.

    The total lag is the sum over all of the consumer's partitions. For example, this partition's lag was 10 when the
    total was lowest, and is 25 now. The value is then 15. It is negative if the partition's lag has shrunk.
    """
    above_commit: int = 0
    """How much this partition's lag has grown since the last commit by the partition's consumer.

    A commit in any of the consumer's partitions resets this value to 0, unless the commit only repeats an offset.
    """
    shrunk_s: float = -math.inf
    """When this partition's consumer last reduced its total lag by committing records that had waited at least half the
    lag limit.

    The total lag is the sum over all of the consumer's partitions. A reduction counts only if the new total is below
    both of these values:

    - The lowest total lag on record (see `above_low`).
    - The total lag at the consumer's previous commit.

    `track_commits` in member_backlog.py explains why the first comparison is not enough.
    """
    new_low_s: float = -math.inf
    is_member_catching_up: bool = False
    """Whether this partition's consumer is busy catching up in its other partitions.

    The consumer's total lag is the sum over all its partitions. This field is True if both hold:

    - The total lag reached a new low less than `limit_s` ago. `limit_s` is the group's lag limit.
    - This partition's committed offset last moved before that low was reached.
    """

    @property
    def next_offset(self) -> int:
        """The first unread offset that may hold a record for the consumer. Deleted offsets and known transaction
        markers do not count.
        """
        return max(self.committed, self.skipped_to, self.history.start)

    @property
    def has_unread_offsets(self) -> bool:
        return self.next_offset < (self.history.end or 0)

    @property
    def is_blocked(self) -> bool:
        """Whether the group has read everything up to an open transaction."""
        return self.next_offset == self.history.end and self.history.unstable is not None

    @property
    def is_expected_to_read(self) -> bool:
        return self.has_members or self.is_watched

    @property
    def is_unmeasured(self) -> bool:
        return self.is_expected_to_read and max(self.history.failures, self.failed_searches) > FAILURES_TOLERATED

    def is_unused(self, now_s: float, thresholds: Thresholds) -> bool:
        """Whether nobody seems to read this partition.

        Recent commits count as a sign of a reader, because consumers that use `assign()` are not members of the group.
        """
        return not self.is_expected_to_read and now_s - max(self.moved_s, self.commit_s) > thresholds.stuck_s

    def note_commit(self, commit_id: int, now_s: float) -> None:
        """Records the time of a commit, if `commit_id` differs from the last one seen.

        No time is recorded for the first commit seen, because it may be arbitrarily old.
        """
        if self.commit_id not in (None, commit_id):
            self.commit_s = now_s
        self.commit_id = commit_id

    def sample(self, committed: int, now_s: float, thresholds: Thresholds) -> None:
        """Updates this object, given the group's current committed offset in the partition.

        Call this once per sampling interval, after the partition's end offset has been sampled.
        """
        history = self.history
        inputs = committed, history.end, history.start, history.unstable, self.has_members, self.is_watched
        if inputs != self.idle_inputs:
            self._sample(committed, now_s, thresholds)
            self.idle_inputs = inputs if self._is_idle() else None

    def _is_idle(self) -> bool:
        if self.history.end is None or self.history.unstable is not None or self.has_unread_offsets:
            return False
        has_changed = self.last_move is not None or self.growth != 0 or self.earlier_start != self.sampled_start
        return not (has_changed or self.is_readable or self.deleted.pending)

    def _sample(self, committed: int, now_s: float, thresholds: Thresholds) -> None:
        end = self.history.end
        self._sample_growth(committed, now_s)
        if committed != self.committed:
            self._sample_commit(committed, now_s, thresholds)
        elif end is not None:
            self.skipped_to = min(self.skipped_to, end)
            waited_s = self.history.measure_wait(self.next_offset, now_s).seconds
            stalled_s = self.stalled_s + thresholds.interval_s * self.has_members
            self.stalled_s = min(self._limit_stall(stalled_s, waited_s), now_s - self.moved_s)
            self.idle_s = min(self._limit_stall(self.idle_s + thresholds.interval_s, waited_s), now_s - self.moved_s)
        self._sample_deletions(thresholds)
        earlier_wait_s = self.sampled_wait_s if self.last_move else 0.0
        self.sampled_wait_s = self.history.measure_wait(self.next_offset, now_s).seconds
        self.longest_wait_s = max(self.sampled_wait_s, earlier_wait_s)

    def _sample_growth(self, committed: int, now_s: float) -> None:
        self.last_move = None
        if committed != self.committed:
            self.last_move = Move(now_s - self.moved_s, committed < self.committed, self.wait_after_move)
        self.growth = max(self.committed, self.sampled_start) - max(committed, self.sampled_start)
        if (end := self.history.end) is not None:
            self.growth += 0 if self.sampled_end is None else end - self.sampled_end
            self.sampled_end = end

    def _sample_deletions(self, thresholds: Thresholds) -> None:
        start, first_unread = self.history.start, max(self.committed, self.skipped_to)
        if self.is_watched and self.has_commit:
            self.deleted.note_start(start, first_unread, is_readable=self.is_readable, has_members=self.has_members)
        else:
            self.deleted.skip_to(start)
        if self.history.end is not None and self.last_move is None:
            is_waiting = self.has_unread_offsets or self.deleted.pending or self.is_readable
            self.uncommitted_s = self.uncommitted_s + thresholds.interval_s if is_waiting else 0.0
        self.had_members |= self.has_members
        self.earlier_start, self.sampled_start = self.sampled_start, start

    def _sample_commit(self, committed: int, now_s: float, thresholds: Thresholds) -> None:
        if self.idle_s >= thresholds.stuck_s:  # The lag from before such a pause says nothing about the speed.
            self.trend, self.lag_trend = Progress.UNKNOWN, None
        waited_s = self.history.measure_wait(committed, now_s).seconds
        is_behind = waited_s > KEEPING_UP_INTERVALS * thresholds.interval_s
        self.deleted.note_commit(
            self.committed, committed, self.earlier_start, is_behind=is_behind, had_members=self.had_members
        )
        if committed < self.committed:  # A seek to offsets that are already deleted loses nothing.
            self.deleted.skip_to(self.history.start)
        self.move(committed, now_s)
        end = self.history.end
        # The lag is compared just after commits, because it always grows between them.
        if end is not None and now_s - self.trend_s > TREND_INTERVALS * thresholds.interval_s:
            lag = end - committed
            if self.lag_trend is not None:
                self.trend = self.lag_trend.update(lag, waited_s, now_s)
            if self.lag_trend is None or not is_behind:
                self.lag_trend = LagTrend.begin(lag, now_s)
            self.trend_s = now_s

    def _limit_stall(self, stalled_s: float, waited_s: float) -> float:
        """Returns the duration of the group's stall, `stalled_s`, but normally at most `waited_s`.

        `waited_s` is how long the oldest unread record has waited. A group cannot have stalled for longer than it had
        something to read.

        However, `waited_s` is too low if retention has deleted older unread records. For example, a group has stalled
        for two hours, and retention keeps one hour of records. In such a case the result is the full `stalled_s`, as
        long as unread records remain.
        """
        loses_records = self.committed < self.history.start and (self.is_readable or not self.skipped_to)
        return stalled_s if waited_s and loses_records else min(stalled_s, waited_s)

    def move(self, committed: int, now_s: float) -> None:
        self.committed = committed
        self.moved_s = self.commit_s = now_s
        self.has_moved = True
        self.last_stall_s = self.stalled_s
        self.stalled_s = self.idle_s = self.uncommitted_s = 0.0
        self.skipped_to = 0
        self.is_readable = False
        self.failed_searches = 0
        self.wait_after_move = self.history.measure_wait(self.next_offset, now_s)

    def take_lost(self, limit_s: float, *, is_reported: bool = False) -> Loss:
        """Returns how many offsets were deleted before the group read them. Offsets that an earlier call has returned
        are not counted again.

        The result's `is_certain` is False if a consumer may have fetched the records before their deletion. Call this
        method after `sample`.
        """
        has_lost_members = self.had_members and not self.has_members  # Nobody is left who could have fetched them.
        is_overdue = is_reported or has_lost_members or self.uncommitted_s >= limit_s
        return self.deleted.take(is_commit_overdue=is_overdue, had_members=self.had_members)

    def needs_search(self, now_s: float, thresholds: Thresholds) -> bool:
        """Whether to search the log for the next record that a consumer would receive.

        The search shows whether the unread offsets hold real records, or only transaction markers and aborted records.
        It has to read the log, so it is done only if its result could change what is reported.
        """
        end = self.history.end
        if end is None or self.next_offset >= end:
            return False
        if self.is_readable:  # Compaction or retention may remove the record.
            return self.is_expected_to_read and now_s - self.searched_s > thresholds.stuck_s / 2
        waited_s = self.history.measure_wait(self.next_offset, now_s).seconds
        is_late = waited_s >= thresholds.stuck_s and self.trend is not Progress.CATCHING_UP
        if self.is_watched and (is_late or self.idle_s > thresholds.stuck_s / 2):
            return True
        waited_s = min(waited_s, now_s - self.moved_s)
        # Once the offsets of a watched group are deleted, nothing shows whether they had records.
        is_doubtful = self.is_watched or end - self.next_offset <= FEW_OFFSETS
        is_doubtful &= waited_s > SEARCH_AFTER_INTERVALS * thresholds.interval_s
        return is_doubtful or self.stalled_s > thresholds.stuck_s / 2

    def record_search(self, result: tuple[int, bool] | None, now_s: float) -> None:
        """Stores the result of searching the log for the next record that a consumer would receive.

        `result` is a pair: the offset that the search reached, and whether a record is at that offset. It is None if
        the search failed.
        """
        self.searched_s = now_s
        self.failed_searches = 0 if result else self.failed_searches + 1
        if result:
            self.skipped_to, self.is_readable = result

    def measure_wait(self, now_s: float) -> Age | None:
        """Returns how long the oldest unread record has waited.

        The record may be one that the group cannot read yet because of an open transaction.
        """
        history = self.history
        if history.unstable is not None and self.is_blocked:
            # It may be older only if it was already open when the group was first sampled.
            waited_s = history.unstable.measure_wait(self.next_offset, now_s).seconds
            return Age(waited_s, not self.has_moved and waited_s >= now_s - self.moved_s)
        return None if history.end is None else history.measure_wait(self.next_offset, now_s)

    def judge(self, waited: Age | None, thresholds: Thresholds) -> Progress:
        if not self.has_members:
            return Progress.NO_MEMBERS
        if waited is None:
            return Progress.UNKNOWN
        stalled_s = self._limit_stall(self.stalled_s, waited.seconds)
        tolerated_s = KEEPING_UP_INTERVALS * thresholds.interval_s
        if self.is_member_catching_up and stalled_s >= min(tolerated_s, thresholds.stuck_s):
            return Progress.CATCHING_UP
        if stalled_s >= thresholds.stuck_s:
            return Progress.STUCK if self.is_readable else Progress.UNKNOWN
        if waited.seconds > tolerated_s and self.is_blocked:
            return Progress.FALLING_BEHIND
        if stalled_s > max(tolerated_s, 2 * self.last_stall_s):
            return Progress.FALLING_BEHIND
        # A group that commits rarely keeps up if its last commit came close to the end.
        awaits_commit = waited.seconds <= stalled_s + 2 * tolerated_s
        for each in (waited, self.wait_after_move if awaits_commit else None):
            if each is not None and each.seconds <= tolerated_s and not each.is_lower_bound:
                return Progress.KEEPING_UP
        return self.trend


def summarize(group: str, partitions: Mapping[str, TimeLag]) -> GroupLag:
    """Combines the lags of a group's partitions into one lag for the group.

    Topics that the members no longer read are ignored.
    """
    read = {name: each for name, each in partitions.items() if each.progress is not Progress.NO_MEMBERS} or partitions
    progress = max((each.progress for each in read.values()), key=_RANKS.__getitem__)
    alike = [name for name, each in read.items() if each.progress is progress]
    slowest = min(alike, key=lambda name: read[name].moved.seconds)
    expiring = max(partitions, key=lambda name: partitions[name].retention_used)
    waits = [each.waited for each in read.values() if each.waited is not None]
    is_lower_bound = len(waits) < len(read) or any(each.is_lower_bound for each in waits)
    waited = Age(max(each.seconds for each in waits), is_lower_bound) if waits else None
    total = TimeLag(progress, waited, read[slowest].moved, partitions[expiring].retention_used)
    return GroupLag(group=group, total=total, slowest=slowest, expiring=expiring)
