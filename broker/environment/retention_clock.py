"""The clock that decides when records and offsets expire. It is the wall clock, except that it ignores a sudden jump
forward for a while.

If the wall clock wrongly jumps forward, retention deletes data within seconds, and correcting the time does not bring
the data back. So this clock ignores the jump for an hour, and advances with the monotonic clock meanwhile.

A node cannot tell a clock that is wrong at its start from a long downtime. So it treats every downtime of more than a
day like such a jump. Usually nothing is wrong, so this raises no alert, and ends early if a disk is low.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

import msgspec

from broker.environment.environment import Clock
from broker.environment.safeguards import Safeguards
from broker.environment.steady_clock import SteadyClock
from protocol.extensions.safeguards import Reason

STEP_MS: Final = 5 * 60_000
"""The largest sudden change of the wall clock that retention accepts immediately, as an ordinary correction. A larger
change counts as a jump, and a jump forward is ignored for a while."""
TRUSTED_AFTER_S: Final = 3600.0
"""How long retention ignores a forward jump of the wall clock. The jump must be accepted eventually, because it may be
real, as when a machine wakes from sleep."""
LONG_DOWNTIME_MS: Final = 86_400_000

_SUBJECT: Final = "the wall clock"


class ClockReading(msgspec.Struct, frozen=True):
    """What a run of the node leaves for the next one."""

    wall_ms: int
    trusted_ms: int
    """The time of the retention clock, which is behind `wall_ms` during a pause."""
    pause_s: float = 0.0
    """How long that pause still lasts."""


class _Pause(NamedTuple):
    offset_ms: int
    """The time that retention uses during the pause, minus the monotonic clock."""
    end_s: float
    is_disk_low: Callable[[], bool]


class RetentionClock(SteadyClock):
    def __init__(self, clock: Clock, safeguards: Safeguards) -> None:
        super().__init__(clock, STEP_MS, TRUSTED_AFTER_S, TRUSTED_AFTER_S)
        self._safeguards = safeguards
        self._pause: _Pause | None = None
        self._ahead_ms = 0

    @property
    def ignored_ms(self) -> int:
        """How far the wall clock was ahead of this clock at the last reading, for a jump or a long downtime."""
        return self._ahead_ms

    def continue_from(self, last: ClockReading, is_disk_low: Callable[[], bool]) -> None:
        """Continues at the time of the node's last run, if that was long ago or ended during a pause."""
        now_ms, now_s = self._clock.wall_ms(), self.monotonic()
        pause_s = TRUSTED_AFTER_S if now_ms - last.wall_ms > LONG_DOWNTIME_MS else min(last.pause_s, TRUSTED_AFTER_S)
        self._pause = _Pause(last.trusted_ms - int(now_s * 1000), now_s + pause_s, is_disk_low)

    def read(self) -> ClockReading:
        trusted_ms = self.wall_ms()
        if not self._ahead_ms:
            return ClockReading(trusted_ms, trusted_ms)
        step_end_s = self._stepped_s + TRUSTED_AFTER_S if self._jump_ms > 0 else 0.0
        end_s = max(step_end_s, 0.0 if self._pause is None else self._pause.end_s)
        return ClockReading(trusted_ms + self._ahead_ms, trusted_ms, end_s - self.monotonic())

    def wall_ms(self) -> int:
        steady_ms = super().wall_ms()
        stepped_ms = max(self._jump_ms, 0)
        detail = f"it stepped forward by {stepped_ms // 60_000} minutes, which retention ignores for an hour"
        self._safeguards.update(Reason.CLOCK_STEPPED, _SUBJECT, detail if stepped_ms else None)
        now_ms = steady_ms + min(self._jump_ms, 0)  # A step back expires nothing, so it applies at once.
        downtime_ms = self._ignored_downtime_ms(now_ms)
        self._ahead_ms = stepped_ms + downtime_ms
        return now_ms - downtime_ms

    def _ignored_downtime_ms(self, now_ms: int) -> int:
        pause, now_s = self._pause, self.monotonic()
        if pause is None:
            return 0
        downtime_ms = now_ms - int(now_s * 1000) - pause.offset_ms
        if now_s >= pause.end_s or downtime_ms <= STEP_MS or pause.is_disk_low():
            self._pause = None
            self._safeguards.update(Reason.LONG_DOWNTIME, _SUBJECT, None)
            return 0
        detail = (
            f"it shows that the node was down for {downtime_ms // 3_600_000} hours. In case it is wrong, retention "
            f"ignores that time for another {int(pause.end_s - now_s) // 60} minutes"
        )
        self._safeguards.update(Reason.LONG_DOWNTIME, _SUBJECT, detail)
        return downtime_ms
