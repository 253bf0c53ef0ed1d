"""A sum over a sliding time window, kept as samples that expire.

To get a rate, the caller divides the sum by a duration of its choice. Any time unit works if it is used consistently.
Counterpart: SampledStat, WindowedSum.
"""

from __future__ import annotations

from collections import deque


class _Sample:
    __slots__ = ("last", "start", "sum")

    def __init__(self, now: float) -> None:
        self.start = self.last = now
        self.sum = 0.0


class WindowedSum:
    """The sum of the values recorded during a sliding time span.

    Values are added up in samples, and each sample covers a period of length `window`. The span is `samples` such
    periods long. For example, `WindowedSum(10, 1.0)` sums about the last ten seconds.
    """

    __slots__ = ("_samples", "_samples_max", "_span", "_window", "total")

    def __init__(self, samples: int, window: float) -> None:
        self._samples_max = samples + 1  # one may overlap the beginning
        self._window = window
        self._span = samples * window
        self._samples: deque[_Sample] = deque()
        self.total = 0.0
        """The sum as of the last `record` or `expire`."""

    def record(self, value: float, now: float) -> None:
        samples = self._samples
        if samples and now - samples[0].last >= self._span:
            self.expire(now)
        if not samples or now - samples[-1].start >= self._window:
            if len(samples) == self._samples_max:
                self.total -= samples.popleft().sum
            samples.append(_Sample(now))
        last = samples[-1]
        last.sum += value
        last.last = now
        self.total += value

    def expire(self, now: float) -> None:
        """Drops the expired samples, and subtracts them from `total`.

        A sample expires when the last value added to it is older than the sliding time span.
        """
        samples = self._samples
        while samples and now - samples[0].last >= self._span:
            self.total -= samples.popleft().sum
        if not samples:
            self.total = 0.0  # also clears rounding errors

    def elapsed(self, now: float) -> float:
        """Returns how long ago the oldest sample began."""
        return now - self._samples[0].start if self._samples else 0.0

    def until_oldest_goes(self, now: float) -> float:
        """Returns the time until the oldest sample expires. Call this only if there is at least one sample."""
        return self._samples[0].last + self._span - now
