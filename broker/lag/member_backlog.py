"""Decides whether one member of a group is catching up. Does no I/O.

A client library passes fetched records to its application one partition at a time. So the records in one partition can
wait for longer than the lag limit, even while the member catches up at full speed. That partition then looks stalled.
This module recognizes the case by the member's *total lag*, the sum of the lags in all its partitions. The member is
making progress whenever that total reaches a new low.

A new low does not count as progress if it has one of these causes:

- The member has committed recent records, which had waited less than half the lag limit. If such commits counted, a
  healthy partition could hide a stuck one.
- The member has committed records that only looked old. This happens if a member reads promptly but commits rarely.
- Records were deleted.

The state is kept per partition, in `Position`, so it survives rebalances and restarts of the application. Consumers
that use `assign()` cannot be told apart, so they are treated as one member.
"""

from __future__ import annotations

from collections.abc import Collection

from broker.lag.position import Position


def has_old_records(position: Position, limit_s: float) -> bool:
    """Whether a partition's oldest unread record has waited at least half the lag limit (`limit_s`).

    A commit counts as a member's progress only in such a partition. Otherwise a member that is stuck in one partition
    could seem to be catching up, just by reading new records in its healthy partitions.
    """
    return position.longest_wait_s >= limit_s / 2


def track_commits(positions: Collection[Position]) -> bool:
    """Returns True if a member has just committed and now has less total lag than at its previous commit.

    `positions` are the member's partitions. Call this after each sample, because it also updates their `above_commit`.

    This check complements `note_progress`, which compares the total lag with an earlier low value (the *recorded low*).
    That comparison alone can mislead. While no record has waited as long as the lag limit, each sample resets the
    recorded low to the current total. So the recorded low can rise.

    For example, a slow member's total lag is 100 after a commit. The total then grows to 500, and the recorded low
    rises with it. The next commit reduces the total to 200. That is a new low, although the member is further behind
    than at its previous commit.
    """
    total = sum(each.above_commit + each.growth for each in positions)
    has_moved = any(each.last_move for each in positions)
    for each in positions:
        each.above_commit = 0 if has_moved else each.above_commit + each.growth
    return has_moved and total < 0


def note_progress(positions: Collection[Position], limit_s: float, now_s: float) -> None:
    """Marks all of a member's partitions (`positions`) as making progress, if both hold:

    - The member has just committed records that had waited at least half the lag limit (`limit_s`).
    - The member's total lag, the sum over its partitions, has reached a new low.
    """
    moved = [each for each in positions if each.last_move is not None]
    has_shrunk = track_commits(positions)
    if _begins_again(positions, moved, limit_s, now_s):
        for each in positions:
            each.above_low = 0
    for each in positions:
        each.above_low += each.growth
    has_rewound = any(each.last_move and each.last_move.is_backwards for each in moved)
    is_replay = has_rewound and all(each.idle_s < limit_s for each in positions)
    is_new_low = sum(each.above_low for each in positions) < 0
    if is_new_low or is_replay:
        is_progress = is_new_low and any(_works_off_backlog(each, limit_s) for each in moved)
        for each in positions:
            each.above_low = 0
            if is_progress:
                each.new_low_s = now_s
                each.shrunk_s = now_s if has_shrunk else each.shrunk_s


def _works_off_backlog(position: Position, limit_s: float) -> bool:
    """Whether the latest commit in a partition shows that the consumer is catching up on old records.

    A record counts as unread until it is committed. So if a consumer keeps up but commits rarely, its records look old
    too. This function returns False for such a consumer.
    """
    earlier_wait = position.last_move.earlier_wait if position.last_move else None
    is_age_known = earlier_wait is not None and not earlier_wait.is_lower_bound
    keeps_up = is_age_known and position.longest_wait_s < limit_s and position.sampled_wait_s < limit_s / 2
    return has_old_records(position, limit_s) and not keeps_up


def _begins_again(positions: Collection[Position], moved: list[Position], limit_s: float, now_s: float) -> bool:
    """Whether to measure a member's progress from its current total lag, instead of its lowest total so far.

    This happens in two cases:

    - The member is not late: all its unread records have waited less than the lag limit (`limit_s`).
    - The member has just resumed after a pause, such as an outage or a bulk import. This means that its committed
      offsets stood still for at least `limit_s`, and that it has now committed records that had waited at least that
      long.
    """
    if all(each.longest_wait_s < limit_s for each in positions):
        return True
    pause_s = min(each.last_move.pause_s if each.last_move else now_s - each.moved_s for each in positions)
    return pause_s >= limit_s and any(each.longest_wait_s >= limit_s for each in moved)
