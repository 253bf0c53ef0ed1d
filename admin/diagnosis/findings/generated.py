"""Adapts the findings' remedies to a cluster that was set up with `barnabas init`.

In such a cluster, one command replaces several manual steps.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.down_nodes import find_host, name_nodes
from admin.diagnosis.finding import Finding, some
from admin.diagnosis.remedy import advise, join_steps
from admin.diagnosis.snapshot import Outcome, Snapshot
from admin.vote_advice import VOTERS_FOR_ONE_FAILURE

CLUSTER_ID: Final = "barnabas.cluster.id"
_GROW: Final = "sudo barnabas cluster grow"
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


def advise_start(snapshot: Snapshot, nodes: Sequence[int]) -> str:
    """Returns the advice to start nodes that are down."""
    hosts = some(dict.fromkeys(filter(None, (find_host(snapshot, each) for each in nodes))))
    logs = "its log" if len(nodes) == 1 else "their logs"
    text = f"check {logs} for the cause, and start {name_nodes(nodes)}{f' on {hosts}' if hosts else ''}"
    if is_generated(snapshot) or snapshot.is_bootstrap_generated:
        text = advise(text, "sudo journalctl -n 50 -u barnabas", "sudo barnabas service start")
    return join_steps(
        text, f"If {'it is' if len(nodes) == 1 else 'they are'} already running, check the network and firewall"
    )


def adapt_remedy(finding: Finding, snapshot: Snapshot) -> Finding:
    voters = len(snapshot.quorum.voters) if snapshot.quorum is not None and is_generated(snapshot) else 0
    if finding.kind in _SOLVED_BY_GROWING and voters == 1:
        remedy = advise("once nodes 1 to 3 have joined, run on the first machine", _GROW)
    elif finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and 0 < voters < VOTERS_FOR_ONE_FAILURE:
        remedy = advise("once three nodes have joined, run on the first machine", _GROW)
    elif finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and voters >= VOTERS_FOR_ONE_FAILURE:
        remedy = advise(
            "no action is needed. To let it replace a voter, run on its machine", "sudo barnabas join ID HOST --vote"
        )
    elif snapshot.is_bootstrap_generated and finding.kind in _NOT_RUNNING:
        remedy = advise(
            "check that the machine is up and that its firewall allows the port. To start the node, run there",
            "sudo barnabas service start",
        )
    else:
        return finding
    return finding._replace(remedy=remedy)
