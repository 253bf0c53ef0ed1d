"""Limits how many bytes the checks of the backup download, because cloud providers charge for downloads."""

from __future__ import annotations

from typing import Final, NamedTuple

DAY_S: Final = 86_400
DAYS_PER_PASS: Final = 7
DAILY_BYTES_MIN: Final = 64 << 20
CHECK_BYTES_MAX: Final = 64 << 20
"""The largest read budget that one check of the backup can get, in bytes. The limit keeps each check short. In return,
more checks are needed to cover a large backup.
"""
SAVED_BYTES_MAX: Final = 4 << 20
"""The limit on the unused read budget, in bytes, that carries over from one backup check to the next.

A new `ReadBudget` also starts with this many bytes.
"""


class ReadUsage(NamedTuple):
    read_bytes: int = 0
    stored_bytes: int = 0
    """The total size of the stored data that checks can read back."""


class ReadBudget:
    """A token bucket that limits how many bytes the checks of the backup may read.

    A check reads whole objects, so it can exceed the budget. The following checks then read no data until the budget
    has recovered.
    """

    def __init__(self, period_s: float) -> None:
        self._period_s = period_s
        self._left_bytes = SAVED_BYTES_MAX

    @property
    def available_bytes(self) -> int:
        return min(self._left_bytes, CHECK_BYTES_MAX)

    def record_check(self, usage: ReadUsage, *, has_found_damage: bool) -> None:
        if has_found_damage:
            self._left_bytes = CHECK_BYTES_MAX  # The cause may have damaged other objects too.
            return
        daily_bytes = max(DAILY_BYTES_MIN, usage.stored_bytes / DAYS_PER_PASS)
        self._left_bytes = min(self._left_bytes - usage.read_bytes, SAVED_BYTES_MAX)
        self._left_bytes += int(daily_bytes * self._period_s / DAY_S)
