"""Checks for stuck groups, and for unread records that retention will soon delete."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.diagnosis.finding import NOT_CHECKED, Finding, FindingKey, Severity
from admin.diagnosis.findings.addresses import suggest_command
from admin.diagnosis.snapshot import Snapshot
from client.time_lag import age_text
from protocol.extensions.group_lag import Progress

STUCK: Final = "group-stuck"
NEAR_RETENTION: Final = "group-near-retention"
RETENTION_USED: Final = 0.8


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for each in snapshot.lags:
        if each.total.progress is Progress.STUCK:
            yield Finding(
                STUCK,
                Severity.NOTE,
                f"the group {each.group} is stuck: it has members and unread records, and its offset in {each.slowest} "
                f"has not moved for {age_text(each.total.moved)}",
                "find the consumer of that partition, and check its log for a record that fails or a call that hangs: "
                f"{suggest_command(snapshot, 'explain', 'group', names=[each.group])}",
                group=each.group,
            )
        if each.total.retention_used >= RETENTION_USED:
            topic = each.expiring.rpartition("-")[0]
            yield Finding(
                NEAR_RETENTION,
                Severity.NOTE,
                f"the group {each.group} may lose records: its unread ones in {each.expiring} have used "
                f"{each.total.retention_used:.0%} of their retention",
                "add or repair consumers, and raise retention.ms or retention.bytes meanwhile: "
                f"{suggest_command(snapshot, 'config', 'get', 'topic', names=[topic])}",
                group=each.group,
            )
        if each.unmeasured is not None:
            yield Finding(
                NOT_CHECKED,
                Severity.NOTE,
                f"the progress of the group {each.group} could not be checked: its coordinator cannot read "
                f"{each.unmeasured}",
                "the partition needs a leader, and brokers need the permission to describe all topics: "
                f"{suggest_command(snapshot, 'explain', 'partition', names=[each.unmeasured])}",
                group=each.group,
            )


def find_undecided(snapshot: Snapshot) -> Iterator[FindingKey]:
    """Yields the problems that a coordinator cannot rule out, because it has only recently begun to sample."""
    for each in snapshot.lags:
        lag = each.total
        if lag.waited is None or lag.waited.is_lower_bound:
            has_members = lag.progress is not Progress.NO_MEMBERS
            if has_members or not lag.moved.is_lower_bound:
                yield NEAR_RETENTION, "", each.group
            if lag.progress in (Progress.UNKNOWN, Progress.FALLING_BEHIND):
                yield STUCK, "", each.group
