"""Adapts the findings' remedies to the cluster's setup and state. Pure.

For example, in a cluster from `barnabas init` one command replaces several manual steps.
"""

from __future__ import annotations

from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.down_nodes import lacks_majority
from admin.diagnosis.finding import Finding
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.findings.node_remedies import START_SERVICE, advise_start, advise_start_services
from admin.diagnosis.remedy import Advice, Step, advise, as_root, join_steps
from admin.diagnosis.setups import Setup, find_setup, is_generated
from admin.diagnosis.snapshot import Outcome, Snapshot
from admin.vote_advice import VOTERS_FOR_ONE_FAILURE
from client.advice import find_caller

_GROW: Final = as_root("barnabas cluster grow", needs_quorum=True)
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
_WAIT: Final = "This must wait until more than half of the controllers are up"


def adapt_remedy(finding: Finding, snapshot: Snapshot) -> Finding:
    steps, last_resort = join_steps(_choose_remedy(finding, snapshot)), join_steps(finding.last_resort)
    steps, last_resort = (tuple(_unprotect_first(each, snapshot) for each in part) for part in (steps, last_resort))
    if any(map(_needs_quorum, steps + last_resort)) and lacks_majority(snapshot):
        steps = tuple(Step(f"{each.text}. {_WAIT}") if _needs_quorum(each) else each for each in steps)
        last_resort = () if any(map(_needs_quorum, last_resort)) else last_resort
    return finding._replace(advice=adapt_to_folders(steps, snapshot), last_resort=last_resort)


def adapt_to_folders(advice: Advice, snapshot: Snapshot) -> Advice:
    """Replaces the commands for a service of systemd, if the nodes were set up with `--dir`.

    Each machine may use another folder, so the commands take it from the environment.
    """
    steps = join_steps(advice)
    adapted = tuple(Step(text, tuple(each.for_folder() for each in commands)) for text, commands in steps)
    if adapted == steps or find_setup(snapshot) is not Setup.FOLDER:
        return steps
    return join_steps(adapted, "These commands need the variable BARNABAS_DIR, with the folder of that node")


def _unprotect_first(step: Step, snapshot: Snapshot) -> Step:
    topics = sorted({each.deletes_from for each in step.commands}.intersection(snapshot.protected_topics))
    if not topics:
        return step
    unprotect = suggest_change(snapshot, "topic", "unprotect", names=topics)
    return Step(f"{step.text} (the topic is protected; protect it again afterwards)", (unprotect, *step.commands))


def _needs_quorum(step: Step) -> bool:
    return any(each.needs_quorum for each in step.commands)


def _choose_remedy(finding: Finding, snapshot: Snapshot) -> Advice:
    voters = len(snapshot.quorum.voters) if snapshot.quorum is not None and is_generated(snapshot) else 0
    if finding.kind in _SOLVED_BY_GROWING and voters == 1:
        return advise("once nodes 1 to 3 have joined, run on the first machine", _GROW)
    if finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and 0 < voters < VOTERS_FOR_ONE_FAILURE:
        return advise("once three nodes have joined, run on the first machine", _GROW)
    if finding.kind == kinds.CONTROLLER_WITHOUT_VOTE and voters >= VOTERS_FOR_ONE_FAILURE:
        join = as_root("barnabas join ID HOST --vote", "ID", "HOST")
        return advise("no action is needed. To let it replace a voter, run on its machine", join)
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
    return finding.advice
