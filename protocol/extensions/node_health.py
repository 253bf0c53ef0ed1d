"""The health reports from which the controller decides whether a broker is impaired.

A broker reports two things: the state of its own disks, and whether it can reach other nodes' listeners. It sends this
`HealthReport` in each heartbeat. If any broker is impaired, the heartbeat response names one impaired broker,
preferably the heartbeat's sender.

Tools can request `HEALTH_STATUS_KEY` with DescribeConfigs to get a broker's report and learn which broker is impaired.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Final

import msgspec

HEALTH_FEATURE: Final = "barnabas.health"
"""The name of the feature that allows other nodes to probe a broker's listeners.

A broker is probed only if its registration lists this feature.
"""
HEALTH_STATUS_KEY: Final = "barnabas.health.status"
"""The DescribeConfigs key whose value is a `HealthStatus` in JSON."""
FAULT_AFTER_MS: Final = 9000
"""How long a disk or listener must keep failing before it counts as faulty."""
_BUSY_DISK_FACTOR: Final = 3


class ListenerRole(StrEnum):
    REPLICATION = "replication"
    CONTROLLER = "controller"
    CLIENTS = "clients"


class DiskHealth(msgspec.Struct, frozen=True, omit_defaults=True):
    path: str
    pending_ms: int = 0
    """The age of the oldest unfinished write or sync."""
    stalled_ms: int = 0
    """How long the disk has made no progress while a write or sync is pending.

    The time counts from the start of the oldest pending operation, and restarts whenever a sync finishes.
    """
    median_sync_ms: float = 0
    """The median duration of the last few syncs; 0 if there were too few."""
    longest_sync_ms: float = 0
    """The duration of the longest sync that ended in the last few seconds."""
    lasting_wait_ms: int = 0
    """How long the slower writes wait for their syncs, if they have waited long for over a minute; otherwise 0."""

    def is_hung(self, after_ms: int = FAULT_AFTER_MS) -> bool:
        """Whether the disk counts as hung, because a write or sync has been pending for too long.

        The time limit depends on the disk's other work:

        - If no other sync finishes while the operation is pending, the limit is `after_ms`.
        - Otherwise the limit is several times as long. The disk is evidently working, and the operation may be slow
          only because it has a gigabyte to write.
        """
        return self.stalled_ms >= after_ms or self.pending_ms >= _BUSY_DISK_FACTOR * after_ms


class ListenerHealth(msgspec.Struct, frozen=True, omit_defaults=True):
    """The result of connecting to a listener of another node."""

    node: int
    name: str
    role: str
    """What the listener is used for: a `ListenerRole`, or a value from a later release."""
    host: str
    port: int
    failing_ms: int | None = None
    """How long all connection attempts have been failing; None if the last attempt succeeded."""
    was_reached: bool = True
    has_failed_recently: bool = False

    def is_unreachable(self, after_ms: int = FAULT_AFTER_MS) -> bool:
        return self.failing_ms is not None and self.failing_ms >= after_ms

    @property
    def should_be_reachable(self) -> bool:
        """Whether a failure to reach this listener indicates a fault.

        The result is False if this is a client listener and has never been reached from this node. In many networks,
        nodes have no route to each other's client listeners.
        """
        return self.was_reached or self.role != ListenerRole.CLIENTS


class HealthReport(msgspec.Struct, frozen=True, omit_defaults=True):
    disks: tuple[DiskHealth, ...] = ()
    listeners: tuple[ListenerHealth, ...] = ()
    responsive_ms: int = 0
    """How long the node has been responsive without interruption.

    This value is reset to 0 when the event loop stalls, or when the node falls behind in accepting connections.
    """


class Impairment(msgspec.Struct, frozen=True):
    node: int
    reason: str
    can_commit: bool = False
    """Whether the impaired broker can still replicate and commit records, because only its client listener
    is affected.
    """
    can_follow: bool = True


class HealthStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    report: HealthReport = HealthReport()
    impairment: Impairment | None = None


def find_listeners_lost_by_all(reports: Iterable[HealthReport]) -> set[str]:
    """Returns the names of the client listeners for which every probe between nodes has failed.

    For example, suppose that the nodes probe each other's EXTERNAL listener, and every probe fails. The likely cause is
    a firewall that admits only applications, so the failures do not show that any node is faulty. A name is returned
    only if the probes went to at least two different nodes.
    """
    probes = [each for report in reports for each in report.listeners if each.role == ListenerRole.CLIENTS]
    nodes: dict[str, set[int]] = {}
    for each in probes:
        nodes.setdefault(each.name, set()).add(each.node)
    reached = {each.name for each in probes if each.failing_ms is None}
    return {name for name, probed in nodes.items() if len(probed) > 1 and name not in reached}


def without_listeners_lost_by_all(reports: Mapping[int, HealthReport]) -> dict[int, HealthReport]:
    """Returns copies of the health reports, without the client listeners for which every probe has failed.

    For example, if no node's EXTERNAL listener can be reached, a firewall is the likely cause. So the failed probes do
    not show that a node is faulty.
    """
    lost = find_listeners_lost_by_all(reports.values())
    if not lost:
        return dict(reports)
    return {
        node: msgspec.structs.replace(
            report,
            listeners=tuple(
                each for each in report.listeners if each.role != ListenerRole.CLIENTS or each.name not in lost
            ),
        )
        for node, report in reports.items()
    }
