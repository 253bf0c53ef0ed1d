"""Adapts remedies to a cluster that `barnabas init` has set up, where one command replaces several manual steps."""

from __future__ import annotations

from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding
from admin.diagnosis.snapshot import Outcome, Snapshot

CLUSTER_ID: Final = "barnabas.cluster.id"
_GROWN_VOTERS: Final = 3
_SOLVED_BY_GROWING: Final = (
    kinds.CONTROLLER_WITHOUT_VOTE,
    kinds.MIN_ISR_ONE,
    kinds.INTERNAL_TOPIC_REPLICAS,
    kinds.TOPIC_REPLICAS,
    kinds.CLUSTER_UNBALANCED,
)
_NOT_RUNNING: Final = (
    kinds.BOOTSTRAP_REFUSED,
    *(kinds.ADVERTISED[each] for each in (Outcome.REFUSED, Outcome.TIMEOUT, Outcome.NO_ROUTE)),
)


def is_generated(snapshot: Snapshot) -> bool:
    return any(each.configs.get(CLUSTER_ID) for each in snapshot.brokers)


def adapt_remedy(finding: Finding, snapshot: Snapshot) -> Finding:
    has_few_voters = snapshot.quorum is not None and len(snapshot.quorum.voters) < _GROWN_VOTERS
    if finding.kind in _SOLVED_BY_GROWING and has_few_voters and is_generated(snapshot):
        remedy = "once nodes 1 to 3 have joined, run on the first machine: sudo barnabas cluster grow"
        return finding._replace(remedy=remedy)
    if snapshot.is_bootstrap_generated and finding.kind in _NOT_RUNNING:
        remedy = (
            "see whether that machine is up and its firewall lets the port through, and run there: "
            "sudo barnabas service start"
        )
        return finding._replace(remedy=remedy)
    if finding.kind == kinds.BROKER_FENCED and is_generated(snapshot):
        host = next(each.host for each in snapshot.brokers if str(each.id) == finding.subject)
        start = f"run `sudo barnabas service start` on {host}"
        return finding._replace(remedy=finding.remedy.replace(f"start broker {finding.subject} again", start))
    return finding
