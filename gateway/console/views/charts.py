"""The charts of a page, for the time range in its URL."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, NamedTuple

from admin.diagnosis.rates import GroupLag
from admin.series import Value
from gateway.console.charts.drawing import Chart, draw_polls
from gateway.console.charts.live_history import Point
from gateway.console.charts.ranges import LIVE, RANGES, ZOOMED, choose_range
from gateway.console.charts.table import Metric
from gateway.console.request_context import RequestContext

VERSION_HEADER: Final = "x-charts-version"
"""The request header that a page sends when it refreshes itself.

The header holds the version of the charts that the page currently shows.

If the charts have not changed, the server does not send them again.
"""


class ChartPanel(NamedTuple):
    charts: Mapping[Metric, Chart]
    range: str
    ranges: Sequence[str]
    notes: Sequence[str]
    peak_lags: Mapping[str, Value] = {}
    version: str = ""
    is_unchanged: bool = False
    is_pending: bool = False
    is_shortened: bool = False
    """Whether the charts omit the start of the requested time range, because there is no earlier data."""

    def find_peak(self, group: GroupLag) -> int:
        """Returns a group's highest lag in the time range that the charts show.

        The group's current lag counts too, unless the user has zoomed in on a part of the range.
        """
        peak = int(self.peak_lags.get(group.group, Value(0)).number)
        return peak if self.range == ZOOMED else max(group.lag, peak)


def chart_panel(
    context: RequestContext,
    metrics: tuple[Metric, ...],
    live: Mapping[Metric, Callable[[Point], float | None]] | None = None,
    *,
    name: str | None = None,
) -> ChartPanel:
    """Returns a page's charts for the time range in its URL.

    The console polls the cluster regularly, and live charts show the results. For these charts, `live` maps each metric
    to a function that extracts the metric's value from one poll result. `name` selects one topic or group.
    """
    cluster, reader, live = context.cluster, context.user_context.series, live or {}
    summary = reader.read_summary(cluster)
    ranges = [] if summary.extent is None else [LIVE, *RANGES] if live else list(RANGES)
    chosen, span = choose_range(context.fields["range"], summary.extent, has_live=bool(live))
    notes = summary.notes
    if span is not None:
        stored = reader.read_charts(cluster, metrics, span, name)
        if stored is None:
            return ChartPanel({}, chosen, ranges, notes, is_pending=True)
        notes = stored.notes
        if stored.charts or not live:
            version = f"{stored.version}-{chosen}"
            return ChartPanel(
                stored.charts,
                chosen,
                ranges,
                notes,
                stored.peak_lags,
                version,
                is_unchanged=context.headers.get(VERSION_HEADER) == version,
                is_shortened=stored.is_shortened,
            )
    charts = {
        metric: draw_polls(
            ((each.at_s, each.qualify(read(each), metric.source, name)) for each in cluster.points), metric.as_text
        )
        for metric, read in live.items()
    }
    return ChartPanel(charts, LIVE, ranges, notes, is_pending=summary.is_pending)
