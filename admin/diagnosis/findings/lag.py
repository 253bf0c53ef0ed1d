"""Checks for three kinds of lag problems.

- Records wait too long for a consumer group or a share group to read them.
- Retention will soon delete unread records.
- No member of a group is assigned to a subscribed partition.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, FindingKey, Severity
from admin.diagnosis.findings.addresses import suggest_change, suggest_command
from admin.diagnosis.remedy import advise, join_steps
from admin.diagnosis.snapshot import Snapshot
from admin.diagnosis.unowned_partitions import REMEDY, find_long_unowned
from common.quantities import duration_text
from protocol.extensions.group_backlog import LIMIT_KEY, Backlog, BacklogKind
from protocol.extensions.group_lag import Progress

RETENTION_USED: Final = 0.8

_FIND_CONSUMER: Final = (
    "find the consumer of that partition, and check its log for a record that fails or a call that hangs"
)
_TEXTS: Final = {
    BacklogKind.STUCK: ("is stuck", _FIND_CONSUMER),
    BacklogKind.STOPPED: ("has stopped reading", "start its application, or check its log for a crash or a hang"),
    BacklogKind.WITHOUT_COMMIT: ("has never committed an offset in a partition", _FIND_CONSUMER),
    BacklogKind.TOO_SLOW: ("is reading too slowly", "add consumers, or make them faster"),
    BacklogKind.BLOCKED: ("is blocked by an open transaction", "restart the producer of that transaction, or abort it"),
    BacklogKind.QUEUE_STOPPED: (
        "is not completing any jobs",
        "start its workers, or check their logs for failures or hangs",
    ),
    BacklogKind.QUEUE_TOO_SLOW: ("is completing its jobs too slowly", "add workers, or make them faster"),
}
_OF_QUEUES: Final = (BacklogKind.QUEUE_STOPPED, BacklogKind.QUEUE_TOO_SLOW)


def find(snapshot: Snapshot) -> Iterator[Finding]:
    backlogs = {each.group: each for each in snapshot.backlogs if each.kind is not BacklogKind.UNDECIDED}
    yield from (_describe_backlog(each, snapshot) for each in backlogs.values())
    for group, unowned in find_long_unowned(snapshot.unowned).items():
        yield Finding(
            kinds.PARTITION_WITHOUT_OWNER,
            Severity.NOTE,
            f"the group {group} is stable, but {unowned.describe()}",
            advise(f"{REMEDY}. For details", suggest_command(snapshot, "explain", "group", names=[group])),
            group=group,
        )
    for each in snapshot.lags:
        if each.total.retention_used >= RETENTION_USED:
            topic = each.expiring.rpartition("-")[0]
            yield Finding(
                kinds.GROUP_NEAR_RETENTION,
                Severity.NOTE,
                f"the group {each.group} may lose records: its unread records in {each.expiring} have used "
                f"{each.total.retention_used:.0%} of their retention",
                advise(
                    "add or repair consumers, and meanwhile raise the topic's retention.ms or retention.bytes. To see "
                    "the current values",
                    suggest_command(snapshot, "config", "get", "topic", names=[topic]),
                ),
                group=each.group,
            )
        if each.unmeasured is not None:
            yield Finding(
                kinds.NOT_LOOKED_AT,
                Severity.NOTE,
                f"the progress of the group {each.group} could not be checked: its coordinator cannot read "
                f"{each.unmeasured}",
                advise(
                    "check that the partition has a leader, and that the brokers may describe all topics. For details",
                    suggest_command(snapshot, "explain", "partition", names=[each.unmeasured]),
                ),
                group=each.group,
            )


def _describe_backlog(backlog: Backlog, snapshot: Snapshot) -> Finding:
    state, advice = _TEXTS[backlog.kind]
    partition = f"{backlog.topic}-{backlog.partition}"
    thing, name = ("partition", partition) if backlog.kind is BacklogKind.BLOCKED else ("group", backlog.group)
    turn_off = suggest_change(snapshot, "config", "set", "group", names=[backlog.group, f"{LIMIT_KEY}=-1"])
    remedies = [advise(f"{advice}. For details", suggest_command(snapshot, "explain", thing, names=[name]))]
    if backlog.kind is BacklogKind.STOPPED:  # Without members, nothing shows which topics the group still wants.
        delete = suggest_command(snapshot, "group", "delete-offsets", f"--topic={backlog.topic}", names=[backlog.group])
        remedies.append(advise(f"If it will never read {backlog.topic} again", delete))
    remedies.append(
        advise("If the wait is intended, turn this check off, or set a higher limit in milliseconds", turn_off)
    )
    return Finding(
        kinds.find_kind(backlog.kind, like=kinds.GROUP_STUCK),
        Severity.NOTE,
        f"the {'queue' if backlog.kind in _OF_QUEUES else 'group'} {backlog.group} {state}: records in {partition} "
        f"have waited for {duration_text(int(backlog.waited_s))}, and its limit is {duration_text(backlog.limit_s)}",
        join_steps(*remedies),
        group=backlog.group,
        tracked_as=kinds.GROUP_STUCK,
    )


def find_undecided(snapshot: Snapshot) -> Iterator[FindingKey]:
    """Yields the keys of the consumer lag findings that can be neither confirmed nor ruled out yet.

    A group's coordinator judges the lag from samples of the group's offsets. While the coordinator has only a few
    samples, it can miss a problem. So `doctor --watch` must not report an earlier alert as resolved while this function
    yields the alert's key.
    """
    yield from ((kinds.GROUP_STUCK, "", each.group) for each in snapshot.backlogs)
    for each in snapshot.lags:
        lag = each.total
        if lag.waited is None or lag.waited.is_lower_bound:
            has_members = lag.progress is not Progress.NO_MEMBERS
            if has_members or not lag.moved.is_lower_bound:
                yield kinds.GROUP_NEAR_RETENTION, "", each.group
