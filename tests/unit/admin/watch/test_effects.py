"""A message begins with the effect and the machine, and lists the cause before its symptoms."""

import pytest

from admin.diagnosis.findings import findings
from admin.diagnosis.snapshot import Outcome, Probe
from admin.watch.checks import evaluate_snapshot
from admin.watch.tracker import ProblemTracker
from protocol.extensions.node_health import DiskHealth, HealthReport, HealthStatus, ListenerHealth, ListenerRole
from protocol.extensions.node_status import DIFFERENCES
from protocol.extensions.replica_differences import ReplicaDifference
from tests.unit.admin.diagnosis.healthy import healthy


def hand_over(snapshot):
    for topic in snapshot.topics:
        for each in topic.partitions:
            each.leader, each.isr = 1, [1, 2]


def fence(snapshot):
    snapshot.brokers[2].is_fenced = True
    snapshot.brokers[2].probe = None


def lose_two(snapshot):
    snapshot.quorum, snapshot.no_quorum = None, "timeout"
    for each in snapshot.brokers[1:]:
        each.probe.outcome = Outcome.REFUSED


def lose_all(snapshot):
    snapshot.brokers, snapshot.topics, snapshot.quorum = [], [], None
    snapshot.bootstrap = [Probe(host="host1", port=9092, outcome=Outcome.REFUSED)]


def generate(snapshot):
    snapshot.is_bootstrap_generated = True


def lead(snapshot):
    snapshot.topics[0].partitions[0].leader = 3


def hang(snapshot):
    snapshot.brokers[2].health = HealthStatus(report=HealthReport(disks=[DiskHealth(path="/data", pending_ms=99_000)]))


def slow_down(snapshot):
    disk = DiskHealth(path="/data", median_sync_ms=5000)
    snapshot.brokers[2].health = HealthStatus(report=HealthReport(disks=[disk]))


def close_port(snapshot):
    listener = ListenerHealth(
        node=3,
        name="NODES",
        role=ListenerRole.REPLICATION,
        host="host3",
        port=9094,
        failing_ms=99_000,
        was_reached=True,
    )
    snapshot.brokers[0].health = HealthStatus(report=HealthReport(listeners=[listener]))
    snapshot.brokers[2].probe.outcome = Outcome.TIMEOUT


def differ(snapshot):
    row = ReplicaDifference(topic="orders", partition=0, topic_id="id", offset=4, sides=((1, 2), (3,)))
    snapshot.brokers[0].store_status(DIFFERENCES, [row])


def break_queue(snapshot):
    snapshot.dead_letter_problems["@all"] = "its topic is missing"


@pytest.mark.parametrize(
    ("faults", "effect", "first"),
    [
        ((fence, hand_over), "host3 is down; applications continue", "broker-fenced"),
        ((lose_two,), "writes have stopped: host2 is down and host3 is down", "advertised-refused"),
        ((lose_all, generate), "writes have stopped: host1 is down", "bootstrap-refused"),
        ((lose_all,), "host1 is down", "bootstrap-refused"),
        ((hang, lead), "some writes fail: the disk of host3 hangs", "disk-hangs"),
        ((hang, hand_over), "the disk of host3 hangs; applications continue", "disk-hangs"),
        ((slow_down, hand_over), "the disk of host3 is slow; applications continue", "disk-slow"),
        ((close_port, hand_over), "a port of host3 is closed; applications continue", "listener-unreachable"),
        ((fence, hand_over, break_queue), "host3 is down and a queue loses dead letters", "broker-fenced"),
        ((differ,), "replicas have different records; applications continue", "replicas-differ"),
    ],
)
def test_the_beginning_of_a_message(faults, effect, first):
    snapshot = healthy()
    for each in snapshot.brokers:
        each.host = f"host{each.id}"
    for fault in faults:
        fault(snapshot)
    message = ProblemTracker(0).update(evaluate_snapshot(snapshot, ()), 0)
    assert message.to_text().startswith(f"{effect} (Barnabas on ")
    assert message.findings[0].kind == first


@pytest.mark.parametrize(
    ("host", "ip", "is_wrong"),
    [
        ("host2.example", "127.0.1.1", False),
        ("host2", "127.0.0.1", False),
        ("127.0.1.1", "127.0.1.1", True),
        ("localhost.localdomain", "127.0.0.1", True),
    ],
)
def test_a_machine_may_resolve_its_own_name_to_loopback(host, ip, is_wrong):
    snapshot = healthy()
    snapshot.brokers[1].probe = Probe(host=host, port=9092, outcome=Outcome.ANSWERS, ips=[ip])
    assert [each.kind for each in findings(snapshot)] == ["advertised-localhost"] * is_wrong
