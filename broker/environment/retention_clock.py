"""The clock that decides when records and offsets expire. It is the wall clock, except that it ignores a sudden jump
forward for a while.

If the wall clock wrongly jumps forward, retention deletes data within seconds, and correcting the time does not bring
the data back. So this clock ignores the jump for an hour, and advances with the monotonic clock meanwhile.

This does not help if the wall clock is already wrong when the node starts. The node cannot tell that from a long
downtime, and trusts the time.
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
"""How long retention ignores a forward jump of the wall clock. The jump must be accepted eventually, because it may be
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
