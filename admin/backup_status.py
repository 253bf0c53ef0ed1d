"""The state of a running cluster's backup, which brokers report as read-only entries of DescribeConfigs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

_PREFIX: Final = "barnabas.backup.status."
_FIELDS: Final = ("state", "reason", "point", "point.ms", "current.ms")
STATUS_KEYS: Final = tuple(_PREFIX + each for each in _FIELDS)
OK: Final = "ok"
STARTING: Final = "starting"


class BackupStatus(NamedTuple):
    state: str
    reason: str
    point: int | None
    point_ms: int | None
    current_ms: int | None
    """The backup has everything up to this time. For an idle cluster that is later than its last point."""

    def age_s(self, now_ms: int) -> float | None:
        return None if self.current_ms is None else max(now_ms - self.current_ms, 0) / 1000


def backup_status(brokers: Iterable[Mapping[str, str]]) -> BackupStatus | None:
    """Returns the most recent status in the settings of the brokers; None if none makes a backup."""
    found = []
    for configs in brokers:
        state, reason, *numbers = (configs.get(key, "") for key in STATUS_KEYS)
        if state:
            point, point_ms, current_ms = (int(each) or None if each.isdecimal() else None for each in numbers)
            found.append(BackupStatus(state, reason, point, point_ms, current_ms))
    # A broker that has just started knows nothing yet. Of equally recent ones, a problem counts.
    return max(found, key=lambda each: (each.current_ms or 0, each.state != STARTING, each.state != OK), default=None)
