"""Layouts of replicas and voters that depend on one machine, and similar ones that do not."""

import pytest

from admin.diagnosis.finding import Severity
from admin.diagnosis.findings import machines, quorum
from admin.diagnosis.snapshot import Broker, Partition, Quorum, Snapshot, Topic, Voter
from client.addresses import Address
from client.broker_hosts import read_inter_broker_host


def build(hosts, replicas=(1, 2, 3), voters=(1, 2, 3), min_isr=2, target=(), public=None, down=None):
    """`hosts` has a letter for each broker. Any further voter is on the machine a."""
    brokers = [
        Broker(id=node, host=public or host, port=node, is_fenced=node == down) for node, host in enumerate(hosts, 1)
    ]
    for each, host in zip(brokers, hosts, strict=True):
        if not each.is_fenced:
            each.inter_broker_host, each.configs = host, {"barnabas.cluster.id": "id"}
    isr = [each for each in replicas if each != down]
    partition = Partition(number=0, leader=None, replicas=list(replicas), isr=isr, target_replicas=list(target))
    return Snapshot(
        taken_ms=0,
        brokers=brokers,
        topics=[Topic(name="orders", partitions=[partition], min_isr=min_isr)],
        quorum=Quorum(leader=1, voters=[Voter(id=each, log_end_offset=0, host="a") for each in voters]),
    )


@pytest.mark.parametrize("public", [None, "localhost"])
@pytest.mark.parametrize(
    ("hosts", "layout"),
    [
        ("abc", {}),
        ("abcd", {}),
        ("abca", {}),
        ("aaa", {"voters": [1]}),
        ("ab", {"voters": [1], "replicas": [1, 2]}),
        ("abcd", {"voters": [1, 2, 3, 4]}),
        ("abca", {"replicas": [1]}),
        ("abca", {"replicas": [1, 2]}),
        ("abca", {"replicas": [1, 4, 2], "min_isr": 1}),
        ("abca", {"replicas": [1, 4], "target": [4]}),
        ("abca", {"replicas": [1, 4, 2, 3]}),
    ],
)
def test_no_alarm_not_even_during_a_restart(hosts, layout, public):
    for down in (None, 1, 2, 3, 4):
        assert not list(machines.find(build(hosts, **layout, public=public, down=down)))


@pytest.mark.parametrize("public", [None, "localhost"])
@pytest.mark.parametrize(
    ("hosts", "layout", "text", "remedy"),
    [
        ("abca", {"replicas": [1, 4, 2]}, "of a would stop 1 partition", "cluster rebalance"),
        ("abca", {"replicas": [1, 4], "min_isr": 1}, "orders-0", "cluster rebalance"),
        ("abca", {"replicas": [1, 4, 2, 3], "min_isr": 3}, "orders-0", "add a machine"),
        ("abc", {"voters": [1, 2]}, "of a or b would stop the cluster", "join 3 c --vote"),
        ("abca", {"voters": [1, 2, 4]}, "of a would", "join 3 c --vote"),
        ("abca", {"voters": [1, 2, 3, 4]}, "of a would", "remove-controller 4"),
        ("abc", {"voters": [1, 2, 9]}, "of a would", "remove-controller 9"),
    ],
)
def test_a_layout_that_depends_on_one_machine(hosts, layout, text, remedy, public):
    [found] = machines.find(build(hosts, **layout, public=public))
    assert found.severity is Severity.WARNING and text in found.text and remedy in found.remedy
    assert [each.key for each in machines.find(build(hosts, **layout, down=2))] == [found.key]


def test_two_voters_on_one_host_are_only_a_note():
    assert [each.severity for each in machines.find(build("aaa", voters=[1, 2]))] == [Severity.NOTE]


def test_two_machines_get_notes_and_those_of_controllers_count():
    assert [each.severity for each in machines.find(build("aab"))] == [Severity.NOTE] * 2
    [found] = machines.find(build("bbc", voters=[1, 3, 9]))
    assert found.severity is Severity.WARNING and "add a machine" in found.remedy


def test_a_restart_before_the_cluster_has_grown_is_no_new_problem():
    snapshot = build("abc", voters=[1])
    for each in snapshot.brokers[1:]:
        each.configs["process.roles"] = "broker,controller"
        snapshot.quorum.observers.append(Voter(id=each.id, log_end_offset=0))
    [before] = [*quorum.find(snapshot), *machines.find(snapshot)]
    assert [each.key for each in machines.find(build("abc", voters=[1], down=2))] == [before.key]


@pytest.mark.parametrize(
    ("settings", "host"),
    [
        ({"inter.broker.listener.name": "in", "advertised.listeners": "SSL://public:1, IN://[fd::1]:2"}, "fd::1"),
        ({"advertised.listeners": "SSL://own:2", "listeners": "SSL://0.0.0.0:2"}, "own"),
        ({"listeners": "SSL://:1"}, "public"),
        ({"advertised.listeners": "OUT://public:1,SSL://:2"}, None),
        ({}, None),
    ],
)
def test_the_host_between_brokers(settings, host):
    assert read_inter_broker_host({"security.inter.broker.protocol": "SSL", **settings}, Address("public", 1)) == host
