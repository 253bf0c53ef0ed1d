"""The verdict on a broker that half works, and what it changes in a partition."""

import pytest
from msgspec.structs import replace

from broker.controller.impairment import Evidence, can_elect_without
from broker.controller.leadership import impaired_broker_records
from broker.environment.time_slicing import run_to_completion
from protocol.extensions.node_health import DiskHealth, HealthReport, Impairment, ListenerHealth, ListenerRole
from protocol.features import ELIGIBLE_LEADER_REPLICAS_VERSION
from protocol.metadata.configs import ConfigRecord, FeatureLevelRecord
from tests.support.controller import broker_record, partition_record, topic_records, uuid, view_of

NODES, CONTROLLER, CLIENTS = ListenerRole
HUNG = {"pending_ms": 9000, "stalled_ms": 9000}
DISK = Impairment(1, "the disk of /data hangs", can_follow=False)
PORT = Impairment(1, "the other brokers cannot connect to host1:9000")
PORT_BOTH_WAYS = Impairment(1, PORT.reason, can_follow=False)
CLIENTS_PORT = Impairment(1, PORT.reason, can_commit=True)
OUTGOING = Impairment(1, "it cannot connect to any other broker", can_follow=False)
FROM_FIRST = [(1, 2), (1, 3)]
TO_FIRST = [(2, 1), (3, 1)]
EVERYWHERE = [*FROM_FIRST, *TO_FIRST, (2, 3), (3, 2)]
WITH_ELR = FeatureLevelRecord(name=ELIGIBLE_LEADER_REPLICAS_VERSION, feature_level=1), 0


def build_reports(disks=None, failing=(), role=NODES, failing_ms=9000, was_reached=True, responsive_ms=60_000, size=3):
    """`failing` has pairs of a witness and its peer."""
    nodes = range(1, size + 1)

    def probe(witness, peer):
        age_ms = failing_ms if (witness, peer) in failing else None
        return ListenerHealth(peer, role, role, f"host{peer}", 9000, age_ms, was_reached)

    return {
        node: HealthReport(
            (DiskHealth("/data", **(disks or {}).get(node, {})),),
            tuple(probe(node, peer) for peer in nodes if peer != node),
            responsive_ms,
        )
        for node in nodes
    }


def with_clients_port(reports, failing, **options):
    other = build_reports(failing=failing, role=CLIENTS, size=len(reports), **options)
    return {node: replace(each, listeners=each.listeners + other[node].listeners) for node, each in reports.items()}


def weigh(reports, machines=None):
    return Evidence({each: each for each in reports} | (machines or {}), reports, 9000)


VERDICTS = {
    "healthy": (build_reports(), None),
    "a hung disk": (build_reports({1: HUNG}), DISK),
    "a hung disk among two nodes": (build_reports({1: HUNG}, size=2), DISK),
    "a single node": (build_reports({1: HUNG}, size=1), None),
    "a short hang": (build_reports({1: {"pending_ms": 8999, "stalled_ms": 8999}}), None),
    "a large sync among small ones": (build_reports({1: {"pending_ms": 20_000}}), None),
    "one sync that never ends": (build_reports({1: {"pending_ms": 27_000}}), DISK),
    "a slow disk": (build_reports({1: {"median_sync_ms": 8000}}), None),
    "another disk begins to hang": (build_reports({1: HUNG, 2: {"pending_ms": 1000}}), None),
    "another disk has just hung": (build_reports({1: HUNG, 2: {"longest_sync_ms": 9000}}), None),
    "another disk is slow": (build_reports({1: HUNG, 2: {"median_sync_ms": 1000}}), None),
    "two disks hang": (build_reports({1: {"pending_ms": 900_000}, 2: HUNG}), None),
    "a closed port": (build_reports(failing=TO_FIRST), PORT),
    "closed from the start": (build_reports(failing=TO_FIRST, was_reached=False), PORT),
    "closed both ways": (build_reports(failing=[*TO_FIRST, (1, 2), (1, 3)]), PORT_BOTH_WAYS),
    "closed outwards": (build_reports(failing=FROM_FIRST), OUTGOING),
    "closed outwards among two nodes": (build_reports(failing=FROM_FIRST, size=2), None),
    "two closed ports": (build_reports(failing=[*FROM_FIRST, (2, 3), (3, 2)]), None),
    "no route to any clients' port": (build_reports(failing=FROM_FIRST, role=CLIENTS), None),
    "closed briefly": (build_reports(failing=TO_FIRST, failing_ms=8999), None),
    "a starved node": (build_reports(failing=TO_FIRST, responsive_ms=500), None),
    "the witnesses disagree": (build_reports(failing=[(2, 1)]), None),
    "the only witness": (build_reports(failing=[(2, 1)], size=2), None),
    "the witnesses do not reach each other": (build_reports(failing=[*TO_FIRST, (2, 3)]), None),
    "a port and another's disk": (build_reports({2: HUNG}, TO_FIRST), None),
    "the clients' port": (build_reports(failing=TO_FIRST, role=CLIENTS), CLIENTS_PORT),
    "no route to the clients' port": (build_reports(failing=TO_FIRST, role=CLIENTS, was_reached=False), None),
    "all have lost the clients' port": (with_clients_port(build_reports(), EVERYWHERE), None),
    "that, and a hung disk": (with_clients_port(build_reports({1: HUNG}), EVERYWHERE), DISK),
    "that, among two nodes": (with_clients_port(build_reports({1: HUNG}, size=2), EVERYWHERE), DISK),
    "that just now, and a hung disk": (with_clients_port(build_reports({1: HUNG}), EVERYWHERE, failing_ms=1), DISK),
    "that, and a closed port": (with_clients_port(build_reports(failing=TO_FIRST), EVERYWHERE), PORT),
    "two clients' ports and a disk": (with_clients_port(build_reports({1: HUNG}), [*FROM_FIRST, (2, 3), (3, 2)]), None),
    "the controller's port": (build_reports(failing=TO_FIRST, role=CONTROLLER), None),
}


@pytest.mark.parametrize(("reports", "expected"), VERDICTS.values(), ids=VERDICTS)
def test_verdict(reports, expected):
    assert weigh(reports).find_impairments() == ({1: expected} if expected else {})
    assert not weigh(reports, {9: 9}).find_impairments(), "broker 9 reports nothing"


INWARDS = [(witness, peer) for witness in (2, 3) for peer in (1, 4)]


@pytest.mark.parametrize(
    ("faults", "expected"),
    [
        ({"disks": {1: HUNG, 4: HUNG}}, {1, 4}),
        ({"disks": {1: HUNG, 4: {"pending_ms": 8000}}}, {1}),
        ({"disks": {1: HUNG, 4: HUNG, 2: HUNG}}, set()),
        ({"failing": INWARDS}, {1, 4}),
        ({"failing": [each[::-1] for each in INWARDS]}, {1, 4}),
        ({"failing": INWARDS, "disks": {2: HUNG}}, set()),
        ({"failing": [(1, 2), (4, 2)]}, set()),
    ],
)
def test_the_nodes_of_a_machine_are_one_fault(faults, expected):
    assert weigh(build_reports(size=4, **faults), {1: "a", 4: "a"}).find_impairments().keys() == expected


def test_of_two_machines_the_one_that_can_be_reached_leads():
    """Witnesses are nodes, so two on one machine suffice if there is no third machine to contradict them. Either
    firewall may be the cause, but only leaders that the followers reach can commit."""
    machines = {2: "a", 3: "a"}
    assert weigh(build_reports(failing=TO_FIRST), machines).find_impairments() == {1: PORT}
    assert not weigh(build_reports(failing=FROM_FIRST), machines).find_impairments(), "no third machine confirms it"


def test_a_leadership_does_not_move_within_an_impaired_machine():
    view = build_view([1, 2, 3], [1, 2, 3], [])
    [(record, _)] = run_to_completion(impaired_broker_records(view, PORT, set(), [replace(PORT, node=2)]))
    assert record.leader == 3


def test_a_clients_port_that_all_have_lost_prolongs_no_demotion():
    assert weigh(build_reports(failing=TO_FIRST, role=CLIENTS)).has_symptoms(1)
    assert not weigh(build_reports(failing=EVERYWHERE, role=CLIENTS)).has_symptoms(1)


@pytest.mark.parametrize(
    ("voters", "following", "failing", "expected"),
    [
        ([1, 2, 3], [2, 3], [], True),
        ([1, 2, 3], [2, 3], [*TO_FIRST, (1, 2)], True),
        ([1, 2, 3], [2, 3], [(3, 2)], False),
        ([1, 2, 3], [2], [], False),
        ([1, 2], [2], [], False),
        ([1], [], [], False),
    ],
)
def test_majority_without_the_controller(voters, following, failing, expected):
    assert can_elect_without({1}, voters, following, build_reports(failing=failing, role=CONTROLLER)) is expected


def build_view(replicas, isr, elr):
    partition = partition_record(replicas, isr=isr, leader=isr[0])
    partition.eligible_leader_replicas = elr
    minimum = ConfigRecord(resource_type=2, resource_name="orders", name="min.insync.replicas", value="2")
    unclean = ConfigRecord(resource_type=2, resource_name="orders", name="unclean.leader.election.enable", value="true")
    topic = topic_records("orders", 1, [partition])
    return view_of(WITH_ELR, *map(broker_record, (1, 2, 3)), *topic, (minimum, 0), (unclean, 0))


@pytest.mark.parametrize(
    ("impairment", "replicas", "isr", "elr", "expected"),
    [
        (DISK, [1, 2, 3], [1, 2, 3], [], (2, (2, 3))),
        (DISK, [1, 2, 3], [3, 2, 1], [], (3, (3, 2))),
        (DISK, [1, 2, 3], [1, 3], [], (3, (1, 3))),
        (DISK, [1, 2, 3], [3, 1], [], (3, (3, 1))),
        (DISK, [1, 2, 3], [1], [3], (3, (3,))),
        (DISK, [1, 2, 3], [1], [], (1, (1,))),
        (DISK, [1, 2], [1, 2], [], (1, (1, 2))),
        (PORT, [1, 2], [1, 2], [], (2, (1, 2))),
        (PORT, [1], [1], [], (1, (1,))),
        (CLIENTS_PORT, [1, 2, 3], [1, 2, 3], [], (2, (1, 2, 3))),
        (CLIENTS_PORT, [1, 2, 3], [1], [3], (1, (1,))),
    ],
)
def test_leader_and_isr(impairment, replicas, isr, elr, expected):
    view = build_view(replicas, isr, elr)
    records = run_to_completion(impaired_broker_records(view, impairment, set()))
    partition = view.after(records).image.topics.by_name["orders"].partitions[0]
    assert (partition.leader, partition.isr) == expected


@pytest.mark.parametrize("state", [{"silent_brokers": {2}}, {"full_directories": {2: {uuid(102)}}}])
def test_a_successor_must_be_able_to_commit(state):
    view = build_view([1, 2], [1, 2], [])._replace(**state)
    assert run_to_completion(impaired_broker_records(view, PORT, set())) == []


def test_a_replica_that_has_caught_up_stays_in_the_isr():
    view, left = build_view([1, 2, 3], [3, 2, 1], []), set()
    assert run_to_completion(impaired_broker_records(view, DISK, left))
    assert not run_to_completion(impaired_broker_records(view, DISK, left))
