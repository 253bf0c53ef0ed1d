"""The clock that decides when records and offsets expire. It is the wall clock, except that it ignores a sudden jump
forward for a while.

A wrong clock would expire data within seconds, and correcting the clock would not bring the data back. So after a jump,
this clock keeps following the monotonic clock for an hour. A clock that is already wrong when the node starts looks
like a long downtime, and is trusted.
"""

from __future__ import annotations

from typing import Final

from broker.environment.environment import Clock
from broker.environment.safeguards import Safeguards
from broker.environment.steady_clock import SteadyClock
from protocol.extensions.safeguards import Reason

STEP_MS: Final = 5 * 60_000
"""The largest sudden change of the wall clock that retention accepts immediately, as an ordinary correction. A larger
change counts as a jump, and a jump forward is ignored for a while."""
TRUSTED_AFTER_S: Final = 3600.0
"""How long retention ignores a jump forward of the wall clock. The jump must be accepted eventually, because it may be
real, as when a machine wakes from sleep."""


class RetentionClock(SteadyClock):
    def __init__(self, clock: Clock, safeguards: Safeguards) -> None:
        super().__init__(clock, STEP_MS, TRUSTED_AFTER_S, TRUSTED_AFTER_S)
        self._safeguards = safeguards

    def wall_ms(self) -> int:
        steady_ms = super().wall_ms()
        ahead_ms = max(self.ignored_ms, 0)
        detail = f"it stepped forward by {ahead_ms // 60_000} minutes, which retention ignores for an hour"
        self._safeguards.update(Reason.CLOCK_STEPPED, "the wall clock", detail if ahead_ms else None)
        return steady_ms + min(self.ignored_ms, 0)  # A step back expires nothing, so it applies at once.
