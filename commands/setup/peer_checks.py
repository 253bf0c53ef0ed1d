"""The checks in `barnabas join` that use the running nodes' health reports.

A machine cannot test its own firewall. So `join` learns from the other nodes' reports whether they can reach the new
node.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from client.availability.faulty_nodes import SUSPECT_AFTER_MS, find_faulty_brokers, find_faulty_voters
from client.client import Client
from client.errors import UnreachableError
from client.node_health import UnreachableListener, ask_health, find_unreachable
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import SetupError, wait_until_clear
from commands.terminal.rows import warn
from protocol.extensions.node_health import HealthReport, ListenerRole


def warn_of_faulty_nodes(client: Client, nodes: Iterable[int]) -> None:
    """Warns about nodes whose health reports show a fault.

    A fault does not make `join` fail, because the user may be adding this node to replace a dead one.
    """
    reports = _ask_reports(client, nodes)
    for node, reason in sorted({*find_faulty_brokers(reports).items(), *find_faulty_voters(reports).items()}):
        warn(f"node {node} has a fault: {reason}. `barnabas doctor` says what to do")


def check_own_ports(setup: NodeSetup, client: Client, *, is_new: bool) -> None:
    """Raises SetupError unless the other nodes can reach this node.

    If this node is unreachable and new to the cluster (`is_new`), its service is stopped before the error is raised.
    Stopping it keeps partitions from being assigned to the node.
    """
    closed = _find_closed_ports(client, setup.node.id)
    for each in closed:
        if each.listener.role == ListenerRole.CLIENTS:
            warn(f"{each}. Make sure that applications can")
    if needed := [each for each in closed if each.listener.role != ListenerRole.CLIENTS]:
        if is_new:
            setup.services.node.stop()
        raise SetupError(
            f"{'; '.join(map(str, needed))}\nCheck this machine's firewall, and that the others resolve its name. "
            "Then repeat this command."
        )


def _find_closed_ports(client: Client, node: int) -> list[UnreachableListener]:
    closed: list[UnreachableListener] = []

    def find_obstacle() -> str | None:
        listed = client.fresh_view().nodes
        if node not in listed:
            return f"the cluster does not list node {node}"
        reports = _ask_reports(client, listed.keys() - {node})
        results = [each for report in reports.values() for each in report.listeners if each.node == node]
        if not results:
            # Apache Kafka neither probes nor is probed.
            is_probed = bool(reports) and ask_health(client, node) is not None
            return f"no other node has tried to reach node {node} yet" if is_probed else None
        if any(each.is_unreachable(0) and not each.is_unreachable(SUSPECT_AFTER_MS) for each in results):
            return f"the other nodes are trying to reach node {node}"
        closed.extend(each for each in find_unreachable(reports, SUSPECT_AFTER_MS) if each.listener.node == node)
        return None

    wait_until_clear(find_obstacle)
    return closed


def _ask_reports(client: Client, nodes: Iterable[int]) -> dict[int, HealthReport]:
    reports = {}
    for node in nodes:
        with suppress(UnreachableError):
            if (status := ask_health(client, node)) is not None:
                reports[node] = status.report
    return reports
