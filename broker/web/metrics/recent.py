"""Recent rates, maxima and quantiles, derived from monotonic counters and their values at earlier scrapes.

This way, the code that increments the counters needs no time windows, and a node that is never scraped keeps no
history. Counterpart: the decaying samples of Yammer's histograms, the windows of Kafka's rates.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from typing import Final

from broker.environment.counters import BOUNDS_S, DurationHistogram
from broker.web.metrics.page import Samples
from broker.web.metrics.table import QUANTILES

RATE_WINDOW_S: Final = 60.0
QUANTILE_WINDOW_S: Final = 300.0
_QUANTILES: Final = tuple(float(text) for text in QUANTILES)
_BETWEEN_S: Final = 15.0
"""The minimum interval between two stored values of a counter.

This bounds the memory use, however often the node is scraped.
"""


class RecentRate:
    """Computes a counter's growth per second over about the last minute."""

    __slots__ = ("_seen",)

    def __init__(self) -> None:
        self._seen: deque[tuple[float, float]] = deque()

    def update(self, now_s: float, value: float) -> float:
        """Records the counter's current `value`, and returns its growth per second over about the last minute.

        If the first scrape was less than a minute ago, the rate covers the time since that scrape.
        """
        seen = self._seen
        while len(seen) > 1 and seen[1][0] <= now_s - RATE_WINDOW_S:
            seen.popleft()
        if not seen or now_s - seen[-1][0] >= _BETWEEN_S:
            seen.append((now_s, value))
        since_s, before = seen[0]
        return (value - before) / (now_s - since_s) if now_s > since_s else 0.0


class RecentMax:
    """Tracks the maximum of a value over the last minute.

    Each scrape supplies the maximum since the previous scrape.
    """

    __slots__ = ("_seen",)

    def __init__(self) -> None:
        self._seen: deque[tuple[float, float]] = deque()

    def update(self, now_s: float, value: float) -> float:
        seen = self._seen
        while seen and seen[0][0] <= now_s - RATE_WINDOW_S:
            seen.popleft()
        while seen and seen[-1][1] <= value:
            seen.pop()  # it can never be the maximum again
        seen.append((now_s, value))
        return seen[0][1]


class RecentDurations:
    """Computes quantiles, such as the median, of the durations that were measured in the last five minutes."""

    __slots__ = ("_seen",)

    def __init__(self) -> None:
        self._seen: deque[tuple[float, list[int]]] = deque()

    def update(self, now_s: float, durations: DurationHistogram, quantiles: Sequence[float]) -> list[float]:
        """Returns the quantiles in seconds; NaN if there were no durations."""
        seen = self._seen
        while len(seen) > 1 and seen[1][0] <= now_s - QUANTILE_WINDOW_S:
            seen.popleft()
        counts = durations.counts
        if seen:
            before = seen[0][1]
            recent = [count - earlier for count, earlier in zip(counts, before, strict=True)]
        else:
            recent = counts  # the first scrape covers the time since the start
            seen.append((now_s - _BETWEEN_S, [0] * len(counts)))
        if now_s - seen[-1][0] >= _BETWEEN_S:
            seen.append((now_s, list(counts)))
        return [quantile_of(recent, quantile) for quantile in quantiles]


def quantile_of(counts: Sequence[int], quantile: float) -> float:
    """Estimates a quantile in seconds from a histogram's bucket `counts`, by interpolating within the bucket."""
    total = sum(counts)
    if not total:
        return float("nan")
    rank = quantile * total
    passed = 0
    for bucket, count in enumerate(counts):
        if count and passed + count >= rank:
            if bucket == len(BOUNDS_S):
                return BOUNDS_S[-1]
            lower = BOUNDS_S[bucket - 1] if bucket else 0.0
            return lower + (BOUNDS_S[bucket] - lower) * (rank - passed) / count
        passed += count
    return BOUNDS_S[-1]


class ScrapeHistory:
    """The metric values from earlier scrapes, which are needed to compute recent rates and quantiles."""

    def __init__(self) -> None:
        self.now_s = 0.0
        """When the current scrape began."""
        self._rates: defaultdict[str, RecentRate] = defaultdict(RecentRate)
        self._durations: defaultdict[tuple[str, str], RecentDurations] = defaultdict(RecentDurations)
        self._maxima: defaultdict[str, RecentMax] = defaultdict(RecentMax)

    def rate(self, name: str, value: float) -> float:
        """Returns a counter's growth per second over the last minute."""
        return self._rates[name].update(self.now_s, value)

    def maximum(self, name: str, value: float) -> float:
        """Returns the maximum of the metric `name` over the last minute.

        `value` is the metric's maximum since the previous scrape.
        """
        return self._maxima[name].update(self.now_s, value)

    def add_quantiles(
        self, samples: Samples, name: str, durations: DurationHistogram, count: int, *labels: str
    ) -> None:
        """Adds the metric `name` to `samples`: the recent quantiles of `durations` in milliseconds, and the total
        `count`.
        """
        values = self._durations[name, "".join(labels)].update(self.now_s, durations, _QUANTILES)
        for text, value in zip(QUANTILES, values, strict=True):
            samples.add(name, value * 1000, *labels, text)
        samples.add(f"{name}_count", count, *labels)
