"""Rate limiting for log messages.

An operation may be retried every few milliseconds, and fail with the same error each time. The error is logged
immediately the first time, and then once per period. The caller passes the current time, in the same unit as the
period.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

KEYS_MAX: Final = 100  # other nodes can cause messages, so there must be a limit


class LogThrottle:
    def __init__(self, period: float) -> None:
        self._period = period
        self._logged_at: dict[Hashable, float] = {}

    def is_due(self, key: Hashable, now: float) -> bool:
        """Whether the message identified by `key` should be logged now.

        After a True result, the same key gives False until the period is over.
        """
        self._logged_at = {each: at for each, at in self._logged_at.items() if now - at < self._period}
        if key in self._logged_at or len(self._logged_at) >= KEYS_MAX:
            return False
        self._logged_at[key] = now
        return True
