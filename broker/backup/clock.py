"""The time of backup points: the wall clock without its short steps, forward or back.

After a step it keeps following the monotonic clock, until the new time has lasted as long as the old one had, or five
minutes. `storage/backup/times.py` deals with a clock that is wrong for longer, or when the broker starts.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from broker.environment.environment import Clock
from storage.backup.times import SKEW_MS

TRUSTED_AFTER_S: Final = 300.0


class Instant(NamedTuple):
    """Instants are compared, and their age is measured, by the monotonic clock."""

    monotonic_s: float
    wall_ms: int


class PointClock:
    """It notices a step only when it is read, so read it every interval."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._trusted_s = self._stepped_s = clock.monotonic()
        self._trusted_ms = self._former_ms = self._latest_ms = clock.wall_ms() - int(self._trusted_s * 1000)
        """All three are differences between the wall clock and the monotonic clock."""
        self._is_doubted = False
        self.jumps = 0
        """The number of steps that it has followed."""

    def doubt(self) -> None:
        """Notes that another clock was ahead of this one, so that its next step is probably a correction."""
        self._is_doubted = True

    def now(self) -> Instant:
        return Instant(self._clock.monotonic(), self.wall_ms())

    def wall_ms(self) -> int:
        wall_ms, now_s = self._clock.wall_ms(), self._clock.monotonic()
        offset_ms = wall_ms - int(now_s * 1000)
        if abs(offset_ms - self._latest_ms) > SKEW_MS:
            self._stepped_s = now_s
        self._latest_ms = offset_ms
        if abs(offset_ms - self._trusted_ms) > SKEW_MS:
            has_lasted = now_s - self._stepped_s >= min(self._stepped_s - self._trusted_s, TRUSTED_AFTER_S)
            is_undone = abs(offset_ms - self._former_ms) <= SKEW_MS and now_s - self._trusted_s < TRUSTED_AFTER_S
            if not (has_lasted or is_undone or self._is_doubted):
                return wall_ms - offset_ms + self._trusted_ms
            self._former_ms, self._trusted_s, self._is_doubted = self._trusted_ms, now_s, False
            self.jumps += 1
        self._trusted_ms = offset_ms
        return wall_ms
