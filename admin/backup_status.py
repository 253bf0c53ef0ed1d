"""The state of a running cluster's backup. Brokers report it as read-only entries in DescribeConfigs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from protocol.extensions.backup_status import BACKUP_STATUS_PREFIX
from protocol.extensions.broker_backup import SECRET_ID_KEY, UPLOADED_BYTES_KEY

_FIELDS: Final = (
    "state",
    "reason",
    "point",
    "point.ms",
    "current.ms",
    "age.ms",
    "proven.point",
    "proven.age.ms",
    "unproven.ms",
)
CLUSTER_KEYS: Final = tuple(BACKUP_STATUS_PREFIX + each for each in _FIELDS)
STATUS_KEYS: Final = (*CLUSTER_KEYS, SECRET_ID_KEY, UPLOADED_BYTES_KEY)
OK: Final = "ok"
STARTING: Final = "starting"


class BackupStatus(NamedTuple):
    state: str
    reason: str
    point: int | None
    point_ms: int | None
    current_ms: int | None
    """The time up to which the backup has all of the cluster's data.

    This time keeps advancing while the cluster is idle, even though the backup then writes no new backup point.
    """
    age_ms: int | None = None
    """The age of the backup: the time that has passed since `current_ms`.

    The broker measures the age itself, so the client's clock does not matter.
    """
    proven_point: int | None = None
    proven_age_ms: int | None = None
    unproven_ms: int | None = None
    """The time since the last successful check of the backup. If no check has succeeded, this is the broker's
    uptime."""

    @property
    def age_s(self) -> float | None:
        return None if self.age_ms is None else self.age_ms / 1000


def backup_status(brokers: Iterable[Mapping[str, str]]) -> BackupStatus | None:
    """Returns the most recent backup status that the brokers report in their DescribeConfigs entries.

    None if no broker makes backups.
    """
    found = []
    for configs in brokers:
        state, reason, *numbers = (configs.get(key, "") for key in CLUSTER_KEYS)
        if state:
            status = BackupStatus(state, reason, *(int(each) if each.isdecimal() else None for each in numbers))
            found.append(status._replace(point=status.point or None, proven_point=status.proven_point or None))
    # A broker that has just started knows nothing yet. Of equally recent ones, a problem counts.
    return max(found, key=lambda each: (each.current_ms or 0, each.state != STARTING, each.state != OK), default=None)
