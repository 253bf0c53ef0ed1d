"""Turns a cluster snapshot into the input of `doctor --watch`: the problems, and what could not be checked. Pure."""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from admin.diagnosis import kinds
from admin.diagnosis.broker_clients import reachable
from admin.diagnosis.finding import Finding, FindingKey, Severity, is_ignored
from admin.diagnosis.findings import disk_forecast, findings, lag
from admin.diagnosis.kinds import Urgency
from admin.diagnosis.remedy import advise
from admin.diagnosis.snapshot import Snapshot
from admin.watch.effects import Situation, assess


class Check(NamedTuple):
    problems: list[Finding]
    gaps: frozenset[str] | None = frozenset()
    """What could not be checked: unreachable brokers, and data missing from the cluster snapshot. None means that
    nothing could be checked."""
    undecided: frozenset[FindingKey] = frozenset()
    """The problems that can be neither confirmed nor ruled out yet, because a node has not collected enough samples."""
    situation: Situation = Situation()


def is_urgent(finding: Finding) -> bool:
    """Whether a finding with the lowest severity, NOTE, still needs the operator's action.

    An example is the note that a topic is less durable than the cluster's default.
    """
    return _is_sent(finding) and finding.kind is not kinds.NOT_LOOKED_AT


def _is_sent(finding: Finding) -> bool:
    return finding.kind.urgency is Urgency.SENT_NOTE or finding.topic is not None


def _is_watched_note(finding: Finding) -> bool:
    return finding.severity is Severity.NOTE and _is_sent(finding)


def evaluate_snapshot(snapshot: Snapshot, ignored: Collection[str]) -> Check:
    everything = findings(snapshot)
    found = (
        each._replace(severity=Severity.WARNING) if _is_watched_note(each) else each
        for each in everything
        if not is_ignored(each, ignored)
    )
    problems = [each for each in found if each.severity is not Severity.NOTE]
    reached = {each.id for each in reachable(snapshot)}
    missing = (f"broker {each.id}" for each in snapshot.brokers if each.id not in reached)
    gaps = frozenset((*snapshot.gaps, *missing, *(["quorum"] if snapshot.no_quorum else [])))
    undecided = frozenset((*lag.find_undecided(snapshot), *disk_forecast.find_undecided(snapshot)))
    return Check(problems, gaps if reached else None, undecided, assess(snapshot, everything))


def report_failure(cause: str) -> Check:
    """Returns the result to use when a check of the cluster has raised an exception.

    The result has a single critical finding, whose text includes `cause`, a description of the exception.
    """
    remedy = advise("check the watcher's log, and run this with the watcher's options", "barnabas doctor")
    return Check(
        [Finding(kinds.CHECK_FAILED, Severity.CRITICAL, f"the cluster cannot be checked: {cause}", remedy)], None
    )
