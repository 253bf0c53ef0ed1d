"""Decides whether a broker is impaired: it sends heartbeats, but its disk hangs or a firewall blocks it.

A broker is declared impaired only if two conditions hold:

- Every active broker sends health reports. Apache Kafka brokers send none, so a cluster with such a
  broker never has an impaired one.
- All faults in the reports point to the same machine.

A firewall may block the same client listener on every broker. The failed probes of such a listener do not count as
faults. If they counted, the faults would point to all machines, and a machine that really fails could never be declared
impaired.

This module does no I/O; `impaired_brokers.py` acts on its result.

Apache Kafka has no counterpart: there, an impaired broker removes its healthy followers from the ISR, and keeps
leading.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Set
from typing import Final

from common.machines import Machine
from protocol.extensions.node_health import (
    HealthReport,
    Impairment,
    ListenerHealth,
    ListenerRole,
    without_listeners_lost_by_all,
)

SLOWER_FACTOR: Final = 10
"""A disk counts as hung only if it is this many times slower than every disk of the other machines.

Without this comparison, a cluster in which all disks are overloaded would seem to have a fault.
"""
WITNESSES_MIN: Final = 2
"""The minimum number of connection probes that must fail before a broker is declared impaired.

If only the probe from broker A to broker B fails, the fault may be at A or at B.
"""
_NEEDED_BY_LEADERS: Final = (ListenerRole.REPLICATION, ListenerRole.CLIENTS)

Reports = Mapping[int, HealthReport]


class Evidence:
    """The current health reports of the active brokers, indexed so that checking all brokers for faults takes linear
    time."""

    def __init__(self, machines: Mapping[int, Machine], reports: Reports, after_ms: int) -> None:
        """Indexes the reports.

        `machines` maps every active broker to its machine. A fault counts only once it has lasted for `after_ms`.
        """
        self._machines = machines
        self._after_ms = after_ms
        self._reports = {node: report for node, report in reports.items() if node in machines}
        # A connection within a machine passes no firewall.
        remote = {
            node: HealthReport(
                listeners=tuple(each for each in report.listeners if machines.get(each.node) != machines[node])
            )
            for node, report in self._reports.items()
        }
        self._probes_by = {node: each.listeners for node, each in without_listeners_lost_by_all(remote).items()}
        self._probes_of: dict[int, list[tuple[Machine, ListenerHealth]]] = {}
        for witness, probes in self._probes_by.items():
            for each in probes:
                if each.role in _NEEDED_BY_LEADERS:
                    self._probes_of.setdefault(each.node, []).append((machines[witness], each))

    def find_impairments(self) -> dict[int, Impairment]:
        """Returns the impairment (a hung disk or a blocked port) of each impaired broker, by broker id. The result is
        empty unless all faults point to one machine."""
        machines = self._machines
        if len(set(machines.values())) < 2 or len(self._reports) < len(machines):
            return {}
        if len({machines[node] for node in machines if self._has_hung_disk(node)}) > 1:
            return {}
        verdicts = (
            self._judge_disks(node) or self._judge_listeners(node) or self._judge_outgoing(node) for node in machines
        )
        found = {each.node: each for each in verdicts if each is not None}
        blamed = {machines[node] for node in found}
        if len(blamed) != 1 or any(
            self.has_symptoms(node, blamed) for node in machines if machines[node] not in blamed
        ):
            return {}
        return found

    def has_symptoms(self, node: int, ignored: Collection[Machine] = ()) -> bool:
        """Whether any health report hints at a fault of the broker `node`, such as a hung disk or a failed probe.

        A single hint makes this True, although it is not enough to declare the broker impaired. Probes sent from the
        `ignored` machines do not count.
        """
        if node in self._reports and (self._has_hung_disk(node) or self._judge_outgoing(node, ignored)):
            return True
        return any(
            each.should_be_reachable and each.failing_ms is not None for each in self._list_probes_of(node, ignored)
        )

    def _has_hung_disk(self, node: int) -> bool:
        return any(each.is_hung(self._after_ms) for each in self._reports[node].disks)

    def _judge_disks(self, node: int) -> Impairment | None:
        for disk in self._reports[node].disks:
            if disk.is_hung(self._after_ms) and disk.pending_ms >= SLOWER_FACTOR * self._find_slowest_other_ms(node):
                return Impairment(node, f"the disk of {disk.path} hangs", can_follow=False)
        return None

    def _find_slowest_other_ms(self, node: int) -> float:
        others = (each for other, each in self._reports.items() if self._machines[other] != self._machines[node])
        disks = (disk for each in others for disk in each.disks)
        return max((max(each.pending_ms, each.longest_sync_ms, each.median_sync_ms) for each in disks), default=0)

    def _judge_listeners(self, node: int) -> Impairment | None:
        if self._reports[node].responsive_ms < self._after_ms:
            return None  # Its accept queue may have overflowed for lack of CPU time, or in a storm of logins.
        probes = self._list_probes_of(node)
        failed = [each for each in probes if each.failing_ms is not None and each.should_be_reachable]
        for probe in sorted(failed, key=lambda each: each.role != ListenerRole.REPLICATION):
            if self._are_all_unreachable([each for each in probes if each.name == probe.name]):
                reason = f"the other brokers cannot connect to {probe.host}:{probe.port}"
                if probe.role == ListenerRole.CLIENTS:
                    return Impairment(node, reason, can_commit=True)
                return Impairment(
                    node, reason, can_follow=all(each.failing_ms is None for each in self._list_outgoing(node))
                )
        return None

    def _judge_outgoing(self, node: int, ignored: Collection[Machine] = ()) -> Impairment | None:
        """Returns an impairment if the broker `node` can connect to none of the other brokers, and otherwise None.

        A failed connection could also be the fault of the listener at the other end. So `node` counts as impaired only
        if other machines can reach all the listeners that `node` cannot reach.

        A broker without outgoing connections can neither replicate from leaders nor complete the transactions that it
        coordinates.
        """
        probes = self._list_outgoing(node)
        if not self._are_all_unreachable(probes):
            return None
        ignored = {*ignored, self._machines[node]}
        for probe in probes:
            results = [each for each in self._list_probes_of(probe.node, ignored) if each.name == probe.name]
            if not results or any(each.has_failed_recently for each in results):
                return None  # That port may be closed, or this broker has not noticed its repair yet.
        return Impairment(node, "it cannot connect to any other broker", can_follow=False)

    def _are_all_unreachable(self, probes: Collection[ListenerHealth]) -> bool:
        return len(probes) >= WITNESSES_MIN and all(each.is_unreachable(self._after_ms) for each in probes)

    def _list_outgoing(self, node: int) -> list[ListenerHealth]:
        return [each for each in self._probes_by[node] if each.role == ListenerRole.REPLICATION]

    def _list_probes_of(self, node: int, ignored: Collection[Machine] = ()) -> list[ListenerHealth]:
        return [each for witness, each in self._probes_of.get(node, ()) if witness not in ignored]


def summarize(report: HealthReport, after_ms: int) -> object:
    """Returns a summary of a health report, for detecting changes.

    The summary changes when a fault (such as a failing probe) begins, ends, or has lasted for `after_ms`.
    """
    failures = [
        (each.node, each.name, each.failing_ms is None, each.is_unreachable(after_ms))
        for each in report.listeners
        if each.failing_ms is not None or each.has_failed_recently
    ]
    return failures, [each.is_hung(after_ms) for each in report.disks], report.responsive_ms >= after_ms


def can_elect_without(nodes: Set[int], voters: Collection[int], following: Collection[int], reports: Reports) -> bool:
    """Whether the quorum could still elect a leader if the voters in `nodes` took no part.

    An election needs a majority of all `voters`. A voter counts towards that majority if:

    - it is not in `nodes`,
    - it is in `following`, the voters that are fetching the metadata log, and
    - no broker outside `nodes` reports that the voter's controller listener is unreachable.
    """
    closed = {
        each.node
        for witness, report in reports.items()
        for each in report.listeners
        if witness not in nodes and each.role == ListenerRole.CONTROLLER and each.failing_ms is not None
    }
    return len(set(following) - closed - nodes) > len(voters) // 2
