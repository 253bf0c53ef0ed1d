"""Finds the nodes that are running, but too impaired to take over from a node that stops. No I/O."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from client.node_health import find_unreachable
from protocol.extensions.node_health import HealthReport, ListenerRole, without_listeners_lost_by_all

SUSPECT_AFTER_MS: Final = 4000
"""How long a disk or listener must have been failing for its node to count as faulty.

This is shorter than the controller's own limit, because a false alarm here only postpones a stop.
"""


def find_faulty_brokers(reports: Mapping[int, HealthReport]) -> dict[int, str]:
    """Returns the brokers that have a hanging disk or an unreachable client or replication listener, each with the
    reason.
    """
    return _find_faulty(reports, (ListenerRole.REPLICATION, ListenerRole.CLIENTS))


def find_faulty_voters(reports: Mapping[int, HealthReport]) -> dict[int, str]:
    """Returns the voters that have a hanging disk or an unreachable controller listener, each with the reason.

    A voter behind a closed port follows the leader, but cannot take part in the next election.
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
