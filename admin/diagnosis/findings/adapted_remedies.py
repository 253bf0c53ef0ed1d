"""Adapts the findings' remedies to the cluster's setup and state. Pure.

For example, in a cluster from `barnabas init` one command replaces several manual steps.
"""

from __future__ import annotations

import re
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.down_nodes import lacks_majority
from admin.diagnosis.finding import Finding
from admin.diagnosis.findings.node_remedies import SHOW_JOURNAL, START_SERVICE, advise_start, advise_start_services
from admin.diagnosis.remedy import INDENT, advise, join_steps, name_placeholders, withhold_commands
from admin.diagnosis.setups import Setup, find_setup, is_generated
from admin.diagnosis.snapshot import Outcome, Snapshot
from admin.vote_advice import VOTERS_FOR_ONE_FAILURE
from client.advice import find_caller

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
_NO_CONTAINER: Final = (kinds.BOOTSTRAP_REFUSED, kinds.BOOTSTRAP[Outcome.UNKNOWN_NAME])
_NEEDS_QUORUM: Final = re.compile(
    r"\bbarnabas (config (un)?set|cluster (?!info|health|dirs|scrub)|topic (create|alter|delete)"
    r"|acl (allow|deny|remove)|user (?!list)|quota (?!list))"
)


def adapt_remedy(finding: Finding, snapshot: Snapshot) -> Finding:
    remedy, last_resort = _choose_remedy(finding, snapshot), finding.last_resort
    if _NEEDS_QUORUM.search(f"{remedy}\n{last_resort}") and lacks_majority(snapshot):
        remedy = withhold_commands(
            remedy, _NEEDS_QUORUM, "This must wait until more than half of the controllers are up"
        )
        last_resort = "" if _NEEDS_QUORUM.search(last_resort) else last_resort
    return finding._replace(remedy=adapt_to_folders(name_placeholders(remedy), snapshot), last_resort=last_resort)


def adapt_to_folders(remedy: str, snapshot: Snapshot) -> str:
    """Rewrites the commands for a service of systemd, if the nodes were set up with `--dir`.

    Each machine may use another folder, so the commands take it from the environment.
    """
    if f"\n{INDENT}sudo " not in remedy or find_setup(snapshot) is not Setup.FOLDER:
        return remedy
    remedy = remedy.replace(SHOW_JOURNAL, 'tail -n 50 "$BARNABAS_DIR/node.log"')
    remedy = remedy.replace(f"\n{INDENT}sudo barnabas ", f"\n{INDENT}barnabas ")
    return join_steps(remedy, "These commands need the variable BARNABAS_DIR, with the folder of that node")


def _choose_remedy(finding: Finding, snapshot: Snapshot) -> str:
    voters = len(snapshot.quorum.voters) if snapshot.quorum is not None and is_generated(snapshot) else 0
    if finding.kind in _SOLVED_BY_GROWING and voters == 1:
        return advise("once nodes 1 to 3 have joined, run on the first machine", _GROW)
    if finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and 0 < voters < VOTERS_FOR_ONE_FAILURE:
        return advise("once three nodes have joined, run on the first machine", _GROW)
    if finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and voters >= VOTERS_FOR_ONE_FAILURE:
        return advise(
            "no action is needed. To let it replace a voter, run on its machine", "sudo barnabas join ID HOST --vote"
        )
    if snapshot.is_bootstrap_generated and finding.kind in _NOT_RUNNING:
        return advise(
            "check that the machine is up and that its firewall allows the port. To start the node, run there",
            START_SERVICE,
        )
    if find_caller().cluster_project and finding.kind in _NO_CONTAINER:
        service = finding.subject.rpartition(":")[0]
        return advise_start_services(snapshot, f"check the log of {service} for the cause, and start it", [service])
    if finding.kind == kinds.QUORUM_WITHOUT_LEADER and finding.nodes and find_setup(snapshot) is not Setup.UNKNOWN:
        return advise_start(snapshot, finding.nodes)
    return finding.remedy
