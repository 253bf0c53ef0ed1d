"""The nodes' evidence about disks and ports becomes findings that name the machine."""

import pytest

from admin.diagnosis.findings import findings
from admin.diagnosis.findings.node_health import find
from admin.diagnosis.snapshot import Outcome
from protocol.extensions.node_health import DiskHealth, HealthReport, HealthStatus, Impairment, ListenerHealth
from tests.support.cluster_snapshots import from_json, to_json
from tests.unit.admin.diagnosis.healthy import healthy


def with_closed_port(role, failing_ms=9000, was_reached=True):
    snapshot = healthy()
    first, second, third = snapshot.brokers
    listener = ListenerHealth(2, "SOME", role, second.host, second.port, failing_ms, was_reached)
    first.health = third.health = HealthStatus(HealthReport(listeners=(listener,)))
    return from_json(to_json(snapshot))


@pytest.mark.parametrize(
    ("times", "expected"),
    [
        ({"pending_ms": 9000, "stalled_ms": 9000}, ["disk-hangs"]),
        ({"median_sync_ms": 3000}, ["disk-slow"]),
        ({"median_sync_ms": 5, "lasting_wait_ms": 2000}, ["disk-slow"]),
        ({"median_sync_ms": 5, "lasting_wait_ms": 600}, []),
        ({"pending_ms": 12_000, "longest_sync_ms": 12_000, "median_sync_ms": 900}, []),
    ],
)
def test_disks(times, expected):
    snapshot = healthy()
    snapshot.brokers[1].health = HealthStatus(HealthReport((DiskHealth("/data", **times),)))
    found = findings(snapshot)
    assert [each.kind for each in found] == expected
    assert all("/data on broker 2 (kafka-2)" in each.text for each in found)


@pytest.mark.parametrize(
    ("evidence", "is_generated", "expected"),
    [
        (("replication", 9000, False), False, ["critical"]),
        (("replication", 8000), False, []),
        (("controller",), False, ["warning"]),
        (("clients",), False, ["critical"]),
        (("clients", 9000, False), False, []),
        (("clients", 9000, False), True, ["note"]),
    ],
)
def test_ports(evidence, is_generated, expected):
    snapshot = with_closed_port(*evidence)
    snapshot.brokers[0].configs["barnabas.cluster.id"] = "id" if is_generated else ""
    found = list(find(snapshot))
    assert [each.severity.value for each in found] == expected
    assert all("nodes 1, 3 cannot connect to kafka-2:9092" in each.text for each in found)


def test_the_remedy_names_the_only_machine_that_cannot_connect():
    snapshot = with_closed_port("replication")
    reached = ListenerHealth(2, "SOME", "replication", "kafka-2", 9092)
    snapshot.brokers[0].health = HealthStatus(HealthReport(listeners=(reached,)))
    [found] = find(snapshot)
    assert "whether kafka-3 can resolve that name" in found.remedy


def test_the_cause_comes_first_and_nobody_is_told_to_change_the_address():
    snapshot = with_closed_port("replication")
    snapshot.brokers[1].probe.outcome = Outcome.TIMEOUT
    snapshot.brokers[0].health = HealthStatus(snapshot.brokers[0].health.report, Impairment(2, "why"))
    cause, effect = findings(snapshot)
    assert "leadership has moved" in cause.text and "port 9092 is open" in effect.remedy


def test_the_ports_of_a_dead_node_that_nobody_can_fence_are_no_finding():
    snapshot = with_closed_port("replication")
    snapshot.no_quorum = "no leader"
    assert [each.kind for each in find(snapshot)] == ["listener-unreachable"]
    snapshot.brokers[1].probe.outcome = Outcome.REFUSED
    assert not list(find(snapshot))
