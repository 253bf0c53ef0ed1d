"""A rate limit in bytes per second, for all segment uploads or for all remote reads.

It is a token bucket whose balance may become negative. For example, at 1 MB/s, a segment of 100 MB delays the next
transfer by up to 100 seconds.

Counterpart: RLMQuotaManager, which forgets a transfer when its sample window ends. The next transfer may then start. So
Kafka transfers at least one segment per window, however low the limit is.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from typing import Final

from broker.environment.environment import Clock
from broker.security.quotas.rates import Average

RECHECK_S: Final = 1.0


class ByteQuota:
    def __init__(self, limit: Callable[[], int], samples: int, sample_s: int, clock: Clock) -> None:
        """Creates a quota of `limit()` bytes per second.

        After an idle period, a burst of `limit() * (samples - 1) * sample_s` bytes causes no delay.
        """
        self.limit = limit
        self._burst_s = (samples - 1) * sample_s
        self._clock = clock
        self._used = 0.0
        """The number of transferred bytes that still count against the limit, as of `_updated_s`. Each transfer adds to
        this number. Over time, the number decreases at the limit's rate.
        """
        self._updated_s = clock.monotonic()
        self._throttle_times = Average()

    def record(self, size: int) -> None:
        """Counts transferred bytes against the quota. A negative size takes back an earlier estimate."""
        self._update()
        self._used = max(self._used + size, 0.0)

    def throttle_ms(self) -> int:
        """Returns how long the next transfer has to wait."""
        self._update()
        throttle_ms = max(int((self._used / self.limit() - self._burst_s) * 1000), 0)
        if throttle_ms:
            self._throttle_times.record(throttle_ms, self._now_ms())
        return throttle_ms

    def _update(self) -> None:
        now_s = self._clock.monotonic()
        self._used = max(self._used - (now_s - self._updated_s) * self.limit(), 0.0)
        self._updated_s = now_s

    async def wait(self) -> None:
        """Waits until the transfer rate is within the limit. The limit may change during the wait."""
        while throttle_ms := self.throttle_ms():
            await asyncio.sleep(min(throttle_ms / 1000, RECHECK_S))

    @property
    def average_throttle_ms(self) -> float:
        """The average throttle time over the last minute; NaN if nothing was throttled."""
        return self._throttle_times.of(self._now_ms())

    def _now_ms(self) -> int:
        return int(self._clock.monotonic() * 1000)
