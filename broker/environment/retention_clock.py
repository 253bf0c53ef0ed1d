"""The time by which records and offsets expire: the wall clock, unless it has just stepped forward.

A wrong clock would expire data within seconds, and its correction brings nothing back. So after a step, this clock
keeps following the monotonic clock for an hour. A clock that is already wrong when the node starts looks like a long
downtime, and is trusted.
"""

from __future__ import annotations

from typing import Final

from broker.environment.environment import Clock
from broker.environment.safeguards import Safeguards
from protocol.extensions.safeguards import Reason

STEP_MS: Final = 5 * 60_000
"""Smaller changes are ordinary corrections."""
TRUSTED_AFTER_S: Final = 3600.0
"""A machine that wakes from sleep steps too, so a step cannot be doubted forever."""


class RetentionClock:
    """A `Clock`."""

    def __init__(self, clock: Clock, safeguards: Safeguards) -> None:
        self._clock = clock
        self._safeguards = safeguards
        self._trusted_offset_ms = self._latest_offset_ms = clock.wall_ms() - int(clock.monotonic() * 1000)
        """Both are differences between the wall clock and the monotonic clock."""
        self._stepped_s = 0.0

    def monotonic(self) -> float:
        return self._clock.monotonic()

    def wall_ms(self) -> int:
        wall_ms, now_s = self._clock.wall_ms(), self._clock.monotonic()
        offset_ms = wall_ms - int(now_s * 1000)
        if abs(offset_ms - self._latest_offset_ms) > STEP_MS:
            self._stepped_s = now_s
        self._latest_offset_ms = offset_ms
        if abs(offset_ms - self._trusted_offset_ms) <= STEP_MS or now_s - self._stepped_s >= TRUSTED_AFTER_S:
            self._trusted_offset_ms = offset_ms
        ahead_ms = max(offset_ms - self._trusted_offset_ms, 0)
        detail = f"it stepped forward by {ahead_ms // 60_000} minutes, which retention ignores for an hour"
        self._safeguards.update(Reason.CLOCK_STEPPED, "the wall clock", detail if ahead_ms else None)
        return wall_ms - ahead_ms
