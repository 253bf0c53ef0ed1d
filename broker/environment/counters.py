"""Counters and histograms behind the metrics: plain integers, read when the metrics page is requested.

Counting costs one addition. Recording a duration also costs a search in a short tuple of bucket bounds. Prometheus
names are defined elsewhere. Counterpart: BrokerTopicMetrics, RequestMetrics.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from operator import add
from typing import Final

from storage.validation import InvalidRecords

FORGOTTEN_MAX: Final = 1000
_SHORTEST_S: Final = 10e-6
_GROWTH: Final = 1.2
BOUNDS_S: Final = tuple(_SHORTEST_S * _GROWTH**power for power in range(88))
"""Upper bounds of the histogram buckets, from 10 us to 77 s. One more bucket holds all longer durations. A quantile
computed from the buckets is off by 20 % at most, and typically by 10 %.
"""


class DurationHistogram:
    __slots__ = ("counts", "sum_s")

    def __init__(self) -> None:
        self.counts = [0] * (len(BOUNDS_S) + 1)
        self.sum_s = 0.0

    def add(self, duration_s: float) -> None:
        self.counts[bisect_left(BOUNDS_S, duration_s)] += 1
        self.sum_s += duration_s

    @property
    def count(self) -> int:
        return sum(self.counts)


def sum_histograms(histograms: Sequence[DurationHistogram]) -> DurationHistogram:
    """Returns a new histogram that is the sum of `histograms`, which must not be empty."""
    total = DurationHistogram()
    total.counts = histograms[0].counts.copy()
    for other in histograms[1:]:
        total.counts = list(map(add, total.counts, other.counts, strict=False))
    total.sum_s = sum(each.sum_s for each in histograms)
    return total


class RequestStats:
    """Request statistics of one API.

    There is a histogram for each of these durations:

    - `queue`: from the arrival of the request's last byte until its handler starts.
    - `local`: from then until the handler returns.
    - `remote`: the wait after that, for replicas, data or other group members.
    - `total`: from the arrival of the last byte until the response is ready.

    The time to send the response is measured only for a sample of the requests (`response_timing.py`).
    """

    __slots__ = (
        "_immediate",
        "_local",
        "_queue",
        "_total",
        "by_version",
        "errors",
        "parked",
        "remote",
        "response_queue",
        "response_send",
        "throttled",
        "waits",
    )

    def __init__(self, versions: int) -> None:
        self.by_version = [0] * versions
        """Request counts, indexed by version minus the lowest supported version."""
        self.errors: defaultdict[int, int] = defaultdict(int)
        """The number of times that each error code has occurred in responses. NONE is counted too."""
        self.parked = 0
        """The number of requests whose response is currently delayed."""
        self._immediate = DurationHistogram()
        """The durations of the requests that did not wait before or after their handler ran. Most requests do not wait.

        One duration says everything about such a request, so the request is left out of `_queue`, `_local` and
        `_total`.
        """
        self._queue = DurationHistogram()
        self._local = DurationHistogram()
        self._total = DurationHistogram()
        self.remote = DurationHistogram()
        self.waits = 0
        """The total number of requests whose response has been delayed."""
        self.response_queue = DurationHistogram()
        self.response_send = DurationHistogram()
        self.throttled: DurationHistogram | None = None
        """A histogram of the throttle times of this API's requests. It is None until the first request is throttled."""

    @property
    def queue(self) -> DurationHistogram:
        queue = sum_histograms([self._queue])
        queue.counts[0] += self._immediate.count
        return queue

    @property
    def local(self) -> DurationHistogram:
        return sum_histograms([self._local, self._immediate])

    @property
    def total(self) -> DurationHistogram:
        return sum_histograms([self._total, self._immediate])

    def throttle(self, duration_s: float) -> None:
        """Counts a throttled request."""
        if self.throttled is None:
            self.throttled = DurationHistogram()
        self.throttled.add(duration_s)

    def record_response(self, received_s: float, started_s: float, now_s: float) -> None:
        """Counts a request that was answered without waiting."""
        # `DurationHistogram.add` is inlined, as calls would double the cost. Only the total needs a sum.
        total, total_s = self._immediate, now_s - received_s
        if started_s != received_s:
            total = self._total
            self._queue.counts[bisect_left(BOUNDS_S, started_s - received_s)] += 1
            self._local.counts[bisect_left(BOUNDS_S, now_s - started_s)] += 1
        total.counts[bisect_left(BOUNDS_S, total_s)] += 1
        total.sum_s += total_s

    def waited(self, received_s: float, started_s: float, parked_s: float, now_s: float) -> None:
        """Records the times of a request whose response had to wait, for example for replication. `parked_s` is the
        time at which the request's handler returned and the wait began."""
        self._queue.counts[0 if started_s == received_s else bisect_left(BOUNDS_S, started_s - received_s)] += 1
        self._local.counts[bisect_left(BOUNDS_S, parked_s - started_s)] += 1
        self.remote.counts[bisect_left(BOUNDS_S, now_s - parked_s)] += 1
        self._total.add(now_s - received_s)


@dataclass(slots=True, eq=False, repr=False)
class TopicStats:
    """Statistics of a topic, summed over its partitions on this broker."""

    messages_in: int = 0
    bytes_in: int = 0
    bytes_out: int = 0
    debugging_bytes_out: int = 0
    """The part of `bytes_out` that was fetched with Kafka's debugging replica id (-2).

    These fetches do not come from consumers. Brokers use that id to repair a log or to measure consumer lag. The
    command line uses it to show how replicas differ.
    """
    bytes_rejected: int = 0
    converted: int = 0
    """The number of recompressed records."""
    replication_bytes_in: int = 0
    replication_bytes_out: int = 0
    total_produce_requests: int = 0
    failed_produce_requests: int = 0
    total_fetch_requests: int = 0
    failed_fetch_requests: int = 0
    invalid_records: dict[InvalidRecords, int] = field(default_factory=dict)
    """The number of rejected batches, by reason."""

    def add(self, other: TopicStats) -> None:
        for name in _SUMMED:
            setattr(self, name, getattr(self, name) + getattr(other, name))
        for meter, count in other.invalid_records.items():
            self.invalid_records[meter] = self.invalid_records.get(meter, 0) + count


_SUMMED: Final = tuple(name for name in TopicStats.__slots__ if name != "invalid_records")


class TopicsStats:
    """The statistics of each topic on this broker, and their total. The total also includes topics that are no longer
    on this broker."""

    def __init__(self) -> None:
        self.by_name: dict[str, TopicStats] = {}
        self._gone = TopicStats()
        self._forgotten: deque[tuple[str, TopicStats]] = deque(maxlen=FORGOTTEN_MAX)

    def of(self, topic: str) -> TopicStats:
        """Returns the statistics of the topic, creating them if needed."""
        stats = self.by_name.get(topic)
        if stats is None:
            stats = self.by_name[topic] = TopicStats()
        return stats

    def forget(self, topic: str) -> None:
        """Drops the statistics of a topic that no longer has a partition on this broker.

        Its counts remain part of `total`.
        """
        stats = self.by_name.pop(topic, None)
        if stats is not None:
            self._gone.add(stats)
            self._forgotten.append((topic, stats))

    def take_forgotten(self) -> list[tuple[str, TopicStats]]:
        """Returns (name, final statistics) for each topic that `forget` has dropped since the previous call. The list
        has at most `FORGOTTEN_MAX` topics."""
        forgotten = list(self._forgotten)
        self._forgotten.clear()
        return forgotten

    def total(self) -> TopicStats:
        total = TopicStats()
        for stats in (self._gone, *self.by_name.values()):
            total.add(stats)
        return total
