"""Measures the event loop's lag and idle ratio with a timer that fires four times per second.

`lag` records how late the timer fired, which is how long any callback may have waited. `idle` is the fraction of time
in which the loop's thread used no CPU, averaged over a minute like Kafka's meters. Kafka has separate idle ratios for
its network threads and request handler threads; here the loop's thread does the work of both.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable
from typing import Final

from broker.environment.counters import DurationHistogram
from broker.environment.environment import Clock

INTERVAL_S: Final = 0.25
STALL_S: Final = 1.0
_WINDOW_S: Final = 60.0


class LoopMonitor:
    def __init__(self, clock: Clock, thread_cpu_s: Callable[[], float]) -> None:
        self._clock = clock
        self._thread_cpu_s = thread_cpu_s
        self.lag = DurationHistogram()
        self.idle = 1.0
        self._timer: asyncio.TimerHandle | None = None
        self._due_s = 0.0
        self._last_s = 0.0
        self._last_cpu_s = 0.0
        self._stalled_s = clock.monotonic()

    @property
    def responsive_s(self) -> float:
        """The seconds since the event loop last stalled.

        The monitor records a stall when its timer fires late. Right after a stall, other code may run before the timer
        does. So this property also checks the timer, and returns 0 if the timer is more than STALL_S overdue.
        """
        now_s = self._clock.monotonic()
        return 0.0 if now_s - self._due_s > STALL_S else now_s - self._stalled_s

    def start(self) -> None:
        self._last_s, self._last_cpu_s = self._clock.monotonic(), self._thread_cpu_s()
        self._arm()

    def stop(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None

    def _arm(self) -> None:
        self._due_s = self._clock.monotonic() + INTERVAL_S
        self._timer = asyncio.get_running_loop().call_later(INTERVAL_S, self._on_timer)

    def _on_timer(self) -> None:
        now_s, cpu_s = self._clock.monotonic(), self._thread_cpu_s()
        self.lag.add(max(0.0, now_s - self._due_s))
        if now_s - self._due_s > STALL_S:
            self._stalled_s = now_s
        passed_s = now_s - self._last_s
        if passed_s > 0:
            idle = min(1.0, max(0.0, 1 - (cpu_s - self._last_cpu_s) / passed_s))
            self.idle += (idle - self.idle) * (1 - math.exp(-passed_s / _WINDOW_S))
        self._last_s, self._last_cpu_s = now_s, cpu_s
        self._arm()
