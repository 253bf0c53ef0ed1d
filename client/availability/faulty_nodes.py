"""Finds the nodes that are running, but too impaired to take over from a node that stops. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from client.node_health import find_unreachable
from protocol.extensions.node_health import HealthReport, ListenerRole, without_listeners_lost_by_all

SUSPECT_AFTER_MS: Final = 4000
"""How long a node's disk or listener must have been failing before `can-stop` counts the node as faulty.

This is shorter than the time after which the controller acts on the same fault. `can-stop` can afford a false alarm,
which only delays stopping a node.
"""


def find_faulty_brokers(reports: Mapping[int, HealthReport]) -> dict[int, str]:
    """Returns the faulty brokers, each with the reason.

    A broker is faulty if its disk hangs, or if its client or replication listener is unreachable.
    """
    return _find_faulty(reports, (ListenerRole.REPLICATION, ListenerRole.CLIENTS))


def find_faulty_voters(reports: Mapping[int, HealthReport]) -> dict[int, str]:
    """Returns the faulty voters, each with the reason.

    A voter is faulty if its disk hangs or its controller listener is unreachable. A voter with an unreachable listener
    can still follow the quorum's leader, but cannot take part in the next election.
    """
    return _find_faulty(reports, (ListenerRole.CONTROLLER,))


def _find_faulty(reports: Mapping[int, HealthReport], roles: Collection[str]) -> dict[int, str]:
    faulty = {
        each.listener.node: str(each)
        for each in find_unreachable(without_listeners_lost_by_all(reports), SUSPECT_AFTER_MS)
        if each.listener.role in roles and each.listener.should_be_reachable
    }
    for node, report in reports.items():
        for disk in report.disks:
            if disk.is_hung(SUSPECT_AFTER_MS):
                faulty[node] = f"the disk of {disk.path} hangs"
    return faulty
