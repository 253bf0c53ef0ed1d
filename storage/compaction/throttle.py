"""Limits the I/O rate of a compaction pass, and provides the points at which the pass can be stopped.

`log.cleaner.io.max.bytes.per.second` covers reads and writes together. Unused budget accumulates for up to a second.
Kafka's counterpart: Throttler.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from typing import Final

_CREDIT_SECONDS: Final = 1.0
_SLEEP_SECONDS_MAX: Final = 0.1
"""The longest single sleep while compaction is throttled. A request to stop is noticed within this time."""
_NOTHING_SECONDS: Final = 1e-6


class Throttle:
    """A limit on the bytes per second that compaction reads and writes.

    `bytes_per_second` may change during the pass, with immediate effect. As in Kafka, 0 pauses the pass and a negative
    value means no limit.
    """

    def __init__(self, bytes_per_second: float, clock: Callable[[], float], sleep: Callable[[float], None]) -> None:
        """Creates the throttle. `clock` must be monotonic, and return seconds."""
        self.bytes_per_second = bytes_per_second
        self.clock = clock
        self._sleep = sleep
        self._owed = 0.0
        """The bytes of I/O in excess of the rate limit. The compaction pass sleeps until this excess is gone.

        A negative value is unused budget.
        """
        self._known_at = clock()

    def spent(self, size: int) -> Iterator[None]:
        """Counts `size` bytes of I/O, and sleeps until the I/O rate is within the limit.

        This generator yields at least once. Each yield lets the caller abort the compaction pass.
        """
        self._let_time_pass()
        self._owed += size
        yield
        while (wait_s := self._wait_s()) > _NOTHING_SECONDS:
            self._sleep(min(wait_s, _SLEEP_SECONDS_MAX))
            yield

    def _wait_s(self) -> float:
        self._let_time_pass()
        if self._owed <= 0:
            return 0.0
        return self._owed / self.bytes_per_second if self.bytes_per_second else math.inf

    def _let_time_pass(self) -> None:
        rate, now = self.bytes_per_second, self.clock()
        if 0 <= rate < math.inf:
            self._owed = max(self._owed - rate * (now - self._known_at), -rate * _CREDIT_SECONDS)
        else:
            self._owed = 0.0
        self._known_at = now
