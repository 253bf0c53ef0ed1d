"""Asks the brokers for their time series, and keeps one user's charts until the brokers' next sample."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Hashable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import Any, Final, NamedTuple, TypeVar

from admin.diagnosis.snapshot import Broker
from admin.series import ClusterSeries, Value
from client.addresses import Address
from client.client import Client
from client.errors import ClientError
from client.series import ask_series
from gateway.console.charts.drawing import Chart, Timeline, draw, find_peak, name_brokers
from gateway.console.charts.table import Metric, TimeRange
from gateway.console.charts.trend import WINDOW_MINUTES, LagHistory
from gateway.console.cluster_view import ClusterView
from protocol.extensions.series_call import GROUPS_MAX, MINUTES, TOPICS_MAX, ReadSeries, SeriesReply

T = TypeVar("T")

ENTRIES_MAX: Final = 8
THREADS_MAX: Final = 8
TIMEOUT_S: Final = 5.0
PATIENCE_S: Final = 1.0
"""A page waits no longer for a read. Its next refresh shows the result."""
FRESH_S: Final = 60.0
RETRY_S: Final = 5.0
SAMPLING_S: Final = 1.0
"""All brokers have finished a sample so long after its time."""


class Summary(NamedTuple):
    recorded_samples: int | None = None
    """None if no broker has answered with time series."""
    lags: Mapping[str, LagHistory] = {}
    notes: tuple[str, ...] = ()
    is_pending: bool = False


class StoredCharts(NamedTuple):
    charts: Mapping[Metric, Chart]
    peak_lags: Mapping[str, Value]
    notes: tuple[str, ...]
    version: str


class _Answers(NamedTuple):
    series: ClusterSeries | None
    notes: tuple[str, ...]
    fresh_s: float


class _Read(NamedTuple):
    future: Future[tuple[float, Any]]
    """The result's expiry, and the result."""
    begun_s: float
    previous: Any
    """The result that an open page shows meanwhile."""


class SeriesReader:
    def __init__(self, connect: Callable[[], Client]) -> None:
        self._connect = connect
        self._lock = threading.Lock()
        self._cache: dict[Hashable, _Read] = {}
        """From the least recently used."""
        self._threads = ThreadPoolExecutor(ENTRIES_MAX, "series")

    def read_summary(self, cluster: ClusterView) -> Summary:
        call = ReadSeries(resolution=MINUTES, count=WINDOW_MINUTES, with_groups=True)
        return self._read(cluster, call, None, _summarize) or Summary(is_pending=True)

    def read_charts(
        self, cluster: ClusterView, metrics: tuple[Metric, ...], span: TimeRange, name: str | None
    ) -> StoredCharts | None:
        """`name` selects a topic or a group. Returns None while the brokers are slow to answer."""
        sources = {each.source for each in metrics}
        call = ReadSeries(
            resolution=span.resolution,
            count=span.points,
            with_topics="topics" in sources,
            with_groups="groups" in sources,
            with_node="node" in sources,
            name=name,
        )
        return self._read(cluster, call, metrics, lambda answers: _draw_all(answers, metrics))

    def _read(
        self, cluster: ClusterView, call: ReadSeries, use: Hashable, convert: Callable[[_Answers], T]
    ) -> T | None:
        def fetch() -> tuple[float, T]:
            answers = self._ask_all(cluster, call)
            result = convert(answers)
            return time.monotonic() + answers.fresh_s, result

        with self._lock:
            now_s = time.monotonic()
            read = self._cache.pop((call, use), None)
            if read is None:
                read = _Read(self._threads.submit(fetch), now_s, None)
            elif read.future.done():
                until_s, last = read.future.result()
                if now_s >= until_s:
                    read = _Read(self._threads.submit(fetch), now_s, last if now_s < until_s + FRESH_S else None)
            self._cache[call, use] = read
            if len(self._cache) > ENTRIES_MAX:
                self._cache.pop(next(iter(self._cache))).future.cancel()
        is_done = wait([read.future], max(0, read.begun_s + PATIENCE_S - now_s)).done and not read.future.cancelled()
        found: T | None = read.future.result()[1] if is_done else read.previous
        return found

    def _ask_all(self, cluster: ClusterView, call: ReadSeries) -> _Answers:
        silent = cluster.sample.silent
        brokers = [each for each in cluster.snapshot.brokers if each.id not in silent]
        with ThreadPoolExecutor(THREADS_MAX) as pool:
            results = dict(pool.map(lambda each: (each.id, self._ask(each, call)), brokers))
        replies = {broker: each for broker, each in results.items() if isinstance(each, SeriesReply)}
        failures = {broker: each for broker, each in results.items() if isinstance(each, ClientError)}
        notes = [f"The history of broker {broker} is missing: {error}" for broker, error in failures.items()]
        if not replies:
            return _Answers(None, tuple(notes), RETRY_S if failures or silent else FRESH_S)
        series = ClusterSeries(call, replies)
        absent = series.find_registered_brokers() - results.keys()
        if absent:
            notes.append(f"The history of {name_brokers(absent)} is missing: a broker shows it only while it runs.")
        if without := [broker for broker, each in results.items() if each is None]:
            notes.append(f"There is no history on {name_brokers(without)}: it needs a release after Barnabas 0.6.")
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
        yield f"The history from before the start of {name_brokers(loading)} is still being read."
    if series.skewed_brokers:
        yield f"The clock of {name_brokers(series.skewed_brokers)} differs from the others, which shifts its data."
    if any(each.is_denied for each in replies.values()):
        needed = (
            "the cluster" if call.with_node else "the group and all its topics" if call.with_groups else "the topic"
        )
        yield f"These charts need the permission to describe {needed}."
    elif any(each.withholds_groups for each in replies.values()):
        yield "The totals leave out groups that have read topics which you may not describe."
    if any(each.has_reached_limit for each in replies.values()):
        limit = f"A broker keeps separate series only for its {TOPICS_MAX} most active topics and {GROUPS_MAX} groups."
        if call.name is None:
            yield f"{limit} The others count in the totals of users who may describe everything."
        else:
            yield f"{limit} This one was not always among them."


def _summarize(answers: _Answers) -> Summary:
    if (series := answers.series) is None:
        return Summary(notes=answers.notes)
    return Summary(max(each.recorded_samples for each in series.replies.values()), series.list_exact_lags())


def _draw_all(answers: _Answers, metrics: tuple[Metric, ...]) -> StoredCharts:
    version = str(time.time_ns())
    if (series := answers.series) is None:
        return StoredCharts({}, {}, answers.notes, version)
    times_ms = series.times_ms
    timeline = Timeline(
        times_ms.start, times_ms.stop, times_ms, series.step_ms, series.list_starts(), series.list_missing_brokers()
    )
    charts = {}
    if not any(each.is_denied for each in series.replies.values()):
        for metric in metrics:
            lines = metric.read(series)
            charts[metric] = draw(timeline, lines, metric.as_text, metric.find_top(find_peak(lines.values())))
    return StoredCharts(charts, series.find_peak_lags(), answers.notes, version)
