"""Says how to start, replace or remove a node that is down. Pure.

A remedy has commands only if the setup is known, and if the cluster's state does not rule them out.
"""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from typing import Final

from admin.diagnosis.down_nodes import find_host, find_voter_host, has_no_duties, lacks_majority, name_nodes
from admin.diagnosis.finding import some
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.remedy import Advice, Command, advise, as_root, join_steps, prefix_advice
from admin.diagnosis.setups import Setup, find_service, find_setup, is_generated, suggest_compose
from admin.diagnosis.snapshot import Snapshot
from common.process_layout import NODE_IDS_APART
from protocol.features import KRAFT_VERSION

START_SERVICE: Final = as_root("barnabas service start")
RESTART_SERVICE: Final = as_root("barnabas service restart")
JOIN_WITH_KEY: Final = as_root("barnabas join ID HOST --key cluster.key", "ID", "HOST")
SHOW_JOURNAL: Final = Command(
    "sudo journalctl -n 50 -u barnabas", line_for_folder='tail -n 50 "$BARNABAS_DIR/node.log"'
)
_LOST_VOLUME: Final = '"A lost volume" in start/containers.md of the manual'


def advise_start(snapshot: Snapshot, nodes: Sequence[int]) -> Advice:
    logs, they_are = ("its log", "it is") if len(nodes) == 1 else ("their logs", "they are")
    text = f"check {logs} for the cause, and start {name_nodes(nodes)}"
    services = [name for each in nodes if (name := find_service(snapshot, each))]
    if len(services) == len(nodes):
        start = advise_start_services(snapshot, text, services)
    else:
        hosts = some(dict.fromkeys(filter(None, (find_host(snapshot, each) for each in nodes))))
        text += f" on {hosts}" if hosts else ""
        has_service = find_setup(snapshot) in (Setup.SYSTEM, Setup.FOLDER)
        start = advise(text, SHOW_JOURNAL, START_SERVICE) if has_service else text
    return join_steps(start, f"If {they_are} already running, check the network and firewall")


def advise_start_services(snapshot: Snapshot, text: str, services: Sequence[str]) -> Advice:
    show_logs = suggest_compose(snapshot, "logs", "--tail", "50", *services)
    return advise(text, show_logs, suggest_compose(snapshot, "start", *services))


def advise_down_nodes(snapshot: Snapshot, nodes: Sequence[int], last_resorts: Sequence[Advice]) -> Advice:
    """Returns the whole remedy for nodes that are down. Starting comes last for those that were probably retired."""
    start = advise_start(snapshot, nodes)
    if last_resorts and all(has_no_duties(snapshot, each) for each in nodes):
        return join_steps(*last_resorts, prefix_advice("Otherwise ", start))
    return join_steps(start, *last_resorts)


def advise_replacement(snapshot: Snapshot, node: int) -> Advice:
    """Returns what to do if a fenced broker never comes back. Without a quorum, nothing can replace or remove it."""
    if lacks_majority(snapshot):
        return ""
    if has_no_duties(snapshot, node):
        return advise(f"if node {node} is no longer needed, unregister it", *_list_unregistrations(snapshot, node))
    setup = find_setup(snapshot)
    if setup is Setup.COMPOSE:
        return f"Only if the volume of node {node} is lost or damaged, follow {_LOST_VOLUME}"
    # `join` cannot rebuild the further nodes of `--processes`.
    first_node = node % NODE_IDS_APART
    is_derived = node != first_node and any(each.id == first_node for each in snapshot.brokers)
    host = find_voter_host(snapshot, node) or find_host(snapshot, node)
    if setup is not Setup.UNKNOWN and not is_derived and host:
        return join_steps(
            advise(
                f"Only if the disk of node {node} is lost, mount an empty one, and run on {host}",
                as_root(shlex.join(["barnabas", "join", str(node), host])),
            ),
            'Only if its machine is gone for good, follow "A machine is lost" in fix/recovery.md of the manual',
        )
    if _can_decommission(snapshot, node):
        return advise(
            f"Only if node {node} is gone for good, move its replicas to other brokers, and unregister it",
            suggest_change(snapshot, "cluster", "decommission", str(node)),
            *_list_unregistrations(snapshot, node),
        )
    return (
        f"Only if node {node} is gone for good, replace it with an empty node that has the same id and address, as in "
        '"A lost disk" in other-setups/recovery.md of the manual'
    )


def advise_lost_majority(snapshot: Snapshot, nodes: Sequence[int]) -> str:
    """Returns what to do if the nodes that the quorum lacks never come back."""
    place = {
        Setup.COMPOSE: _LOST_VOLUME,
        Setup.UNKNOWN: '"Restoring a cluster" in other-setups/recovery.md of the manual',
    }.get(find_setup(snapshot), '"Two machines are lost" in fix/recovery.md of the manual')
    return f"Only if the data of {name_nodes(nodes)} is lost for good, follow {place}" if nodes else ""


def advise_doctor_on_node(snapshot: Snapshot, node: int, text: str) -> Advice:
    if service := find_service(snapshot, node):
        return advise(text, suggest_compose(snapshot, "exec", service, "barnabas", "doctor"))
    return advise(text, as_root("barnabas doctor")) if is_generated(snapshot) else text


def _list_unregistrations(snapshot: Snapshot, node: int) -> list[Command]:
    roles = [(), ("--controller",)] if node in snapshot.controllers else [()]
    return [suggest_change(snapshot, "cluster", "unregister", str(node), *each) for each in roles]


def _can_decommission(snapshot: Snapshot, node: int) -> bool:
    """Whether the node can lose its vote, and each of its partitions has a leader and another broker to move to."""
    is_voter = snapshot.quorum is None or any(each.id == node for each in snapshot.quorum.voters)
    if is_voter and not snapshot.finalized.get(KRAFT_VERSION):
        return False
    usable = {
        broker.id
        for broker in snapshot.brokers
        if any(not each.error and not each.is_cordoned and each.usable_bytes for each in broker.log_dirs)
        and not broker.is_fenced
    }
    held = [each for topic in snapshot.topics for each in topic.partitions if node in each.replicas]
    return all(each.leader is not None and usable.difference(each.replicas) for each in held)
