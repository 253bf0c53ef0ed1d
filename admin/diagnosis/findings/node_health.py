"""Reports the faults that nodes have detected: disks that hang or are slow, and ports that other nodes cannot reach."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.remedy import advise, join_steps
from admin.diagnosis.snapshot import Broker, Outcome, Snapshot
from client.node_health import UnreachableListener, find_unreachable
from common.quantities import duration_text
from protocol.extensions.node_health import (
    FAULT_AFTER_MS,
    DiskHealth,
    ListenerHealth,
    ListenerRole,
    find_listeners_lost_by_all,
)

SLOW_SYNC_MS: Final = 1000

_CONSEQUENCES: Final[dict[str, str]] = {
    ListenerRole.REPLICATION: ", which followers need",
    ListenerRole.CONTROLLER: ", so the next election of a controller may fail",
    ListenerRole.CLIENTS: ", so applications probably cannot either",
}


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for broker in snapshot.brokers:
        for disk in broker.health.report.disks:
            yield from _of_disk(disk, broker, snapshot)
    is_generated = any(each.configs.get("barnabas.cluster.id") for each in snapshot.brokers)
    silent = {each.id for each in snapshot.brokers if each.probe and each.probe.outcome is not Outcome.ANSWERS}
    for each in find_closed_ports(snapshot):
        if snapshot.no_quorum and each.listener.node in silent:
            continue  # Nobody can fence a dead node, and its address has a finding already.
        if each.listener.should_be_reachable or is_generated:
            yield _of_listener(each, snapshot)


def find_closed_ports(snapshot: Snapshot) -> list[UnreachableListener]:
    """Returns the listeners that other nodes report as unreachable.

    A fenced broker's listeners are left out, because that broker has its own finding. Reports from a fenced broker are
    ignored too: a broker that is cut off from the network finds all other nodes unreachable.
    """
    reports = {each.id: each.health.report for each in snapshot.brokers if not each.is_fenced}
    return [each for each in find_unreachable(reports, FAULT_AFTER_MS) if each.listener.node in reports]


def _of_disk(disk: DiskHealth, broker: Broker, snapshot: Snapshot) -> Iterator[Finding]:
    name, subject = f"the disk of {disk.path} on broker {broker.id} ({broker.host})", f"{broker.id}:{disk.path}"
    if disk.is_hung():
        yield Finding(
            kinds.DISK_HANGS,
            Severity.CRITICAL,
            f"{name} hangs: a write or sync has been running for {duration_text(disk.pending_ms // 1000)}"
            f"{_describe_handover(broker.id, snapshot)}",
            join_steps(
                advise(f"check the volume's status at its provider, and the kernel's log on {broker.host}", "dmesg"),
                "If the disk does not recover, restart or replace the machine",
            ),
            subject,
            nodes=(broker.id,),
        )
    elif disk.median_sync_ms >= SLOW_SYNC_MS:
        yield Finding(
            kinds.DISK_SLOW,
            Severity.WARNING,
            f"{name} is slow: its syncs take {disk.median_sync_ms / 1000:.1f} s, and synced writes wait for them",
            advise(
                f"check on {broker.host} whether another program is using the disk, or the volume is at its I/O limit",
                "iostat -x 5",
            ),
            subject,
        )
    elif disk.lasting_wait_ms >= SLOW_SYNC_MS:
        yield Finding(
            kinds.DISK_SLOW,
            Severity.WARNING,
            f"{name} is overloaded: for over a minute, writes have waited {disk.lasting_wait_ms / 1000:.1f} s for "
            f"their syncs, although one sync takes only {disk.median_sync_ms:.0f} ms",
            advise(
                "give the volume more IOPS or throughput, or let producers write to fewer partitions at a time. "
                "Without a journal, each partition needs its own sync (internals/journal.md in the manual). Check "
                f"the disk's load on {broker.host}",
                "iostat -x 5",
            ),
            subject,
        )


def _of_listener(found: UnreachableListener, snapshot: Snapshot) -> Finding:
    listener = found.listener
    text = f"{found}, the listener {listener.name} of node {listener.node}"
    remedy = (
        f"open port {listener.port} in the firewall of {listener.host} and in those between the machines. Also "
        "check that the node is up, and that the others can resolve its name"
    )
    if _is_reached_by_any(listener, snapshot):
        hosts = some([each.host for each in snapshot.brokers if each.id in found.witnesses])
        remedy = (
            f"another node reaches it, so check whether {hosts} can resolve that name, and whether a firewall blocks "
            f"its connections to port {listener.port}"
        )
    subject = f"{listener.node}:{listener.name}"
    if not listener.should_be_reachable:
        remedy = f"no action is needed if only applications may use that port. Otherwise {remedy}"
        return Finding(kinds.LISTENER_NEVER_REACHED, Severity.NOTE, text, remedy, subject)
    if listener.name in find_listeners_lost_by_all(each.health.report for each in snapshot.brokers):
        remedy += (
            ". That port is unreachable on all nodes: if it now admits only applications on purpose, restart the nodes "
            "one at a time, and they no longer expect to reach it"
        )
    text += _CONSEQUENCES.get(listener.role, "") + _describe_handover(listener.node, snapshot)
    severity = Severity.WARNING if listener.role == ListenerRole.CONTROLLER else Severity.CRITICAL
    return Finding(kinds.LISTENER_UNREACHABLE, severity, text, remedy, subject)


def _is_reached_by_any(listener: ListenerHealth, snapshot: Snapshot) -> bool:
    probes = [each for broker in snapshot.brokers for each in broker.health.report.listeners]
    return any((each.node, each.name) == (listener.node, listener.name) and each.failing_ms is None for each in probes)


def _describe_handover(node: int, snapshot: Snapshot) -> str:
    impaired = {each.health.impairment.node for each in snapshot.brokers if each.health.impairment is not None}
    return "; leadership has moved to other replicas where possible" if node in impaired else ""
