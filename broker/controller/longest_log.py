"""Chooses a leader for a partition that has no eligible replica. The choice is based on the log ends that the replicas
report.

A power failure can stop all replicas at once, and each may lose a different number of unsynced records. Kafka assumes
that replicas fail independently. It elects the last known leader, which may now have the shortest log. Here each
returning broker reports where its log ends, and the broker with the longest log is elected.

The controller must decide how long to wait for brokers that have not returned. The wait depends on which *members* have
reported. The members are the last in-sync replicas (ISR) and eligible leader replicas (ELR). When a member stopped, its
log contained every acknowledged record.

| who has reported                                 | election             | the new leader's log               |
|--------------------------------------------------|----------------------|------------------------------------|
| a member that provably lost nothing              | after the short wait | has all acknowledged records       |
| all members                                      | after the short wait | has all records that survived      |
| the last leader, or anyone if unclean is allowed | after the long wait  | may lack records that others have  |
| none of the above                                | only on request      | may lack records that others have  |

The short wait is `SHORT_WAIT_S`. The long wait is configurable, and applies only if some member has reported. Both
waits end early once every replica has reported.

On each broker, `broker/node/run_state.py` proves which logs lost nothing, and `broker/replication/log_reporter.py`
reports the log ends. If an election may have lost records, `broker/metadata/losses.py` tells the coordinators, which
adjust offsets and transactions.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from enum import Enum
from typing import Final, NamedTuple

from protocol.extensions.log_recovery import LOSSES_MAX, REPORTED_EPOCHS_MAX, UNKNOWN, LogReport, Loss

SHORT_WAIT_S: Final = 3.0


class Completeness(Enum):
    """How complete the elected replica's log is known to be.

    With any value other than COMPLETE, the election is recorded as a possible data loss.
    """

    COMPLETE = "it has every acknowledged record"
    LONGEST = "no replica has more, but all may have lost records"
    UNCLEAN = "an absent replica may have more"


class ElectionState(NamedTuple):
    """What the controller knows about one leaderless partition. Replicas are named by their broker ids."""

    replicas: tuple[int, ...]
    """All replicas of the partition, in order of preference as leader."""
    live: Collection[int]
    reports: Mapping[int, LogReport]
    """The log ends that the live replicas have reported, by broker id."""
    members: Collection[int]
    """The replicas whose logs contained every acknowledged record when they stopped."""
    intact: Collection[int]
    """The replicas in `members` that provably still have all acknowledged records."""
    fallback: int | None
    """The broker id of the partition's last leader, or None if the controller may not use that broker as a fallback.

    The controller waits for the replicas to report where their logs end, but some may not report in time. The
    controller then holds an unclean election, provided that the `fallback` broker is among those that have reported.

    There is no fallback if an eligible leader replica (ELR) had left the ISR before the leader stopped. That replica
    may still have records that the leader lost in its crash.
    """
    waited_s: float


def choose_leader(
    state: ElectionState, long_wait_s: float, *, allows_unclean: bool, is_forced: bool
) -> tuple[int, Completeness] | None:
    """Returns the broker to elect and how complete its log is, or None while the partition has to wait.

    `allows_unclean` permits an election even though an offline replica may have records that the new leader lacks.
    `is_forced` elects a leader without waiting for more replicas to report their logs.
    """
    reports = state.reports
    if not reports and len(state.replicas) == 1 and state.fallback is not None and state.fallback in state.live:
        # Either the broker was unfenced before its first report, or its log cannot be opened. Such a log has no proof,
        # and as the leader it gives its error to clients and to `doctor`.
        return state.fallback, Completeness.COMPLETE if state.fallback in state.intact else Completeness.UNCLEAN
    present = [each for each in state.members if each in reports]
    wait_s = min(SHORT_WAIT_S, long_wait_s)
    if any(each in reports for each in state.intact):
        completeness = Completeness.COMPLETE
    elif present and len(present) == len(state.members):
        completeness = Completeness.LONGEST
    elif state.fallback in reports or allows_unclean:
        completeness = Completeness.UNCLEAN
        if present:
            wait_s = long_wait_s
        elif len(reports) == len(state.live):
            wait_s = 0.0  # No member has restarted, so nothing suggests that the others are booting.
    else:
        return None
    if not reports:
        first = next((each for each in state.replicas if each in state.live), None)
        return (first, completeness) if is_forced and first is not None else None
    if not is_forced and len(reports) < len(state.replicas) and state.waited_s < wait_s:
        return None
    reports = {each: report for each, report in reports.items() if not _is_replaceable(each, state)}
    present = [each for each in present if each in reports]
    ends = {each: _log_end(reports[each], reports.values()) for each in state.replicas if each in reports}
    if present:
        # Any other replica may end in a later epoch with records that were never committed, and lack committed ones.
        # Its later epoch counts only if the members may have lost it, and it replaces none of their records.
        last_epoch, end_offset = max(ends[each] for each in present)
        is_complete = completeness is Completeness.COMPLETE
        ends = {
            each: end
            for each, end in ends.items()
            if end[0] == last_epoch or (not is_complete and _extends(reports[each], last_epoch, end_offset))
        }
    leader = max(ends, key=lambda each: (ends[each], each in state.intact, each == state.fallback, each in present))
    return leader, completeness


def _is_replaceable(broker_id: int, state: ElectionState) -> bool:
    """Whether a replica's log end looks corrupt, and another replica can replace it in the election.

    A flipped bit in the offset or leader epoch of a log's last batch can make that log seem the longest. For example, a
    damaged offset leaves a gap before the last batch. Compaction cannot explain such a gap, because it does not touch
    the end of an in-sync replica's log. A broker that suspects such damage reports where its log probably ends
    (`suspect_end`).

    The replacement must be a former ISR or ELR member, and must not be suspect itself. Its log must be at least as
    complete as the suspect log.
    """
    report = state.reports[broker_id]
    if report.suspect_end == UNKNOWN:
        return False
    sound = {each: other for each, other in state.reports.items() if other.suspect_end == UNKNOWN}
    if any(each in sound for each in state.intact):
        return True
    members = (sound[each] for each in state.members if each in sound)
    return broker_id not in state.intact and any(
        other.last_epoch >= report.last_epoch and other.end_offset >= report.suspect_end for other in members
    )


def _extends(report: LogReport, last_epoch: int, end_offset: int) -> bool:
    """Whether the reported log contains all records of another log.

    That other log's last leader epoch is `last_epoch`, and its end offset is `end_offset`.
    """
    if report.end_offset < end_offset:
        return False
    if last_epoch == UNKNOWN:
        return True
    earlier = [epoch for epoch, start_offset in report.epochs if start_offset < end_offset]
    # If all its epochs begin later, retention has removed the records in question.
    return earlier[-1] == last_epoch if earlier else len(report.epochs) < REPORTED_EPOCHS_MAX


def _log_end(report: LogReport, reports: Collection[LogReport]) -> tuple[int, int]:
    """Returns a reported log's (last leader epoch, end offset). This pair is the sort key for finding the longest log.

    Logs are compared by epoch first. But a log has no last epoch once retention has deleted all its records. Such an
    empty log would lose even against logs that end earlier. So an empty log takes its epoch from the other logs in
    `reports`. Suppose that the empty log ends at offset 100. Among the logs that end at or before 100, the highest last
    epoch is used.
    """
    if report.last_epoch != UNKNOWN:
        return report.last_epoch, report.end_offset
    return max(each.last_epoch for each in reports if each.end_offset <= report.end_offset), report.end_offset


def add_loss(losses: tuple[Loss, ...], loss: Loss) -> tuple[Loss, ...]:
    """Returns a partition's list of recorded data losses, with `loss` appended.

    The new loss replaces any earlier loss that it covers. For example, a loss that starts at offset 80 covers a loss
    that starts at offset 100. Earlier losses at an unknown offset are dropped too. The list keeps at most LOSSES_MAX
    entries.
    """
    earlier = [each for each in losses if each.end_offset != UNKNOWN and not 0 <= loss.end_offset <= each.end_offset]
    return (*earlier, loss)[-LOSSES_MAX:]
