"""Combines the metrics that each broker has recorded over time into time series for the whole cluster. Pure.

A value is marked as partial if some of its data may be missing, for example from one broker. A partial value of zero
carries no information, so it is reported as unknown (None).
"""

from __future__ import annotations

import math
from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import cached_property
from statistics import median_high
from typing import Final, NamedTuple

from msgspec.structs import replace

from protocol.extensions.series_call import MINUTES, NodeValues, ReadSeries, SeriesPoint, SeriesReply, TopicValues

REGISTRATION_MS_MAX: Final = 30_000
"""The longest time that normally passes between a new broker's registration and its first recorded metrics."""
DURATION_S_MIN: Final = 0.1
"""The smallest duration by which a count is divided to get a rate.

A broker's first data point may cover almost no time, which would give an absurd rate.
"""


class Value(NamedTuple):
    number: float
    is_partial: bool = False
    missing_brokers: tuple[int, ...] = ()
    """The brokers that have no data for part of the period that this value covers."""


type Series = list[Value | None]


class _Step(NamedTuple):
    points: dict[int, SeriesPoint]
    missing_brokers: tuple[int, ...]
    lost_brokers: tuple[int, ...] = ()
    """The brokers whose metrics for this time step are lost or could not be fetched. This is a subset of
    `missing_brokers`.

    Such a broker may have been running and coordinating consumer groups, so the step's group metrics may be incomplete.
    The rest of `missing_brokers` were down, and had no group metrics to record.
    """
    down_brokers: tuple[int, ...] = ()
    """The brokers that are known to have been down or fenced for part of this time step."""


class _Lags(NamedTuple):
    totals: Series
    peaks: dict[str, float]


class ClusterSeries:
    def __init__(
        self, call: ReadSeries, replies: Mapping[int, SeriesReply], window_ms: tuple[int, int] | None = None
    ) -> None:
        """Combines the brokers' replies, of which there must be at least one.

        The series end at the current time by the brokers' clocks, not by this machine's clock. If `window_ms` is given
        as (start, end), only the data points that overlap this period are kept.
        """
        self._is_total = call.name is None
        self._is_by_minute = call.resolution == MINUTES
        self.step_ms = max(each.step_ms for each in replies.values())
        self.replies = {broker: each for broker, each in sorted(replies.items()) if each.step_ms == self.step_ms}
        usual = median_high(each.newest for each in self.replies.values())
        self.skewed_brokers = [broker for broker, each in self.replies.items() if abs(each.newest - usual) > 1]
        # One broker may be about to take the sample that another has just taken.
        end = 1 + min(each.newest for each in self.replies.values() if each.newest >= usual - 1)
        self.times_ms = range((end - call.count) * self.step_ms, end * self.step_ms, self.step_ms)
        """The start time of each data point of the series."""
        points: dict[int, dict[int, SeriesPoint]] = {number: {} for number in range(end - call.count, end)}
        for broker, reply in self.replies.items():
            for point in reply.points:
                if point.number in points:
                    points[point.number][broker] = point
        recorded_samples = max(each.recorded_samples for each in self.replies.values())
        self.first_start_ms = None if recorded_samples > call.count * call.resolution else self._find_first_start()
        """The earliest time at which any broker of this cluster started.

        None if the cluster is older than the requested time range, or if the brokers no longer remember that start.
        """
        self._steps = list(self._make_steps(points.values()))
        if window_ms is not None:
            first = bisect_right(self.times_ms, window_ms[0] - self.step_ms)
            kept = slice(first, bisect_left(self.times_ms, window_ms[1]))
            self.times_ms, self._steps = self.times_ms[kept], self._steps[kept]

    def _find_first_start(self) -> int | None:
        replies = self.replies.values()
        start_ms = min((at_ms for each in replies for at_ms in each.starts_ms), default=None)
        first_point_ms = min((each.points[0].number * self.step_ms for each in replies if each.points), default=None)
        # A broker remembers only a limited number of starts.
        return (
            start_ms if start_ms is None or first_point_ms is None or start_ms < first_point_ms + self.step_ms else None
        )

    def _make_steps(self, all_points: Iterable[dict[int, SeriesPoint]]) -> Iterator[_Step]:
        lost: tuple[int, ...] = ()
        members: set[int] = set()
        for at_ms, points in zip(self.times_ms, all_points, strict=True):
            registered = set(points).union(*(each.brokers for each in points.values()))
            # Without earlier points, only the beginning of the history tells a new broker from one with a new disk.
            may_be_new = registered - members if members or self.first_start_ms is not None else set()
            joining = {each for each in may_be_new if self._is_joining(each, at_ms, has_point=each in points)}
            members |= registered - (joining - points.keys())
            for broker in joining & points.keys():
                before_s = max(0, (self.first_start_ms or 0) - at_ms) / 1000
                duration_s = max(points[broker].duration_s - before_s, DURATION_S_MIN)
                points[broker] = replace(points[broker], is_complete=True, duration_s=duration_s)
            missing = tuple(
                sorted(each for each in registered - joining if each not in points or not points[each].is_complete)
            )
            # A new broker's first point is incomplete too, so that point is lost only if the one before is.
            lost = tuple(
                each for each in missing if self._is_lost(each, at_ms if each in lost else at_ms + self.step_ms)
            )
            # A point is also incomplete if the clock has stepped back, and it has counted for too long.
            absent = {each for each in missing if each not in points or points[each].duration_s * 1000 <= self.step_ms}
            fenced = {broker for each in points.values() for broker in each.fenced_brokers}
            yield _Step(points, missing, lost, tuple(sorted((absent.difference(lost) | fenced) - joining)))

    def _is_joining(self, broker: int, at_ms: int, *, has_point: bool) -> bool:
        """Whether `broker` is a new broker that joins the cluster during the time step that begins at `at_ms`.

        A broker joins in the step in which it starts for the very first time. `has_point` says whether the broker
        recorded data for the step:

        - If it recorded data, its first start must be within the step, and the broker must not have restarted in that
          step.
        - If it recorded none, its first start may also be up to `REGISTRATION_MS_MAX` after the step. The reason is
          that a new broker registers first, and records its start a little later.
        """
        if (reply := self.replies.get(broker)) is None or not reply.starts_ms:
            return False
        first_ms, *later = reply.starts_ms
        end_ms = at_ms + self.step_ms + (0 if has_point else REGISTRATION_MS_MAX)
        is_first = first_ms == reply.intact_since_ms or reply.is_loading
        return is_first and at_ms <= first_ms < end_ms and not (has_point and later and later[0] < end_ms)

    def _is_lost(self, broker: int, at_ms: int) -> bool:
        return broker not in self.replies or at_ms <= self.replies[broker].intact_since_ms

    def list_starts(self) -> list[tuple[int, int]]:
        """Returns when the brokers started, as sorted (time, broker id) pairs. Covers only the series' time range."""
        starts = [(at_ms, broker) for broker, reply in self.replies.items() for at_ms in reply.starts_ms]
        return sorted(each for each in starts if self.times_ms.start <= each[0] < self.times_ms.stop)

    def list_missing_brokers(self) -> list[tuple[int, ...]]:
        return [each.missing_brokers for each in self._steps]

    def list_down_brokers(self) -> list[tuple[int, ...]]:
        return [each.down_brokers for each in self._steps]

    def list_recorded(self) -> list[bool]:
        """Returns one flag per data point of the series: whether any broker has recorded metrics for that time."""
        return [bool(each.points) for each in self._steps]

    # Topics.

    def sum_rates(self, read: Callable[[TopicValues], float]) -> Series:
        """Returns the per-second rate of a topic counter, summed over all brokers."""
        return [self._sum_topics(step, lambda at, values: read(values) / at.duration_s) for step in self._steps]

    def sum_sizes(self) -> Series:
        series = []
        for points, missing, *_ in self._steps:
            measured = {broker: each for broker, each in points.items() if each.has_sizes}
            step = _Step(measured, tuple(sorted({*missing, *points} - measured.keys())))
            series.append(self._sum_topics(step, lambda _, values: values.size_bytes))
        return series

    def _sum_topics(self, step: _Step, read: Callable[[SeriesPoint, TopicValues], float]) -> Value | None:
        numbers = [read(each, each.topics) for each in step.points.values() if each.topics]
        if not (numbers or (step.points and self._is_total)):
            return None
        return _make_value(sum(numbers), any(each.lacks_topics for each in step.points.values()), step.missing_brokers)

    # Groups.

    def sum_lags(self) -> Series:
        return self._lags.totals

    def find_peak_lags(self) -> Mapping[str, Value]:
        """Returns each group's highest lag in the time range.

        The value is marked as partial if the true peak may be higher. That is the case if a sample was only a lower
        bound, or if a broker's recorded data is lost.
        """
        peaks = self._lags.peaks
        partial = {name for each in self.replies.values() for name in each.partly_withheld_groups}
        for step in self._steps:
            partial |= self._find_lower_bounds(step)
            if not self._is_by_minute and step.lost_brokers:
                partial |= peaks.keys()
            elif any(each not in step.points for each in step.lost_brokers):
                partial |= peaks.keys() - self._merge_lags(step).keys()
        return {name: Value(lag, name in partial) for name, lag in peaks.items()}

    def _find_lower_bounds(self, step: _Step) -> set[str]:
        return {
            self.replies[broker].groups[index]
            for broker, point in step.points.items()
            if point.groups
            for index in array("H", point.groups.lower_bounds)
        }

    def find_longest_waits(self) -> Series:
        series = []
        for step in self._steps:
            found = [each.groups for each in step.points.values() if each.groups]
            waited_s = max((each.waited_s for each in found), default=0)
            series.append(self._make_group_value(step, waited_s, any(each.is_wait_lower_bound for each in found)))
        return series

    def list_exact_lags(self) -> dict[str, list[tuple[float, float]]]:
        """Returns each group's lag over time, as (time in seconds, lag) pairs by group id.

        A sample is left out if its lag is zero or is only a lower bound.
        """
        found: dict[str, list[tuple[float, float]]] = {}
        for at_ms, step in zip(self.times_ms, self._steps, strict=True):
            lags = self._merge_lags(step)
            for name in lags.keys() - self._find_lower_bounds(step):
                found.setdefault(name, []).append(((at_ms + self.step_ms) / 1000, lags[name]))
        return found

    @cached_property
    def _lags(self) -> _Lags:
        found = _Lags([], {name: 0 for each in self.replies.values() for name in each.groups})
        for step in self._steps:
            lags = self._merge_lags(step)
            found.peaks.update({name: lag for name, lag in lags.items() if lag > found.peaks[name]})
            parts = [each.groups for each in step.points.values() if each.groups]
            total = sum(lags.values()) + sum(each.other_lag for each in parts)
            found.totals.append(self._make_group_value(step, total, any(each.is_lag_lower_bound for each in parts)))
        return found

    def _merge_lags(self, step: _Step) -> dict[str, float]:
        """Returns each group's lag in one time step, by group id.

        If a group has changed coordinators, two brokers may report its lag. The higher lag is used.
        """
        merged: dict[str, float] = {}
        for broker, point in step.points.items():
            if point.groups is not None:
                names = map(self.replies[broker].groups.__getitem__, array("H", point.groups.indexes))
                lags = dict(zip(names, array("f", point.groups.lags), strict=True))
                merged |= lags | {name: max(lags[name], merged[name]) for name in lags.keys() & merged.keys()}
        return merged

    def _make_group_value(self, step: _Step, number: float, is_lower_bound: bool) -> Value | None:
        points = step.points.values()
        if not self._is_total:
            # One sample needs only the group's coordinator, but a quarter of an hour may have had several.
            missing = () if self._is_by_minute else step.lost_brokers
            return _make_value(number, is_lower_bound, missing) if any(each.groups for each in points) else None
        value = _make_value(number, any(each.lacks_groups for each in points), step.missing_brokers) if points else None
        # One partition without a commit must not hide that all other lags are zero.
        return value._replace(is_partial=True) if value and is_lower_bound else value

    # Nodes.

    def read_node(self, broker: int, read: Callable[[NodeValues], float | None], *, is_rate: bool = False) -> Series:
        series: Series = []
        for step in self._steps:
            point = step.points.get(broker)
            number = read(point.node) if point and point.node else None
            if point is None or number is None:
                series.append(None)
                continue
            value = _make_value(number / point.duration_s, not point.is_complete) if is_rate else Value(number)
            series.append(value and value._replace(missing_brokers=step.missing_brokers))
        return series

    def find_registered_brokers(self) -> set[int]:
        """Returns the ids of the registered brokers, including those that are down.

        Every broker records in its data points which brokers are registered. The result is the union of the broker ids
        in each broker's newest data point.
        """
        return {broker for each in self.replies.values() if each.points for broker in each.points[-1].brokers}


def _make_value(number: float, is_partial: bool, missing_brokers: tuple[int, ...] = ()) -> Value | None:
    is_partial |= bool(missing_brokers)
    return None if math.isnan(number) or (is_partial and not number) else Value(number, is_partial, missing_brokers)
