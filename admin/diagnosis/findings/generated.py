"""Adapts remedies to a cluster that `barnabas init` has set up, where one command replaces several manual steps."""

from __future__ import annotations

from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding
from admin.diagnosis.snapshot import Outcome, Snapshot
from admin.vote_advice import VOTERS_FOR_ONE_FAILURE

CLUSTER_ID: Final = "barnabas.cluster.id"
_SOLVED_BY_GROWING: Final = (
    kinds.CONTROLLER_WITHOUT_VOTE,
    kinds.QUORUM_NEEDS_MACHINE,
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
    voters = len(snapshot.quorum.voters) if snapshot.quorum is not None and is_generated(snapshot) else 0
    if finding.kind in _SOLVED_BY_GROWING and voters == 1:
        remedy = "once nodes 1 to 3 have joined, run on the first machine: sudo barnabas cluster grow"
        return finding._replace(remedy=remedy)
    if finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and 0 < voters < VOTERS_FOR_ONE_FAILURE:
        return finding._replace(remedy="once three nodes have joined, run on the first: sudo barnabas cluster grow")
    if finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and voters >= VOTERS_FOR_ONE_FAILURE:
        remedy = "nothing, unless it should replace a voter. Then run on its machine: sudo barnabas join ID HOST --vote"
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
