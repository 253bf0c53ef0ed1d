"""Turns time series into the SVG paths of a chart, in a box of 100 by 100. Pure."""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final, NamedTuple

import msgspec

from admin.series import Series, Value
from common.quantities import duration_text, size_text

SPAN_MS_MIN: Final = 2000
GAP_MS: Final = 30_000
"""A live chart connects two polls of the cluster with a line only if they are at most this far apart.

A longer interval means that the console paused its polling, so the chart shows a gap.
"""
MARK_WIDTH_MIN: Final = 0.6
"""The minimum width of a shaded span in a chart.

With this width, a one-minute gap in the data is still visible in a chart of a whole day.
"""
_TOPS: Final = (10, 12, 16, 20, 30, 40, 50, 60, 80, 100)
"""The round numbers at which a y axis may end, before scaling by a power of ten.

For example, 12 stands for 12, 120, 1,200 and so on. The middle label shows half of the number, which is round too.
"""
_LONG_NUMBER: Final = re.compile(r"\d+(?:,\d{3})+")


class Moment(NamedTuple):
    """One time interval of a chart, with the brokers that were down or recorded no data during that interval."""

    at_ms: int
    """The start time of this interval."""
    is_recorded: bool = True
    """Whether there is data for this interval. False if no broker recorded it, or the console did not poll."""
    missing_brokers: tuple[int, ...] = ()
    down_brokers: tuple[int, ...] = ()

    def find_missing(self, values: Iterable[Value | None]) -> set[int]:
        """Returns the ids of the brokers whose data is missing from the chart in this time interval.

        `values` has the value of each chart line in this interval, or None for a line without a value. Each value lists
        the brokers that it lacks data from, and the result is the union of these lists. If no line has a value, the
        result is the interval's own list, `self.missing_brokers`.
        """
        if known := list(filter(None, values)):
            return {broker for each in known for broker in each.missing_brokers}
        return set(self.missing_brokers)


class Timeline(NamedTuple):
    start_ms: int
    end_ms: int
    moments: Sequence[Moment]
    step_ms: int = 0
    """How much time each point of the chart covers.

    It is zero if the points come from the console's own polls of the cluster.
    """
    starts: Sequence[tuple[int, int]] = ()
    """The times at which brokers started, as (time in ms, broker id) pairs."""

    def place(self, at_ms: float) -> float:
        return max(0.0, min(100.0, round(100 * (at_ms - self.start_ms) / (self.end_ms - self.start_ms), 2)))


class Line(NamedTuple):
    label: str
    path: str
    partial_path: str
    last: str | None


class Chart(NamedTuple):
    lines: tuple[Line, ...] = ()
    area: str = ""
    gaps: str = ""
    outages: str = ""
    starts: str = ""
    """The SVG path that marks the times at which brokers started. `area`, `gaps` and `outages` are SVG paths too."""
    labels: Sequence[str] = ()
    """The labels of the y axis, from top to bottom."""
    start_ms: int = 0
    end_ms: int = 0
    step_ms: int = 0
    moments: str = "[]"
    """The tooltip data as JSON: each point's x position, time, text and priority.

    If several points are near the pointer, the tooltip shows the one with the highest priority.
    """
    caveat: str = ""
    """A warning to show if the chart's last point is based on incomplete data, and so may be too low.

    Empty if there is nothing to warn about.
    """
    placeholder: str = ""
    """The text to show instead of a chart that has no values."""


def draw(timeline: Timeline, lines: Mapping[str, Series], as_text: Callable[[float], str], top: float) -> Chart:
    moments = timeline.moments
    spans = [(timeline.place(each.at_ms), timeline.place(each.at_ms + timeline.step_ms)) for each in moments]
    if len(spans) == 1:
        spans = [(0, 100)]
    drawn, areas = [], []
    for label, series in lines.items():
        heights = [f"{100 - 100 * each.number / top:.3g}" if each else None for each in series]
        whole = _find_runs(each is not None and not each.is_partial for each in series)
        partial = _find_runs(each is not None and each.is_partial for each in series)
        drawn.append(
            Line(
                label,
                "".join(_trace(spans, heights, first, end) for first, end in whole),
                "".join(_trace(spans, heights, max(0, first - 1), end + 1) for first, end in partial),
                _format_value(series[-1], as_text) if series[-1] else None,
            )
        )
        if len(lines) == 1:
            runs = _find_runs(map(bool, series))
            areas = [
                f"{_trace(spans, heights, first, end)}V100H{_find_xs(spans, heights, first)[0]:g}Z"
                for first, end in runs
            ]
    has_values = any(any(each) for each in lines.values())
    return Chart(
        tuple(drawn),
        "".join(areas),
        gaps=_shade(timeline, (not each.is_recorded for each in moments)),
        outages=_shade(timeline, (bool(each.down_brokers) for each in moments)),
        starts="".join(f"M{timeline.place(at_ms):g},106h0" for at_ms, _ in timeline.starts),
        labels=(_shorten(as_text(top)), _shorten(as_text(top / 2)), "0") if has_values else (),
        start_ms=timeline.start_ms,
        end_ms=timeline.end_ms,
        step_ms=timeline.step_ms,
        moments=_list_moments(timeline, [right for _, right in spans], lines, as_text, top),
        caveat=_find_caveat(moments[-1], lines[""][-1]) if "" in lines else "",
        placeholder="" if has_values else "No data",
    )


def draw_polls(polls: Iterable[tuple[float, Value | None]], as_text: Callable[[float], str]) -> Chart:
    """Draws a chart from the console's own polls of the cluster, which are (time in seconds, value) pairs.

    `as_text` formats a value for the chart's labels.
    """
    values: dict[Moment, Value | None] = {}
    last_ms = None
    for at_s, value in polls:
        if value is not None:
            if last_ms is not None and at_s * 1000 - last_ms > GAP_MS:
                values[Moment(last_ms + 1, is_recorded=False)] = None
            values[Moment(last_ms := round(at_s * 1000))] = value
    if last_ms is None:
        return Chart(placeholder="No data yet")
    moments, series = list(values), list(values.values())
    timeline = Timeline(min(moments[0].at_ms, last_ms - SPAN_MS_MIN), last_ms, moments)
    return draw(timeline, {"": series}, as_text, ceiling(find_peak([series])))


def find_peak(lines: Iterable[Series]) -> float:
    return max((each.number for series in lines for each in series if each), default=0)


def _find_runs(flags: Iterable[bool]) -> list[tuple[int, int]]:
    """Returns (start index, exclusive end index) for each run of consecutive true values."""
    runs, end = [], 0
    for flag, alike in groupby(flags):
        first, end = end, end + len(list(alike))
        if flag:
            runs.append((first, end))
    return runs


def _trace(spans: Sequence[tuple[float, float]], heights: Sequence[str | None], first: int, end: int) -> str:
    """Returns the SVG path of a chart line through the points from index `first` to `end - 1`.

    Each point stands for a time interval. `spans` has each interval's left and right x coordinates. `heights` has each
    interval's y coordinate, or None if the interval has no data.

    The path ends with a stroke of zero length, so that a line with only one point is still visible.
    """
    points = [
        f"{x:g},{y}"
        for index in range(first, min(end, len(spans)))
        if (y := heights[index]) is not None
        for x in _find_xs(spans, heights, index)
    ]
    return f"M{'L'.join(points)}h0"


def _find_xs(spans: Sequence[tuple[float, float]], heights: Sequence[str | None], index: int) -> list[float]:
    """Returns the x coordinates at which a line has an interval's value.

    A value belongs at the end of its interval, where it was sampled. Extending it sideways would make a rising line
    look as if it had levelled off. Only a value without neighbours fills its interval, because a dot is hard to see.
    """
    left, right = spans[index]
    is_alone = not any(heights[each] for each in (index - 1, index + 1) if 0 <= each < len(heights))
    return [left, right] if is_alone and left != right else [right]


def _shade(timeline: Timeline, flags: Iterable[bool]) -> str:
    edges = [*(each.at_ms for each in timeline.moments), timeline.end_ms]
    spans = [(timeline.place(edges[first]), timeline.place(edges[end])) for first, end in _find_runs(flags)]
    return "".join(f"M{left:g},0H{max(right, left + MARK_WIDTH_MIN):g}V100H{left:g}Z" for left, right in spans)


def _find_caveat(moment: Moment, value: Value | None) -> str:
    if missing := moment.find_missing([value]):
        return f"Partial chart: missing data from {name_brokers(missing)}"
    return "Partial chart: some values are unknown" if value and value.is_partial else ""


def _list_moments(
    timeline: Timeline, xs: Sequence[float], lines: Mapping[str, Series], as_text: Callable[[float], str], top: float
) -> str:
    times_ms = [each.at_ms for each in timeline.moments]
    started: dict[int, set[int]] = {}
    for at_ms, broker in timeline.starts:
        started.setdefault(bisect_right(times_ms, at_ms) - 1, set()).add(broker)
    moments = []
    for index, (x, moment) in enumerate(zip(xs, timeline.moments, strict=True)):
        values = {label: series[index] for label, series in lines.items()}
        texts = [f"{label and f'{label}: '}{_format_value(each, as_text)}" for label, each in values.items()]
        rank = round(100 * find_peak([list(values.values())]) / top)
        if down := moment.down_brokers:
            texts.append(f"{name_brokers(down)} {'was' if len(down) == 1 else 'were'} down")
        if missing := moment.find_missing(values.values()).difference(down):
            texts.append(f"missing data from {name_brokers(missing)}")
        if index in started:
            texts.append(f"{name_brokers(started[index])} started")
            rank += 100
        moments.append((x, moment.at_ms, "\n".join(texts), rank))
    return msgspec.json.encode(moments).decode()


def _format_value(value: Value | None, as_text: Callable[[float], str]) -> str:
    return "no data" if value is None else f"{'at least ' * value.is_partial}{as_text(value.number)}"


def _shorten(label: str) -> str:
    """Shortens the round value of an axis label: 1,500,000/s becomes 1.5M/s, and 40 bytes becomes 40 B."""

    def abbreviate(found: re.Match[str]) -> str:
        thousands = min(found[0].count(","), 4)
        return f"{int(found[0].replace(',', '')) / 1000**thousands:g}{' kMGT'[thousands]}"

    return re.sub("bytes?", "B", _LONG_NUMBER.sub(abbreviate, label))


def name_brokers(brokers: Iterable[int]) -> str:
    *others, last = map(str, sorted(brokers))
    return f"brokers {', '.join(others)} and {last}" if others else f"broker {last}"


def ceiling(value: float) -> int:
    """Returns the value at the top of a y axis: the next round number above `value`.

    The number is even, so that the middle label is an integer.
    """
    if value < _TOPS[0]:
        return 2 * int(value / 2 + 1)
    power: int = 10 ** (len(str(int(value))) - 2)
    return next(step * power for step in _TOPS if step * power > value)


def duration_ceiling(seconds: float) -> int:
    unit = next((each for each in (86_400, 3600, 60) if seconds >= each), 1)
    return ceiling(seconds / unit) * unit


def count_of(value: float) -> str:
    return f"{value:,.0f}"


def number_of(value: float) -> str:
    """Formats a number with enough digits that small rates, such as one record in 15 minutes, do not show as zero."""
    return count_of(value) if value >= 100 else f"{round(value, 1):g}" if value >= 0.1 else f"{value:.1g}"


def rate_of(value: float) -> str:
    return f"{number_of(value)}/s"


def size_of(value: float) -> str:
    return size_text(round(value))


def byte_rate_of(value: float) -> str:
    return f"{number_of(value)} bytes/s" if value < 0.95 else f"{size_of(value)}/s"


def wait_of(seconds: float) -> str:
    return duration_text(round(seconds))
