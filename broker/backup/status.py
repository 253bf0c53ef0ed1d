"""The status of the backup, which every broker copies from the coordinator, and the errors that determine it."""

from __future__ import annotations

import enum
from typing import ClassVar

import msgspec

from protocol.extensions.backup_status import BACKUP_STATUS_PREFIX


class State(enum.StrEnum):
    STARTING = "starting"
    OK = "ok"
    INCOMPLETE = "incomplete"
    DAMAGED = "damaged"
    FAILING = "failing"
    FENCED = "fenced"
    UNSUPPORTED = "unsupported"


class BackupStatus(msgspec.Struct, frozen=True):
    state: State = State.STARTING
    reason: str = ""
    point: int = 0
    """The number of the latest point; 0 if there is none, or the backup has not been read yet."""
    point_ms: int = -1
    current_ms: int = -1
    """The backup has everything that was committed at this time. It advances without new points while nothing
    changes."""
    oldest_ms: int = -1
    """The time of the oldest point that can be restored. -1 while times do not tell which points need a remote
    segment, so that none is deleted."""
    is_owner: bool = False
    """Whether the backup was found to be this cluster's."""
    shares_segments: bool = False
    """Whether the backup's owner is a restore or a copy of this cluster, and so reads the same remote segments."""
    proven_point: int = 0
    """The latest point for which a check has found everything that a restore reads; 0 if there is none, or if damage
    was found since."""
    proven_ms: int = -1
    """When the latest check that found no damage began."""
    age_ms: int = -1
    proven_age_ms: int = -1
    """The ages of `current_ms` and `proven_ms` by the monotonic clock, which a wrong time does not change."""
    unproven_ms: int = -1
    """`proven_age_ms`, or the age of this process if no check has succeeded."""

    def as_entries(self) -> dict[str, str]:
        """Returns the status as DescribeConfigs shows it."""
        values = {
            "state": self.state,
            "reason": self.reason,
            "point": self.point,
            "point.ms": self.point_ms,
            "current.ms": self.current_ms,
            "age.ms": self.age_ms,
            "proven.point": self.proven_point,
            "proven.age.ms": self.proven_age_ms,
            "unproven.ms": self.unproven_ms,
        }
        return {BACKUP_STATUS_PREFIX + name: str(value) for name, value in values.items()}


class BackupError(Exception):
    """No backup point can be made now."""

    state: ClassVar[State] = State.FAILING


class FencedError(BackupError):
    """The backup belongs to another cluster, or to another copy of this one."""

    state = State.FENCED


class UnsupportedError(BackupError):
    """A broker or the store lacks a feature that the backup needs."""

    state = State.UNSUPPORTED


class RetryError(BackupError):
    """An ordinary race, such as a leader election, spoiled this attempt."""
