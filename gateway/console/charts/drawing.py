"""Turns series into the SVG paths of a chart, in a box of 100 by 100. Pure."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import groupby
from typing import Final, NamedTuple

import msgspec

from admin.series import Series, Value
from common.quantities import duration_text, size_text

SPAN_MS_MIN: Final = 30_000
GAP_MS: Final = 30_000
"""Polls further apart are not joined, because polling was paused in between."""
MARK_WIDTH_MIN: Final = 0.4
"""A minute without data stays visible in a day."""


class Timeline(NamedTuple):
    start_ms: int
    end_ms: int
    times_ms: Sequence[int]
    """The start of each point."""
    step_ms: int = 0
    starts: Sequence[tuple[int, int]] = ()
    """The times at which brokers have started, with their ids."""
    missing_brokers: Sequence[tuple[int, ...]] = ()
    """Those of each point."""

    def place(self, at_ms: float) -> float:
        return min(100.0, round(100 * (at_ms - self.start_ms) / (self.end_ms - self.start_ms), 2))

    def find_missing(self, index: int, values: Iterable[Value | None]) -> set[int]:
        """Returns the brokers whose data a point needs. Without a value, any that is missing may have had it."""
        if known := list(filter(None, values)):
            return {broker for each in known for broker in each.missing_brokers}
        return set(self.missing_brokers[index] if self.missing_brokers else ())


class Line(NamedTuple):
    label: str
    path: str
    partial_path: str
    last: str | None


class Chart(NamedTuple):
    lines: tuple[Line, ...] = ()
    area: str = ""
    gaps: str = ""
    missing_brokers: str = ""
    starts: str = ""
    """These four are SVG paths."""
    top: str = ""
    ticks_ms: Sequence[int] = ()
    step_ms: int = 0
    moments: str = "[]"
    """JSON for the tooltip: each point's position, time, text, and its rank among the points of one pixel."""


def draw(timeline: Timeline, lines: Mapping[str, Series], as_text: Callable[[float], str], top: float) -> Chart:
    xs = [timeline.place(each + timeline.step_ms / 2) for each in timeline.times_ms]
    columns = list(zip(*lines.values(), strict=True))
    lacks_broker = [bool(timeline.find_missing(index, each)) for index, each in enumerate(columns)]
    drawn, areas = [], []
    for label, series in lines.items():
        points = [
            f"{x:g},{100 - 100 * each.number / top:.3g}" if each else "" for x, each in zip(xs, series, strict=True)
        ]
        whole = _find_runs(each is not None and not each.is_partial for each in series)
        partial = _find_runs(each is not None and each.is_partial for each in series)
        drawn.append(
            Line(
                label,
                "".join(_join(points[first:end]) for first, end in whole),
                "".join(_join(points[max(0, first - 1) : end + 1]) for first, end in partial),
                _format_value(series[-1], as_text) if series[-1] else None,
            )
        )
        if len(lines) == 1:
            areas = [f"{_join(points[first:end])}V100H{xs[first]:g}Z" for first, end in _find_runs(map(bool, series))]
    return Chart(
        tuple(drawn),
        "".join(areas),
        gaps=_shade(timeline, (not any(each) and not lacks_broker[index] for index, each in enumerate(columns))),
        missing_brokers=_shade(timeline, lacks_broker),
        starts="".join(f"M{timeline.place(at_ms):g},-4V100" for at_ms, _ in timeline.starts),
        top=as_text(top),
        ticks_ms=(timeline.start_ms, (timeline.start_ms + timeline.end_ms) // 2),
        step_ms=timeline.step_ms,
        moments=_list_moments(timeline, xs, lines, as_text, top),
    )


def draw_polls(polls: Iterable[tuple[float, float | None]], as_text: Callable[[float], str]) -> Chart:
    """Takes times in seconds with their values. The newest is at the right edge."""
    values: dict[int, Value | None] = {}
    last_ms = None
    for at_s, number in polls:
        if number is not None:
            if last_ms is not None and at_s * 1000 - last_ms > GAP_MS:
                values[last_ms + 1] = None
            values[last_ms := round(at_s * 1000)] = Value(number)
    if last_ms is None:
        return Chart()
    timeline = Timeline(min(*values, last_ms - SPAN_MS_MIN), last_ms, list(values))
    series = list(values.values())
    return draw(timeline, {"": series}, as_text, ceiling(find_peak([series])))


def find_peak(lines: Iterable[Series]) -> float:
    return max((each.number for series in lines for each in series if each), default=0)


def _find_runs(flags: Iterable[bool]) -> list[tuple[int, int]]:
    """Returns the first index and the end of each run of true values."""
    runs, end = [], 0
    for flag, alike in groupby(flags):
        first, end = end, end + len(list(alike))
        if flag:
            runs.append((first, end))
    return runs


def _join(points: Iterable[str]) -> str:
    """The empty stroke at the end makes a single point visible."""
    return f"M{'L'.join(filter(None, points))}h0"


def _shade(timeline: Timeline, flags: Iterable[bool]) -> str:
    edges = [*timeline.times_ms, timeline.end_ms]
    spans = [(timeline.place(edges[first]), timeline.place(edges[end])) for first, end in _find_runs(flags)]
    return "".join(f"M{left:g},0H{max(right, left + MARK_WIDTH_MIN):g}V100H{left:g}Z" for left, right in spans)


def _list_moments(
    timeline: Timeline, xs: Sequence[float], lines: Mapping[str, Series], as_text: Callable[[float], str], top: float
) -> str:
    started: dict[int, set[int]] = {}
    for at_ms, broker in timeline.starts:
        started.setdefault(bisect_right(timeline.times_ms, at_ms) - 1, set()).add(broker)
    moments = []
    for index, (x, at_ms) in enumerate(zip(xs, timeline.times_ms, strict=True)):
        values = {label: series[index] for label, series in lines.items()}
        texts = [f"{label and f'{label}: '}{_format_value(each, as_text)}" for label, each in values.items()]
        if missing := timeline.find_missing(index, values.values()):
            texts.append(f"data of {name_brokers(missing)} is incomplete")
        rank = round(100 * find_peak([list(values.values())]) / top)
        if index in started:
            texts.append(f"{name_brokers(started[index])} started")
            rank += 100
        moments.append((x, at_ms, "\n".join(texts), rank))
    return msgspec.json.encode(moments).decode()


def _format_value(value: Value | None, as_text: Callable[[float], str]) -> str:
    return "no data" if value is None else f"{'at least ' * value.is_partial}{as_text(value.number)}"


def name_brokers(brokers: Iterable[int]) -> str:
    *others, last = map(str, sorted(brokers))
    return f"brokers {', '.join(others)} and {last}" if others else f"broker {last}"


def ceiling(value: float) -> int:
    """Returns the next round number above a value: 1, 2, 5, 10, 20 and so on."""
    power = 10 ** (len(str(int(value))) - 1)
    return int(next(step * power for step in (1, 2, 5, 10) if step * power > value))


def duration_ceiling(seconds: float) -> int:
    unit = next((each for each in (86_400, 3600, 60) if seconds >= each), 1)
    return ceiling(seconds / unit) * unit


def count_of(value: float) -> str:
    return f"{value:,.0f}"


def number_of(value: float) -> str:
    """One record in a quarter of an hour is not rounded to zero."""
    return count_of(value) if value >= 100 else f"{round(value, 1):g}" if value >= 0.1 else f"{value:.1g}"


def rate_of(value: float) -> str:
    return f"{number_of(value)}/s"


def size_of(value: float) -> str:
    return size_text(round(value))


def byte_rate_of(value: float) -> str:
    return f"{number_of(value)} bytes/s" if value < 0.95 else f"{size_of(value)}/s"


def wait_of(seconds: float) -> str:
    return duration_text(round(seconds))
