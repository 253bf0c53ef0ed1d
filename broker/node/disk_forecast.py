"""Predicts when a disk will be full, by fitting a straight line (least squares) to the last day's samples of its free
space.

A shorter period would mislead, because disks fill during the day and retention frees space at night. The prediction
also takes into account that retention stops the growth of each log at some point (`log_growth.py`).
"""

from __future__ import annotations

import math
from collections import deque
from typing import Final

from broker.node.log_growth import LogGrowth

WINDOW_S: Final = 86_400.0
STEP_S: Final = 300.0


class DiskForecast:
    def __init__(self) -> None:
        self._samples: deque[tuple[float, int]] = deque()
        self.logs = LogGrowth()

    @property
    def has_history(self) -> bool:
        return len(self._samples) > WINDOW_S / STEP_S / 2 and self._samples[-1][0] - self._samples[0][0] >= WINDOW_S

    def add(self, now_s: float, free_bytes: int) -> None:
        """Adds a sample of the disk's free space. Call this every STEP_S."""
        self._samples.append((now_s, free_bytes))
        while len(self._samples) > 1 and now_s - self._samples[1][0] >= WINDOW_S:
            self._samples.popleft()

    def predict_full_in_s(self) -> float | None:
        """Returns the predicted seconds until the disk is full, or None if it will not fill. Call this only if
        `has_history` is True."""
        from statistics import linear_regression  # Only a node that has run for a day needs it.

        now_s, free_bytes = self._samples[-1]
        line = linear_regression([at_s - now_s for at_s, _ in self._samples], [free for _, free in self._samples])
        if line.slope >= 0 or self.logs.earliest_full_in_s == math.inf:
            return None
        # Space that was just freed counts at once, although it has hardly moved the line.
        return max(max(line.intercept, free_bytes) / -line.slope, self.logs.earliest_full_in_s)
