"""Decides whether a group's lag in one partition is shrinking. Does no I/O.

Records often come in bursts. Between bursts, the lag falls even if the group is too slow. With each burst, the lag
rises even if the group is catching up. So this module compares the peaks of the lag. The group is falling behind for as
long as the lag keeps reaching new peaks.
"""

from __future__ import annotations

from typing import Final

import msgspec

from protocol.extensions.group_lag import Progress

OVERDUE_FACTOR: Final = 1.5
"""How long to wait for a group's lag to reach a new peak or a new low, as a multiple of the expected time. With a
factor of 1.5:

- A new peak is expected after the usual time between peaks. If that time is 60 s, the lag counts as no longer growing
  after 90 s without a new peak.
- A new low is expected within a time equal to the wait of the oldest unread record. If that record has waited 200 s,
  the lag counts as no longer shrinking after 300 s without a new low.
"""


class LagTrend(msgspec.Struct, eq=False, gc=False):
    peak: int
    peak_s: float
    low: int
    """The smallest lag since the last peak of the lag."""
    low_s: float
    longest_interval_s: float = 0.0
    repeated_interval_s: float = 0.0
    """An estimate of the usual time between two peaks of the lag.

    The estimate is the second longest interval seen so far, because the longest may be an outlier.
    """

    @classmethod
    def begin(cls, lag: int, now_s: float) -> LagTrend:
        return cls(lag, now_s, lag, now_s)

    def update(self, lag: int, waited_s: float, now_s: float) -> Progress:
        """Adds a sample, and returns whether the group is catching up or falling behind.

        `lag` is the number of unread offsets. `waited_s` is how long the oldest unread record has waited.
        """
        # A group that catches up has a new low within one wait. An old peak must not hide that this has ended.
        has_stopped_shrinking = now_s - self.low_s > OVERDUE_FACTOR * waited_s
        if lag < self.low:
            self.low, self.low_s = lag, now_s
        elif lag >= self.peak or has_stopped_shrinking:
            self._add_peak(lag, now_s)
        has_stopped_growing = now_s - self.peak_s > OVERDUE_FACTOR * self.repeated_interval_s
        return Progress.CATCHING_UP if has_stopped_growing else Progress.FALLING_BEHIND

    def _add_peak(self, lag: int, now_s: float) -> None:
        intervals = sorted((now_s - self.peak_s, self.repeated_interval_s, self.longest_interval_s))
        self.repeated_interval_s, self.longest_interval_s = intervals[1:]
        self.peak = self.low = lag
        self.peak_s = self.low_s = now_s
