"""Checks the backup of a cluster that has barnabas.backup.url."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.backup_status import OK, STARTING, BackupStatus, backup_status
from admin.diagnosis.finding import Finding, Severity
from admin.diagnosis.findings.addresses import suggest_command
from admin.diagnosis.snapshot import Snapshot
from admin.quantities import duration_text

INTERVAL: Final = "barnabas.backup.interval.ms"
LATE_S: Final = 60.0
"""How long after its interval a backup point counts as missing."""

_REMEDIES: Final = {
    "failing": "check the store, its credentials and the brokers' logs; the backup continues by itself afterwards",
    "incomplete": "start the missing brokers, so that all partitions have a leader",
    "fenced": "another cluster owns this backup. Stop this one if it was replaced by a restore; otherwise give it a "
    "barnabas.backup.url of its own",
    "unsupported": "a backup needs Barnabas on all brokers, and a store with conditional writes",
}


def status_of(snapshot: Snapshot) -> BackupStatus | None:
    return backup_status(each.configs for each in snapshot.brokers)


def age_text(snapshot: Snapshot) -> str | None:
    """Returns the age of the backup; None if there is none."""
    status = status_of(snapshot)
    age_s = None if status is None else status.age_s(snapshot.taken_ms)
    return None if age_s is None else duration_text(round(age_s))


def find(snapshot: Snapshot) -> Iterator[Finding]:
    status = status_of(snapshot)
    if status is None:
        return
    age_s = status.age_s(snapshot.taken_ms)
    interval_s = max(int(each.configs.get(INTERVAL, 0)) for each in snapshot.brokers) / 1000
    is_late = age_s is None or age_s > interval_s + LATE_S
    if status.state in (OK, STARTING) and not is_late:
        return
    age = "there is no backup point yet" if age_s is None else f"the backup is {age_text(snapshot)} old"
    reason = f": {status.reason}" if status.reason else ""
    if status.state in (OK, STARTING):
        remedy = f"uploads may be slower than the producers; watch it: {suggest_command(snapshot, 'backup', 'status')}"
        yield Finding("backup-behind", Severity.WARNING, f"{age}{reason}", remedy)
    else:
        yield Finding(
            f"backup-{status.state}",
            Severity.CRITICAL if is_late or status.state == "fenced" else Severity.WARNING,
            f"{age}, and its state is {status.state}{reason}",
            _REMEDIES.get(status.state, "check the brokers' logs"),
        )
