"""Adapts remedies to a cluster that `barnabas init` has set up, where one command replaces several manual steps."""

from __future__ import annotations

from typing import Final

from admin.diagnosis.finding import Finding
from admin.diagnosis.snapshot import Snapshot

CLUSTER_ID: Final = "barnabas.cluster.id"
_GROWN_VOTERS: Final = 3
_SOLVED_BY_GROWING: Final = (
    "controller-without-vote",
    "min-isr-one",
    "internal-topic-replicas",
    "topic-replicas",
    "cluster-unbalanced",
)


def is_generated(snapshot: Snapshot) -> bool:
    return any(each.configs.get(CLUSTER_ID) for each in snapshot.brokers)


def adapt_remedy(finding: Finding, snapshot: Snapshot) -> Finding:
    has_few_voters = snapshot.quorum is not None and len(snapshot.quorum.voters) < _GROWN_VOTERS
    if finding.kind in _SOLVED_BY_GROWING and has_few_voters and is_generated(snapshot):
        remedy = "once nodes 1 to 3 have joined, run on the first machine: sudo barnabas cluster grow"
        return finding._replace(remedy=remedy)
    return finding
