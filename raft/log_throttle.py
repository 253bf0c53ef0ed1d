"""A limit on lines that would fill the log: what is tried again after a few milliseconds fails for the same reason each
time. Such a line is worth saying at once, and then once a period.

The caller tells the time, in the unit that the period has."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

KEYS_MAX: Final = 100  # lines that other nodes cause count as well, so there has to be a limit


class LogThrottle:
    def __init__(self, period: float) -> None:
        self._period = period
        self._logged_at: dict[Hashable, float] = {}

    def is_due(self, key: Hashable, now: float) -> bool:
        """Whether to log this now. If so, it is not due again before the period is over."""
        self._logged_at = {each: at for each, at in self._logged_at.items() if now - at < self._period}
        if key in self._logged_at or len(self._logged_at) >= KEYS_MAX:
            return False
        self._logged_at[key] = now
        return True
