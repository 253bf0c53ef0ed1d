"""Reports partitions whose replicas have different records at the same offset.

It does not recommend which replica to keep, because the majority may be wrong. For example, two of three disks may have
been restored to an older state.
"""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_change, suggest_command
from admin.diagnosis.remedy import Command, advise, join_steps
from admin.diagnosis.snapshot import Snapshot
from admin.replica_sides import ENDING_ADVICE, Reports, describe_brokers, describe_ending, find_ending, group_reports
from protocol.extensions.node_status import DIFFERENCES
from protocol.extensions.replica_differences import ReplicaDifference
from protocol.extensions.safeguards import Reason


def collect_differences(snapshot: Snapshot) -> list[ReplicaDifference]:
    return [row for broker in snapshot.brokers for row in broker.read_status(DIFFERENCES) or ()]


def find(snapshot: Snapshot) -> Iterator[Finding]:
    rows = collect_differences(snapshot)
    if reports := group_reports(rows):
        yield _describe_sides(snapshot, reports)
    elif ending := find_ending(rows):
        name, *others = ending
        text = f"partition {describe_ending(name, ending[name])}" + (
            f". The same holds for {some(others)}" if others else ""
        )
        yield Finding(kinds.SAFEGUARDS[Reason.REPLICAS_DIFFER], Severity.CRITICAL, text, ENDING_ADVICE)


def _describe_sides(snapshot: Snapshot, reports: Reports) -> Finding:
    name, *others = reports
    first = reports[name][0]
    sides = sorted(first.sides)
    records = ", another on ".join(map(describe_brokers, sides))
    text = f"partition {name} has different records at offset {first.offset}: one on {records}"
    argument = f"{name.topic}:{name.partition}"
    show = Command(suggest_command(snapshot, "cluster", "differences", names=(argument,)), needs_quorum=True)
    remedy = join_steps(
        advise("compare the records. The side with more brokers may be the wrong one", show),
        "Then keep one side, which sets the other logs aside",
        *(
            advise(
                f"To keep those of {describe_brokers(side)}",
                suggest_change(snapshot, "cluster", "keep-replica", names=(str(side[0]), argument)),
            )
            for side in sides
        ),
    )
    if others:
        text += f". Replicas also differ in {some(others)}"
        remedy = join_steps(remedy, f"Without {argument}, the commands apply to all these partitions")
    text += ". Compaction and tiering wait for your choice, so such a log grows on the disks meanwhile"
    return Finding(kinds.SAFEGUARDS[Reason.REPLICAS_DIFFER], Severity.CRITICAL, text, remedy)
