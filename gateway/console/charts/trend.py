"""Decides whether a group's lag has grown or shrunk over the last few minutes. Does no I/O.

The lag of a healthy group rises between commits, and drops at each commit, so two single values say little. This module
compares the first part of the period with the last part. The lag is growing only if every value in the last part is
above every value in the first part. The lag is shrinking only in the opposite case, and steady only
if both parts have about the same lowest and highest value.

Samples that are a minute apart can still rise for a while by chance, if each comes a little later after a commit. Such
a rise is at most what arrives between two commits, so a change of that size is no trend.

A lag that has risen without pause for longer than any interval of commits is judged by that rise alone. An earlier
drop, for example when the group's offsets were moved, would otherwise hide the rise for as long as it is in the period.
"""

from __future__ import annotations

from collections.abc import Sequence
from statistics import linear_regression
from typing import Final

from admin.diagnosis.rates import GroupLag
from protocol.extensions.group_lag import Progress

WINDOW_MINUTES: Final = 5
SPAN_S_MIN: Final = 120.0
END_S_MIN: Final = 60.0
SAMPLES_MIN: Final = 4
NOISE_S: Final = 10.0
"""A lag may vary by the records that arrive in this time. It is twice the clients' default interval of commits."""
NOISE_RECORDS_MIN: Final = 10

type LagHistory = Sequence[tuple[float, float]]
"""A group's lag over time, as (seconds, lag) pairs, oldest first."""


def is_long_enough(history: LagHistory) -> bool:
    return len(history) >= SAMPLES_MIN and history[-1][0] - history[0][0] >= SPAN_S_MIN


def measure_trend(
    group: GroupLag, history: LagHistory, progress: Progress | None, written_per_s: float, *, is_rest_idle: bool = False
) -> float | None:
    """Returns how fast a group's lag is growing, in records per second.

    The result is negative if the lag is shrinking, 0 if it is steady, and None if the trend is unknown.
    `written_per_s` is the rate at which the group's topics get records. If the lag is only partly known, `history`
    must cover the same partitions, and the result is the trend in those. Then only a growth is reported, unless
    `is_rest_idle` says that the other partitions have received no records.
    """
    trend = _measure_known_part(group, history, progress, written_per_s)
    is_good_news = trend is not None and trend <= 0
    return None if is_good_news and not (group.lag_is_whole or is_rest_idle) else trend


def _measure_known_part(
    group: GroupLag, history: LagHistory, progress: Progress | None, written_per_s: float
) -> float | None:
    if not group.lag:
        return 0.0 if group.lag_is_whole else None
    noise = max(NOISE_RECORDS_MIN, NOISE_S * written_per_s)
    rise = _find_last_rise(history)
    if rise and rise[-1][0] - rise[0][0] > END_S_MIN and rise[-1][1] - rise[0][1] > noise:
        history = rise
    if not is_long_enough(history):
        return None
    span_s = history[-1][0] - history[0][0]
    end_s = max(END_S_MIN, span_s / 3)
    first = [lag for at_s, lag in history if at_s - history[0][0] < end_s]
    last = [lag for at_s, lag in history if history[-1][0] - at_s < end_s]
    slope = linear_regression([at_s for at_s, _ in history], [lag for _, lag in history]).slope
    if min(*last, group.lag) > max(first) and slope > 0:
        opposite = {Progress.CATCHING_UP}
    elif max(*last, group.lag) < min(first) and slope < 0:
        opposite = {Progress.FALLING_BEHIND, Progress.STUCK}
    else:
        # A lag is steady only if it stays within the same bounds, which a move of the offsets changes.
        shift = max(abs(min(*last, group.lag) - min(first)), abs(max(*last, group.lag) - max(first)))
        return 0.0 if shift <= noise else None
    is_noise = abs(slope) * span_s <= noise
    # The progress is more recent, and is that of the worst partition. A page must not show the opposite beside it.
    return None if is_noise or progress in opposite else slope


def _find_last_rise(history: LagHistory) -> LagHistory:
    """Returns the samples since the lag last fell."""
    start = next((at for at in range(len(history) - 1, 0, -1) if history[at][1] < history[at - 1][1]), 0)
    return history[start:]
