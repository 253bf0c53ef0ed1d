"""A limit on the bytes per second of all copies, or of all remote reads. Counterpart: RLMQuotaManager."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from broker.environment.environment import Clock
from broker.security.quotas.rates import Average, Rate, Windows

RECHECK_S: Final = 1.0


class ByteQuota:
    def __init__(self, limit: Callable[[], int], samples: int, sample_s: int, clock: Clock) -> None:
        self._limit = limit
        self._rate = Rate(Windows(samples, sample_s * 1000))
        self._clock = clock
        self._throttle_times = Average()

    def record(self, size: int) -> None:
        self._rate.record(size, self._now_ms())

    def throttle_ms(self) -> int:
        """Returns how long the next transfer has to wait."""
        now_ms = self._now_ms()
        throttle_ms = self._rate.throttle_ms(self._limit(), now_ms)
        if throttle_ms:
            self._throttle_times.record(throttle_ms, now_ms)
        return throttle_ms

    async def wait(self) -> None:
        """Waits until the rate is within the limit, which may change meanwhile."""
        while throttle_ms := self.throttle_ms():
            await asyncio.sleep(min(throttle_ms / 1000, RECHECK_S))

    @property
    def average_throttle_ms(self) -> float:
        """NaN if nothing was throttled in the last minute."""
        return self._throttle_times.of(self._now_ms())

    def _now_ms(self) -> int:
        return int(self._clock.monotonic() * 1000)
