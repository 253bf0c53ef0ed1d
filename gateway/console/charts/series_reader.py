"""Fetches the brokers' time series for a console user's charts. They are cached until the brokers' next sample."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Hashable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any, Final, NamedTuple

from admin.diagnosis.snapshot import Broker
from admin.series import ClusterSeries, Value
from client.addresses import Address
from client.client import Client
from client.errors import ClientError
from client.series import ask_series
from gateway.console.charts.drawing import Chart, draw, find_peak, name_brokers
from gateway.console.charts.fitting import fit_timeline
from gateway.console.charts.ranges import HistoryExtent, TimeRange
from gateway.console.charts.table import Metric
from gateway.console.charts.trend import WINDOW_MINUTES, LagHistory
from gateway.console.cluster_view import ClusterView
from protocol.extensions.series_call import GROUPS_MAX, MINUTES, TOPICS_MAX, ReadSeries, SeriesReply

ENTRIES_MAX: Final = 8
THREADS_MAX: Final = 8
TIMEOUT_S: Final = 5.0
PATIENCE_S: Final = 1.0
"""How long a page waits for the brokers' time series.

If the brokers respond later, the charts appear when the page next refreshes.
"""
FRESH_S: Final = 60.0
RETRY_S: Final = 5.0
SAMPLING_S: Final = 1.0
"""How many seconds a broker may need to take a sample of its metrics.

The console caches the brokers' time series until the next sample is due, plus this many seconds.
"""


class Summary(NamedTuple):
    extent: HistoryExtent | None = None
    """How far back the brokers' time series go, and where they end. None if no broker has returned time series."""
    lags: Mapping[str, LagHistory] = {}
    notes: tuple[str, ...] = ()
    is_pending: bool = False


class StoredCharts(NamedTuple):
    charts: Mapping[Metric, Chart]
    peak_lags: Mapping[str, Value]
    notes: tuple[str, ...]
    version: str
    is_shortened: bool = False
    """Whether the charts omit the start of the requested time range, because there is no earlier data."""


class _Answers(NamedTuple):
    series: ClusterSeries | None
    notes: tuple[str, ...]
    fresh_s: float


class _Read(NamedTuple):
    future: Future[tuple[float, Any]]
    """The future for the background read of the brokers' time series. It resolves to (expiry time, result)."""
    begun_s: float
    previous: Any
    """The result of the previous read of the time series.

    Pages show that older result while this read is in progress.
    """


class SeriesReader:
    def __init__(self, connect: Callable[[], Client]) -> None:
        self._connect = connect
        self._lock = threading.Lock()
        self._cache: dict[Hashable, _Read] = {}
        """The cached reads of the brokers' time series, least recently used first."""
        self._threads = ThreadPoolExecutor(ENTRIES_MAX, "series")

    def read_summary(self, cluster: ClusterView) -> Summary:
        call = ReadSeries(resolution=MINUTES, count=WINDOW_MINUTES, with_groups=True)
        return self._read(cluster, call, None, _summarize) or Summary(is_pending=True)

    def read_charts(
        self, cluster: ClusterView, metrics: tuple[Metric, ...], span: TimeRange, name: str | None
    ) -> StoredCharts | None:
        """Returns the charts of these metrics, or None if the brokers have not responded yet.

        `name` selects one topic or group.
        """
        sources = {each.source for each in metrics}
        call = ReadSeries(
            resolution=span.resolution,
            count=span.points,
            with_topics="topics" in sources,
            with_groups="groups" in sources,
            with_node="node" in sources,
            name=name,
        )
        return self._read(
            cluster,
            call,
            metrics,
            lambda answers: _draw_all(answers, metrics, is_zoomed=span.window_ms is not None),
            span.window_ms,
        )

    def _read[T](
        self,
        cluster: ClusterView,
        call: ReadSeries,
        use: Hashable,
        convert: Callable[[_Answers], T],
        window_ms: tuple[int, int] | None = None,
    ) -> T | None:
        def fetch() -> tuple[float, T]:
            answers = self._ask_all(cluster, call, window_ms)
            result = convert(answers)
            return time.monotonic() + answers.fresh_s, result

        with self._lock:
            now_s = time.monotonic()
            read = self._cache.pop((call, use, window_ms), None)
            if read is None:
                read = _Read(self._threads.submit(fetch), now_s, None)
            elif read.future.done():
                until_s, last = read.future.result()
                if now_s >= until_s:
                    read = _Read(self._threads.submit(fetch), now_s, last if now_s < until_s + FRESH_S else None)
            self._cache[call, use, window_ms] = read
            if len(self._cache) > ENTRIES_MAX:
                self._cache.pop(next(iter(self._cache))).future.cancel()
        is_done = wait([read.future], max(0, read.begun_s + PATIENCE_S - now_s)).done and not read.future.cancelled()
        found: T | None = read.future.result()[1] if is_done else read.previous
        return found

    def _ask_all(self, cluster: ClusterView, call: ReadSeries, window_ms: tuple[int, int] | None) -> _Answers:
        silent = cluster.sample.silent
        brokers = [each for each in cluster.snapshot.brokers if each.id not in silent]
        with ThreadPoolExecutor(THREADS_MAX) as pool:
            results = dict(pool.map(lambda each: (each.id, self._ask(each, call)), brokers))
        replies = {broker: each for broker, each in results.items() if isinstance(each, SeriesReply)}
        failures = {broker: each for broker, each in results.items() if isinstance(each, ClientError)}
        notes = [f"Cannot read the history of broker {broker}: {error}" for broker, error in failures.items()]
        if not replies:
            return _Answers(None, tuple(notes), RETRY_S if failures or silent else FRESH_S)
        series = ClusterSeries(call, replies, window_ms)
        absent = series.find_registered_brokers() - results.keys()
        if absent:
            notes.append(
                f"Cannot reach {name_brokers(absent)}. Each broker stores its own part of the charts, "
                "so they are incomplete until it is back."
            )
        if without := [broker for broker, each in results.items() if each is None]:
            notes.append(f"No history on {name_brokers(without)}: Apache Kafka, or recording is turned off.")
        fresh_s = min(each.next_sample_in_ms for each in replies.values()) / 1000 + SAMPLING_S
        if failures or absent or any(each.is_loading for each in replies.values()):
            fresh_s = min(fresh_s, RETRY_S)
        return _Answers(series, (*notes, *_list_limits(series, call)), fresh_s)

    def _ask(self, broker: Broker, call: ReadSeries) -> SeriesReply | ClientError | None:
        try:
            with self._connect() as client, client.timeout(TIMEOUT_S):
                return ask_series(client, Address(broker.host, broker.port), call)
        except ClientError as error:
            return error


def _list_limits(series: ClusterSeries, call: ReadSeries) -> Iterator[str]:
    replies = series.replies
    if loading := [broker for broker, each in replies.items() if each.is_loading]:
        yield f"Still loading the earlier history of {name_brokers(loading)}."
    if series.skewed_brokers:
        yield f"The clock of {name_brokers(series.skewed_brokers)} differs from the others, which shifts its data."
    if any(each.is_denied for each in replies.values()):
        needed = (
            "the cluster"
            if call.with_node
            else "the group and all topics in which it has offsets"
            if call.with_groups
            else "the topic"
        )
        yield f"These charts need the permission to describe {needed}."
    elif any(each.withholds_groups for each in replies.values()):
        yield "The charts leave out the times at which a group had offsets in a topic that you may not describe."
    if any(each.has_reached_limit for each in replies.values()):
        limit = f"A broker keeps separate series only for its {TOPICS_MAX} most active topics and {GROUPS_MAX} groups."
        if call.name is None:
            yield f"{limit} The others count in the totals of users who may describe everything."
        else:
            yield f"{limit} This one was not always among them."


def _summarize(answers: _Answers) -> Summary:
    if (series := answers.series) is None:
        return Summary(notes=answers.notes)
    samples = max(each.recorded_samples for each in series.replies.values())
    return Summary(HistoryExtent(samples, series.times_ms.stop, series.step_ms), series.list_exact_lags())


def _draw_all(answers: _Answers, metrics: tuple[Metric, ...], *, is_zoomed: bool) -> StoredCharts:
    version = str(time.time_ns())
    if (series := answers.series) is None or any(each.is_denied for each in series.replies.values()):
        return StoredCharts({}, {}, answers.notes, version)
    lines = {metric: metric.read(series) for metric in metrics}
    all_lines = [each for of_metric in lines.values() for each in of_metric.values()]
    timeline = fit_timeline(series, () if is_zoomed else all_lines)
    if timeline is None:
        note = "No data in this range" if is_zoomed else "The first point comes within a minute"
        return StoredCharts(dict.fromkeys(metrics, Chart(placeholder=note)), {}, answers.notes, version)
    charts = {}
    for metric, of_metric in lines.items():
        shown = {label: each[-len(timeline.moments) :] for label, each in of_metric.items()}
        charts[metric] = draw(timeline, shown, metric.as_text, metric.find_top(find_peak(shown.values())))
    is_shortened = timeline.start_ms > series.times_ms.start
    return StoredCharts(charts, series.find_peak_lags(), answers.notes, version, is_shortened)
