"""Decides whether a broker is impaired: it sends heartbeats, but its disk hangs or a firewall blocks it.

It is pure. There is a verdict only if all active brokers report, and their evidence blames exactly one of them. So
nothing happens beside Apache Kafka's brokers or older releases, or if a fault is shared. A clients' port that all
brokers have lost is no evidence, and so prevents no verdict on another fault. `impaired_brokers.py` acts on it.

Apache Kafka has no counterpart: such a broker removes its healthy followers from the ISR, and keeps leading.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from protocol.extensions.node_health import (
    HealthReport,
    Impairment,
    ListenerHealth,
    ListenerRole,
    without_listeners_lost_by_all,
)

SLOWER_FACTOR: Final = 10
"""A hung disk must be this much slower than every disk of the other brokers, which may be just as overloaded."""
WITNESSES_MIN: Final = 2
"""If only one broker fails to reach another, the fault may be its own."""

Reports = Mapping[int, HealthReport]


def find_impairment(active: Collection[int], reports: Reports, after_ms: int) -> Impairment | None:
    """`reports` are the current ones. A fault counts once it has lasted `after_ms`."""
    if len(active) < 2 or any(each not in reports for each in active):
        return None
    reports = without_listeners_lost_by_all({each: reports[each] for each in active})
    found = []
    for node in active:
        impairment = (
            _judge_disks(node, reports, after_ms)
            or _judge_listeners(node, reports, after_ms)
            or _judge_outgoing(node, reports, after_ms)
        )
        if impairment is not None:
            found.append(impairment)
    if len(found) != 1:
        return None
    others = {node: report for node, report in reports.items() if node != found[0].node}
    return None if any(_has_symptoms(each, others, after_ms) for each in others) else found[0]


def has_symptoms(node: int, reports: Reports, after_ms: int) -> bool:
    """Whether any report speaks against the broker, even if that is too little for a verdict."""
    return _has_symptoms(node, without_listeners_lost_by_all(reports), after_ms)


def _has_symptoms(node: int, reports: Reports, after_ms: int) -> bool:
    if node in reports and any(each.is_hung(after_ms) for each in reports[node].disks):
        return True
    if node in reports and _judge_outgoing(node, reports, after_ms):
        return True
    return any(each.should_be_reachable and each.failing_ms is not None for each in _probes_of(node, reports))


def can_elect_without(node: int, voters: Collection[int], following: Collection[int], reports: Reports) -> bool:
    """Whether the other voters form a majority. `following` are those that fetch the metadata log, which does not show
    that they accept connections."""
    closed = {
        each.node
        for witness, report in reports.items()
        for each in report.listeners
        if witness != node and each.role == ListenerRole.CONTROLLER and each.failing_ms is not None
    }
    return len(set(following) - closed - {node}) > len(voters) // 2


def _judge_disks(node: int, reports: Reports, after_ms: int) -> Impairment | None:
    others = [disk for other, report in reports.items() if other != node for disk in report.disks]
    slowest_ms = max((max(each.pending_ms, each.longest_sync_ms, each.median_sync_ms) for each in others), default=0)
    for disk in reports[node].disks:
        if disk.is_hung(after_ms) and disk.pending_ms >= SLOWER_FACTOR * slowest_ms:
            return Impairment(node, f"the disk of {disk.path} hangs", can_follow=False)
    return None


def _judge_listeners(node: int, reports: Reports, after_ms: int) -> Impairment | None:
    if reports[node].responsive_ms < after_ms:
        return None  # Its accept queue may have overflowed for lack of CPU time, or in a storm of logins.
    probes = _probes_of(node, reports)
    for probe in sorted(probes, key=lambda each: each.role != ListenerRole.REPLICATION):
        results = [each for each in probes if each.name == probe.name]
        is_agreed = len(results) >= WITNESSES_MIN and all(each.is_unreachable(after_ms) for each in results)
        if is_agreed and probe.should_be_reachable:
            reason = f"the other brokers cannot connect to {probe.host}:{probe.port}"
            if probe.role == ListenerRole.CLIENTS:
                return Impairment(node, reason, can_commit=True)
            return Impairment(node, reason, can_follow=_reaches_leaders(reports[node]))
    return None


def _judge_outgoing(node: int, reports: Reports, after_ms: int) -> Impairment | None:
    """Such a broker can neither follow, nor complete the transactions that it coordinates."""
    probes = [each for each in reports[node].listeners if each.role == ListenerRole.REPLICATION]
    if len(probes) < WITNESSES_MIN or not all(each.is_unreachable(after_ms) for each in probes):
        return None
    others = {other: report for other, report in reports.items() if other != node}
    for probe in probes:
        results = [each for each in _probes_of(probe.node, others) if each.name == probe.name]
        if not results or any(each.has_failed_recently for each in results):
            return None  # That port may be closed, or this broker has not noticed its repair yet.
    return Impairment(node, "it cannot connect to any other broker", can_follow=False)


def _reaches_leaders(report: HealthReport) -> bool:
    return all(each.failing_ms is None for each in report.listeners if each.role == ListenerRole.REPLICATION)


def _probes_of(node: int, reports: Reports) -> list[ListenerHealth]:
    """Returns the results for the listeners that a leader of partitions needs."""
    roles = ListenerRole.REPLICATION, ListenerRole.CLIENTS
    return [
        each for report in reports.values() for each in report.listeners if each.node == node and each.role in roles
    ]
