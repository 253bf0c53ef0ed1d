"""Checks that the brokers have applied their cluster files. A cluster file declares resources such as topics."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_command
from admin.diagnosis.remedy import Command, advise
from admin.diagnosis.snapshot import Snapshot
from protocol.extensions.apply_status import ApplyState, ApplyStatus

PENDING_MS: Final = 120_000
"""How long the changes in a broker's cluster file may stay unapplied before the finding becomes a warning instead of a
note.

A short delay is normal at each start, and between an edit of the file and `barnabas apply`.
"""
_REMEDIES: Final = {
    ApplyState.APPLIED: "if this cluster needs them, set authorizer.class.name, and apply it again",
    ApplyState.PENDING: "review the missing changes, and apply them",
    ApplyState.WITHHELD: "remove these changes from the file, or apply them yourself",
    ApplyState.FAILED: "correct the file, and apply it",
}


def find(snapshot: Snapshot) -> Iterator[Finding]:
    alike: dict[tuple[ApplyState, str], list[ApplyStatus]] = {}
    for broker in snapshot.brokers:
        if (status := broker.cluster_file) is not None and (status.state is not ApplyState.APPLIED or status.reason):
            alike.setdefault((status.state, status.reason), []).append(status)
    for (state, reason), statuses in alike.items():
        is_recent = state is ApplyState.PENDING and all(each.age_ms < PENDING_MS for each in statuses)
        file = statuses[0].file
        apply = Command(suggest_command(snapshot, "apply", names=[file or "FILE"]), () if file else ("FILE",))
        yield Finding(
            kinds.find_kind(f"cluster-file-{state}", like=kinds.CLUSTER_FILE_FAILED),
            Severity.NOTE if is_recent or state is ApplyState.APPLIED else Severity.WARNING,
            f"the cluster file of broker {some(each.broker for each in statuses)} {state.phrase}: "
            f"{reason or 'its log has the reason'}",
            advise(_REMEDIES[state], apply),
        )
