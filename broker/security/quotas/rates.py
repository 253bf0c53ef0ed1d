"""Quota arithmetic in whole milliseconds: usage rates and throttle times.

On average, a throttled client's rate equals its quota, as long as its requests are small compared with the quota. Large
requests have two effects, both as in Apache Kafka:

- A consumer that fetches a full second's quota in each request stays 10 % below its quota.
- A consumer never receives a batch that is larger than its quota allows in all sample windows together. For example,
  with a quota of 1 MB/s and 11 sample windows of one second, a batch of 12 MB is never delivered.

This module reads no clock: the caller passes the time. Counterpart: Rate, TokenBucket, Avg, QuotaUtils.throttleTime.
"""

from __future__ import annotations

import math
from typing import Final, NamedTuple

from broker.environment.samples import WindowedSum

THROTTLE_MAX_MS: Final = 2**31 - 1
"""The largest throttle time that fits in a response."""
_SECOND_MS: Final = 1000


class Windows(NamedTuple):
    """The number of sample windows (`quota.window.num`), and the length of each window
    (`quota.window.size.seconds`).
    """

    samples: int = 11
    length_ms: int = 1000


class Rate(WindowedSum):
    """Measures a client's usage per second over the recent sample windows.

    The rate is the total usage divided by the elapsed time. The elapsed time always counts as at least `samples - 1`
    windows, even for a client that has just connected. For example, with 11 windows of one second, a new client may use
    ten seconds' worth of its quota in one burst.
    """

    __slots__ = ("_windows",)

    def __init__(self, windows: Windows) -> None:
        super().__init__(windows.samples, windows.length_ms)
        self._windows = windows

    def of(self, now_ms: int) -> float:
        self.expire(now_ms)
        return self.total / self._time_ms(now_ms) * _SECOND_MS

    def throttle_ms(self, limit: float, now_ms: int) -> int:
        """Returns how long a client must pause until its rate has fallen to `limit`. Returns 0 if the rate is within
        the limit.
        """
        excess = self.of(now_ms) - limit
        if not excess > 0:
            return 0
        return min(_round(excess / limit * self._time_ms(now_ms)), THROTTLE_MAX_MS)

    def _time_ms(self, now_ms: int) -> int:
        samples, length_ms = self._windows
        elapsed_ms = int(self.elapsed(now_ms))
        missing = samples - 1 - elapsed_ms // length_ms
        if missing > 0:
            elapsed_ms += missing * length_ms
        return max(elapsed_ms, 1)


class TokenBucket:
    """A token bucket that holds a client's unused quota.

    The bucket has a limited size. For example, with 11 sample windows of one second, it holds at most 11 seconds' worth
    of quota.

    One request may take more than the bucket holds, which makes the balance negative. The client then gets nothing more
    until the balance is back at zero.
    """

    __slots__ = ("_changed_ms", "_tokens", "_windows")

    def __init__(self, windows: Windows) -> None:
        self._windows = windows
        self._tokens = math.inf
        self._changed_ms = 0

    def tokens(self, limit: float, now_ms: int) -> float:
        samples, length_ms = self._windows
        most = samples * length_ms / _SECOND_MS * limit
        self._tokens = min(most, self._tokens + limit * (now_ms - self._changed_ms) / _SECOND_MS)
        self._changed_ms = now_ms
        return self._tokens

    def take(self, count: float, limit: float, now_ms: int) -> None:
        self._tokens = self.tokens(limit, now_ms) - count

    def throttle_ms(self, limit: float, now_ms: int) -> int:
        """Returns the time until the token bucket's balance is no longer negative."""
        tokens = self.tokens(limit, now_ms)
        return min(_round(-tokens / limit * _SECOND_MS), THROTTLE_MAX_MS) if tokens < 0 else 0


class Average(WindowedSum):
    """The average of the values that were recorded in the last minute, such as a client's throttle times."""

    __slots__ = ("_counts",)

    def __init__(self) -> None:
        super().__init__(2, 30_000)
        self._counts = WindowedSum(2, 30_000)

    def record(self, value: float, now: float) -> None:
        super().record(value, now)
        self._counts.record(1, now)

    def of(self, now_ms: int) -> float:
        """Returns the average of the values recorded in the last minute; NaN if there are none."""
        self.expire(now_ms)
        self._counts.expire(now_ms)
        return self.total / self._counts.total if self._counts.total else math.nan


def _round(value: float) -> int:
    return math.floor(value + 0.5) if value < THROTTLE_MAX_MS else THROTTLE_MAX_MS
