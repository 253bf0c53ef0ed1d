"""Sums up a group's lag over its partitions, for the time series that the console shows. Does no I/O."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from broker.lag.position import Position


class LagSample(NamedTuple):
    lag: int
    waited_s: float
    is_lag_lower_bound: bool
    is_wait_lower_bound: bool


def sum_positions(positions: Collection[Position], partitions: int, now_s: float) -> LagSample:
    """Returns a group's total lag, and the longest time that one of its unread records has waited.

    `partitions` is the number of partitions in the group's topics.

    The result marks the total lag as a lower bound if the true lag may be higher. That happens in these cases:

    - A partition's end offset is unknown.
    - The group has no committed offset in a partition that has had records. Such a partition does not count, as in
      `group describe` and on the console's pages, because its consumer may have read any of the records.
    - Some partitions are missing from `positions`. For example, a group without members may have committed in only some
      partitions. This case counts only if the total lag is above 0.

    If the group has members, the waiting time covers only the topics that those members still read.
    """
    has_members = any(each.has_members for each in positions)
    lag, waited_s, is_lag_unknown, is_wait_unknown = 0, 0.0, False, False
    for each in positions:
        end = each.history.end
        if end is None or not each.has_commit:
            is_lag_unknown |= end != 0
            continue
        if each.idle_inputs is not None and each.committed >= end:
            continue
        lag += max(0, ((each.history.unstable or each.history).end or end) - each.committed)
        if each.has_members == has_members and (waited := each.measure_wait(now_s)) is not None:
            waited_s = max(waited_s, waited.seconds)
            is_wait_unknown |= waited.is_lower_bound
    is_lag_unknown |= lag > 0 and len(positions) < partitions
    return LagSample(lag, waited_s, is_lag_unknown, is_lag_unknown or is_wait_unknown)
