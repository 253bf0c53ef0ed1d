"""Checks the backup of a cluster that has barnabas.backup.url."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.backup_status import OK, STARTING, BackupStatus, backup_status
from admin.diagnosis import kinds
from admin.diagnosis.down_nodes import find_node_states
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_command
from admin.diagnosis.findings.node_remedies import JOIN_WITH_KEY
from admin.diagnosis.remedy import Advice, Command, advise, as_root, join_steps
from admin.diagnosis.snapshot import Snapshot
from common.quantities import duration_text
from config.single_node import CLUSTER_ID_KEY
from protocol.extensions.backup_status import SHARED_DISK_KEY, BackupReason

URL: Final = "barnabas.backup.url"
INTERVAL: Final = "barnabas.backup.interval.ms"
LATE_S: Final = 60.0
"""How long a backup may be overdue before `doctor` reports it.

A backup is overdue once its age exceeds the backup interval.
"""
UNPROVEN_S: Final = 3 * 3600.0
"""How long a backup may go without a successful verification before `doctor` reports it.

A cluster verifies its backup at least every hour.
"""

_FSCK: Final = Command("barnabas fsck LOG_DIR", ("LOG_DIR",))
_REMEDIES: Final[dict[str, Advice]] = {
    "failing": "check the store, its credentials, the backup's secret and the brokers' logs; the backup continues "
    "by itself afterwards",
    "incomplete": "start the missing brokers, so that all partitions have a leader",
    "damaged": join_steps(
        "the cluster uploads again what the store has lost",
        advise("For offsets that are damaged on a disk, let another replica lead, or run", _FSCK),
        advise("For tiered storage, run", "barnabas topic verify"),
    ),
    "fenced": "another cluster owns this backup. Stop this one if it was replaced by a restore; otherwise give it a "
    "barnabas.backup.url of its own, unless the two share tiered segments",
    "unsupported": "a backup needs Barnabas on all brokers, and a store with conditional writes",
}


def status_of(snapshot: Snapshot) -> BackupStatus | None:
    return backup_status(each.configs for each in snapshot.brokers)


def age_text(snapshot: Snapshot) -> str | None:
    """Returns the age of the backup as text for a message. None if the cluster has no backup."""
    status = status_of(snapshot)
    age_s = None if status is None else status.age_s
    return None if age_s is None else duration_text(round(age_s))


def proven_age_text(snapshot: Snapshot) -> str | None:
    """Returns the time since the backup was last verified as restorable, as text. None if it never was."""
    status = status_of(snapshot)
    return None if status is None or status.proven_age_ms is None else duration_text(round(status.proven_age_ms / 1000))


def _find_shared_disk(snapshot: Snapshot) -> Iterator[Finding]:
    if sharing := [each for each in snapshot.brokers if SHARED_DISK_KEY in each.configs]:
        places = some(f"node {each.id} in {each.configs[SHARED_DISK_KEY]}" for each in sharing)
        move = as_root("barnabas init HOST --backup URL", "HOST", "URL")
        yield Finding(
            kinds.BACKUP_ON_DATA_DISK,
            Severity.NOTE,
            f"the backup at {sharing[0].configs.get(URL)} is on the same disk as the data of {places}: if that disk "
            "fails, both are lost",
            advise("back up to a bucket, or to a folder on another machine", move),
        )


def _lacks_leaders(status: BackupStatus) -> bool:
    return status.state == "incomplete" and not status.reason.startswith(BackupReason.AWAITS_CHOSEN_RECORDS)


def _choose_remedy(status: BackupStatus) -> Advice:
    if status.reason.startswith(BackupReason.AWAITS_CHOSEN_RECORDS):
        return "wait for their upload"
    return _REMEDIES.get(status.state, "check the brokers' logs")


def find(snapshot: Snapshot) -> Iterator[Finding]:
    yield from _find_shared_disk(snapshot)
    # Nodes that were set up by hand may reach one store by different URLs.
    urls = {each.id: each.configs.get(URL) for each in snapshot.brokers if each.configs.get(CLUSTER_ID_KEY)}
    if len(set(urls.values())) > 1:
        listed = "; ".join(f"node {node}: {url or 'none'}" for node, url in sorted(urls.items()))
        yield Finding(
            kinds.BACKUP_URLS_DIFFER,
            Severity.WARNING,
            f"the nodes have different backups, so none works reliably ({listed})",
            advise(
                "copy the key from the node on which the backup was last changed to each other node, and run there",
                JOIN_WITH_KEY,
            ),
        )
    status = status_of(snapshot)
    if status is None:
        return
    age_s = status.age_s
    interval_s = max(int(each.configs.get(INTERVAL, 0)) for each in snapshot.brokers) / 1000
    is_late = age_s is None or age_s > interval_s + LATE_S
    if status.state in (OK, STARTING) and not is_late:
        if status.unproven_ms is not None and status.unproven_ms / 1000 > UNPROVEN_S + 2 * interval_s:
            yield Finding(
                kinds.BACKUP_NOT_PROVEN,
                Severity.WARNING,
                f"no check has found the backup restorable for {duration_text(round(status.unproven_ms / 1000))}",
                "the brokers must be allowed to list and read the store; their logs name the reason",
            )
        return
    is_new = status.state == STARTING and status.point is None
    unknown = "there is no backup point yet" if is_new else "the age of the last complete backup point is unknown"
    age = unknown if age_s is None else f"the backup is {age_text(snapshot)} old"
    reason = f": {status.reason}" if status.reason else ""
    if status.state in (OK, STARTING):
        remedy = advise(
            "check whether the uploads keep up with the producers", suggest_command(snapshot, "backup", "status")
        )
        yield Finding(kinds.BACKUP_BEHIND, Severity.WARNING, f"{age}{reason}", remedy)
    else:
        yield Finding(
            kinds.find_kind(f"backup-{status.state}", like=kinds.BACKUP_FAILING),
            Severity.CRITICAL if is_late or status.state in ("fenced", "damaged") else Severity.WARNING,
            f"{age}, and its state is {status.state}{reason}",
            _choose_remedy(status),
            nodes=tuple(sorted(find_node_states(snapshot).down)) if _lacks_leaders(status) else (),
        )
