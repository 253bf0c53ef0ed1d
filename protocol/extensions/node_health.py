"""A broker's evidence about its own disks and its peers' listeners, and the controller's verdict.

A broker sends its `HealthReport` in each heartbeat, and the response names an impaired broker: the sender if it is
one. Tools read both from an entry of DescribeConfigs that must be named.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Final

import msgspec

HEALTH_FEATURE: Final = "barnabas.health"
"""Only brokers that register this feature are probed."""
HEALTH_STATUS_KEY: Final = "barnabas.health.status"
"""A `HealthStatus` in JSON."""
FAULT_AFTER_MS: Final = 9000
"""A disk or listener that fails for a shorter time is not faulty."""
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
    """The part of that time since any other sync has finished."""
    median_sync_ms: float = 0
    """Of the last few syncs; 0 if there were too few."""
    longest_sync_ms: float = 0
    """Of the syncs that have ended in the last seconds."""

    def is_hung(self, after_ms: int = FAULT_AFTER_MS) -> bool:
        """A disk that finishes other syncs gets more time, because one sync may have a gigabyte to write."""
        return self.stalled_ms >= after_ms or self.pending_ms >= _BUSY_DISK_FACTOR * after_ms


class ListenerHealth(msgspec.Struct, frozen=True, omit_defaults=True):
    """The result of connecting to a listener of another node."""

    node: int
    name: str
    role: str
    """A `ListenerRole`, possibly of a later release."""
    host: str
    port: int
    failing_ms: int | None = None
    """For how long all attempts have failed; None if the last one succeeded."""
    was_reached: bool = True
    has_failed_recently: bool = False

    def is_unreachable(self, after_ms: int = FAULT_AFTER_MS) -> bool:
        return self.failing_ms is not None and self.failing_ms >= after_ms

    @property
    def should_be_reachable(self) -> bool:
        """Many networks have no route from the nodes to the clients' listeners."""
        return self.was_reached or self.role != ListenerRole.CLIENTS


class HealthReport(msgspec.Struct, frozen=True, omit_defaults=True):
    disks: tuple[DiskHealth, ...] = ()
    listeners: tuple[ListenerHealth, ...] = ()
    responsive_ms: int = 0
    """The time since the node's event loop last stalled, or fell behind in accepting connections."""


class Impairment(msgspec.Struct, frozen=True):
    node: int
    reason: str
    can_commit: bool = False
    """Whether only its clients are affected."""
    can_follow: bool = True


class HealthStatus(msgspec.Struct, frozen=True, omit_defaults=True):
    report: HealthReport = HealthReport()
    impairment: Impairment | None = None


def find_listeners_lost_by_all(reports: Iterable[HealthReport]) -> set[str]:
    """Returns the names of the clients' listeners that fail on several nodes, and that no report reaches on any.

    That is the effect of a firewall that admits only applications, so it says nothing about any one node."""
    probes = [each for report in reports for each in report.listeners if each.role == ListenerRole.CLIENTS]
    nodes: dict[str, set[int]] = {}
    for each in probes:
        nodes.setdefault(each.name, set()).add(each.node)
    reached = {each.name for each in probes if each.failing_ms is None}
    return {name for name, probed in nodes.items() if len(probed) > 1 and name not in reached}


def without_listeners_lost_by_all(reports: Mapping[int, HealthReport]) -> dict[int, HealthReport]:
    """Returns the reports with only the evidence that can speak against a single node."""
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
