"""The status of the backup, and the rule that derives its state (such as `ok` or `failing`).

Every broker copies the status from the backup coordinator.
"""

from __future__ import annotations

import enum
from typing import ClassVar, NamedTuple

import msgspec

from broker.repair.history import Choices
from protocol.extensions.backup_status import BACKUP_STATUS_PREFIX
from protocol.ids import ZERO_UUID, Uuid
from storage.remote.errors import StoreError, StoreFullError


class State(enum.StrEnum):
    STARTING = "starting"
    OK = "ok"
    INCOMPLETE = "incomplete"
    DAMAGED = "damaged"
    FAILING = "failing"
    FENCED = "fenced"
    UNSUPPORTED = "unsupported"


class Instant(NamedTuple):
    """A point in time, with readings from both the monotonic clock and the wall clock. Comparisons and ages use the
    monotonic time.
    """

    monotonic_s: float
    wall_ms: int

    def earlier(self, time_ms: int, age_ms: int = -1) -> Instant | None:
        """Returns an earlier instant, whose wall time is `time_ms`. Returns None if `time_ms` is -1.

        On the monotonic clock, the result lies `age_ms` before this instant. If `age_ms` is not given, the difference
        between the two wall times is used.
        """
        age_ms = max(self.wall_ms - time_ms, 0) if age_ms < 0 else age_ms
        return None if time_ms < 0 else Instant(self.monotonic_s - age_ms / 1000, time_ms)


class CheckResult(msgspec.Struct, frozen=True):
    """What the checks of the backup have found so far.

    When a broker becomes the backup coordinator, it takes over these findings. A stopping broker also uses them if it
    checks the backup during its shutdown (final_point.py).
    """

    damage: str = ""
    failure: str = ""
    """Why the backup's checks cannot be run, even after retries; empty if they can."""
    damaged_objects: tuple[str, ...] = ()
    damaged_segments: tuple[Uuid, ...] = ()
    """The ids of damaged remote segments. Every check of the backup rereads these segments and the `damaged_objects`,
    so that unrepaired damage stays reported.
    """


Verdict = tuple[State, str]


class Evidence(NamedTuple):
    check: CheckResult
    """What the periodic checks of the backup have found.

    If the backup URL suddenly leads to different storage, such as another bucket, that is recorded here as damage too.
    """
    failure: Verdict | None = None
    """Why the last attempt to bring the backup up to date failed."""
    gaps: str = ""
    """A description of the offsets that the latest backup point lacks because they are damaged."""
    stale: str = ""
    """A description of the partitions whose newest records may be missing from the latest backup point."""
    reported: Verdict | None = None
    """The last known state of the backup, with its reason. Normally this state comes from the backup coordinator.

    If this broker becomes the backup coordinator, it keeps this value until it has updated and checked the backup
    itself. The field then becomes None.
    """
    stalled_s: float = 0.0
    """For how many seconds this broker's backup service has made no progress. The value stays 0 for the first few
    backup intervals without progress.

    On the backup coordinator, progress is a successful update of the backup. On other brokers, progress is receiving
    the backup coordinator's status. This field reveals backup storage that hangs without raising an error.
    """
    rejected: str = ""
    """A description of the partitions for which the backup may hold the wrong records.

    When a partition's replicas diverge, one replica is chosen and the others are rejected. The backup may hold a
    rejected replica's records until the chosen replica's records are uploaded.
    """


def judge(evidence: Evidence) -> Verdict:
    """Returns the backup's state and the reason for it, as shown in the status, the metrics and the log. The age of the
    latest backup point does not affect the state.
    """
    if evidence.failure is not None:
        return evidence.failure
    stalled = f"it has not been updated for {evidence.stalled_s:.0f} s; the store may be too slow"
    problems = (
        (State.DAMAGED, evidence.check.damage or evidence.gaps),
        (State.FAILING, evidence.check.failure and f"it cannot be checked: {evidence.check.failure}"),
        (State.INCOMPLETE, evidence.stale),
        evidence.reported or (State.OK, ""),
        (State.FAILING, stalled if evidence.stalled_s else ""),
        (State.INCOMPLETE, evidence.rejected),
    )
    return next((each for each in problems if each[1] or each[0] is State.STARTING), (State.OK, ""))


class BackupStatus(msgspec.Struct, frozen=True):
    state: State = State.STARTING
    reason: str = ""
    point: int = 0
    """The number of the latest backup point. 0 if there is no point, or if the backup has not been read yet."""
    point_ms: int = -1
    current_ms: int = -1
    """The latest time at which the backup is known to have had all committed records. While the cluster is idle, this
    time advances although no new backup points are written.
    """
    oldest_ms: int = -1
    """The time of the oldest backup point that can be restored, or -1 if the points' timestamps are unreliable. While
    it is -1, any remote segment may still be needed for a restore, so none is deleted from tiered storage.
    """
    is_owner: bool = False
    """Whether this cluster has confirmed that it owns the backup."""
    shares_segments: bool = False
    """Whether this cluster shares its remote segments with another cluster that owns the backup.

    For example, a second cluster is restored from the backup and takes the backup over. Both clusters then read the
    same remote segments. The same can happen if a second cluster is started from a copy of this cluster's directories.
    """
    proven_point: int = 0
    """The number of the latest backup point that a check has found fully restorable. It is 0 if there is no such point,
    or if damage has been found since."""
    proven_ms: int = -1
    """The wall-clock start time of the backup's latest successful check. A check is successful if it finds no
    damage.
    """
    age_ms: int = -1
    proven_age_ms: int = -1
    """The time since the start of the backup's latest successful check, by the monotonic clock. -1 if there was no such
    check.
    """
    unproven_ms: int = -1
    """How long the backup has gone without a successful check. The time counts from the start of the latest successful
    check, or from the start of this process if no check has succeeded.
    """
    check: CheckResult = CheckResult()
    backup_id: Uuid = ZERO_UUID
    url: str = ""
    """The URL from which `backup_id` was read. Brokers can have different backup URLs during a rolling restart that
    changes the URL.
    """
    choices: Choices = ()
    """Says, for each partition whose replicas had diverged, which replica supplied the records in the latest backup
    point (see choices.py)."""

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
    """An attempt to make a backup point failed because of an ordinary race, such as a leader election. The caller
    should try again.
    """


def verdict_of(error: BackupError | StoreError) -> Verdict:
    remedy = ". Enlarge it, or set a new barnabas.backup.url: expiry keeps the window and the newest complete point"
    state = error.state if isinstance(error, BackupError) else State.FAILING
    return state, f"{error}{remedy if isinstance(error, StoreFullError) else ''}"
