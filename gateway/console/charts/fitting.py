"""Chooses the time range that a page's charts show, so that the data fills each chart's width. Pure."""

from __future__ import annotations

from collections.abc import Collection

from admin.series import ClusterSeries, Series
from gateway.console.charts.drawing import Moment, Timeline


def fit_timeline(series: ClusterSeries, lines: Collection[Series]) -> Timeline | None:
    """Returns the time span that a page's charts should show, or None if there is no data to show.

    The span never starts before the brokers began to record time series.

    The span also skips the empty time before the first value of `lines`. For example, if a topic was created at 11:00,
    its charts start at 11:00.

    The exception is an outage that ends at the first value. Suppose that a broker was down or recorded nothing from
    10:50 to 11:00. The charts then start at 10:50, so that they show the outage.
    """
    facts = series.list_recorded(), series.list_missing_brokers(), series.list_down_brokers()
    moments = [Moment(*each) for each in zip(series.times_ms, *facts, strict=True)]
    start_ms = max(series.times_ms.start, series.first_start_ms or 0)
    values = (index for line in lines for index, each in enumerate(line) if each)
    for moment in moments[: min(values, default=0)]:
        if moment.is_recorded and not (moment.missing_brokers or moment.down_brokers):
            start_ms = max(start_ms, moment.at_ms + series.step_ms)
    if not (shown := [each for each in moments if each.at_ms + series.step_ms > start_ms]):
        return None
    starts = [each for each in series.list_starts() if each[0] >= start_ms]
    return Timeline(start_ms, series.times_ms.stop, shown, series.step_ms, starts)
