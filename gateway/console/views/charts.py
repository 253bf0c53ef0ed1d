"""The charts of a page, for the time range in its URL."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from admin.diagnosis.rates import GroupLag
from admin.series import Value
from gateway.console.charts.drawing import Chart, draw_polls
from gateway.console.charts.live_history import Point
from gateway.console.charts.table import LIVE, RANGES, Metric
from gateway.console.request_context import RequestContext

VERSION_HEADER: Final = "x-charts-version"
"""A page that refreshes itself names the charts that it has, because they are large, and change once a minute."""
SAMPLES_MIN: Final = 2


class ChartPanel(NamedTuple):
    charts: Mapping[Metric, Chart]
    range: str
    ranges: Sequence[str]
    notes: Sequence[str]
    peak_lags: Mapping[str, Value] = {}
    version: str = ""
    is_unchanged: bool = False
    is_pending: bool = False

    def find_peak(self, group: GroupLag) -> int:
        return max(group.lag, int(self.peak_lags.get(group.group, Value(0)).number))


def chart_panel(
    context: RequestContext,
    metrics: tuple[Metric, ...],
    live: Mapping[Metric, Callable[[Point], float | None]] | None = None,
    *,
    name: str | None = None,
) -> ChartPanel:
    """`live` reads the metrics that the console's own polls have. `name` selects a topic or a group."""
    cluster, reader, live = context.cluster, context.user_context.series, live or {}
    summary = reader.read_summary(cluster)
    ranges = [] if summary.recorded_samples is None else [LIVE, *RANGES] if live else list(RANGES)
    chosen = context.fields["range"]
    if chosen not in ranges:
        chosen = _choose_range(summary.recorded_samples, has_live=bool(live))
    notes = summary.notes
    if chosen != LIVE:
        stored = reader.read_charts(cluster, metrics, RANGES[chosen], name)
        if stored is None:
            return ChartPanel({}, chosen, ranges, notes, is_pending=True)
        notes = stored.notes
        if stored.charts or not live:
            is_unchanged = context.headers.get(VERSION_HEADER) == stored.version
            return ChartPanel(stored.charts, chosen, ranges, notes, stored.peak_lags, stored.version, is_unchanged)
    charts = {
        metric: draw_polls(((each.at_s, read(each)) for each in cluster.points), metric.as_text)
        for metric, read in live.items()
    }
    return ChartPanel(charts, LIVE, ranges, notes, is_pending=summary.is_pending)


def _choose_range(recorded_samples: int | None, *, has_live: bool) -> str:
    """The default is a day, unless a new cluster would leave most of it empty."""
    if recorded_samples is None or (recorded_samples < SAMPLES_MIN and has_live):
        return LIVE
    return "hour" if recorded_samples <= RANGES["hour"].points else "day"
