"""Decides whether a group's lag has grown or shrunk over the last few minutes. Does no I/O.

The lag of a healthy group rises between commits, and drops at each commit, so two single values say little. This module
compares the first part of the period with the last part. The lag is growing only if every value in the last part is
above every value in the first part. The lag is shrinking only in the opposite case.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import linear_regression
from typing import Final, TypeAlias

from admin.diagnosis.rates import GroupLag
from protocol.extensions.group_lag import Progress

WINDOW_MINUTES: Final = 5
SPAN_S_MIN: Final = 120.0
END_S_MIN: Final = 60.0

LagHistory: TypeAlias = Sequence[tuple[float, float]]
"""A group's lag over time, as (seconds, lag) pairs, oldest first."""


def measure_trend(group: GroupLag, history: LagHistory, progress: Progress | None) -> float | None:
    """Returns how fast a group's lag is growing, in records per second.

    The result is negative if the lag is shrinking, 0 if it is steady, and None if the trend is unknown.
    """
    if not group.lag_is_whole:
        return None
    if not group.lag or progress is Progress.KEEPING_UP:
        return 0.0
    if not history or (span_s := history[-1][0] - history[0][0]) < SPAN_S_MIN:
        return None
    end_s = max(END_S_MIN, span_s / 3)
    first = [lag for at_s, lag in history if at_s - history[0][0] < end_s]
    last = [lag for at_s, lag in history if history[-1][0] - at_s < end_s]
    slope = linear_regression([at_s for at_s, _ in history], [lag for _, lag in history]).slope
    # The progress is more recent, and is that of the worst partition. A page must not show the opposite beside it.
    if min(*last, group.lag) > max(first) and slope > 0:
        return None if progress is Progress.CATCHING_UP else slope
    if max(*last, group.lag) < min(first) and slope < 0:
        return None if progress in (Progress.FALLING_BEHIND, Progress.STUCK) else slope
    return 0.0
