"""A node with a hung disk or a closed port cannot stand in for one that stops."""

import pytest

from client.availability.rules import Allowances, Liveness, PartitionState
from client.availability.stop_check import ClusterState, RegisteredBroker
from protocol.extensions.node_health import DiskHealth, HealthReport, ListenerHealth

ALL = frozenset({1, 2, 3})


def closed(role, failing_ms=5000, was_reached=True):
    return {1: HealthReport(listeners=(ListenerHealth(2, "SOME", role, "host2", 9000, failing_ms, was_reached),))}


def find_obstacles(stopping, health):
    state = ClusterState(
        frozenset({stopping}),
        Liveness(ALL, ALL, frozenset(), ALL),
        {each: RegisteredBroker(f"host{each}", is_serving=True) for each in ALL},
        dict.fromkeys(ALL, ()),
        [PartitionState("orders", 0, [1, 2, 3], [1, 2, 3], 2)],
        health,
    )
    return state.obstacles(Allowances())


@pytest.mark.parametrize(
    ("health", "kinds", "cause"),
    [
        (closed("controller"), ["quorum"], "host2:9000"),
        (closed("replication"), ["under-min-isr"], "host2:9000"),
        (closed("clients"), ["under-min-isr"], "host2:9000"),
        (closed("clients", was_reached=False), [], ""),
        (closed("replication", failing_ms=2500), [], ""),
        ({2: HealthReport((DiskHealth("/data", 5000, 5000),))}, ["quorum", "under-min-isr"], "/data hangs"),
    ],
)
def test_only_the_faulty_node_can_stop(health, kinds, cause):
    found = find_obstacles(3, health)
    assert [each.kind for each in found] == kinds
    assert all(cause in each.reason for each in found)
    assert find_obstacles(2, health) == []


@pytest.mark.parametrize(
    ("role", "open_nodes", "restarted", "can_stop"),
    [
        ("clients", (), (), True),
        ("clients", (), (1,), True),
        ("clients", (3,), (), False),
        ("replication", (), (), False),
    ],
)
def test_a_clients_port_that_all_have_lost_is_no_obstacle(role, open_nodes, restarted, can_stop):
    def probe(witness, peer):
        failing_ms = None if peer in open_nodes else 60_000
        return ListenerHealth(peer, "SOME", role, f"host{peer}", 9000, failing_ms, witness not in restarted)

    health = {each: HealthReport(listeners=tuple(probe(each, peer) for peer in ALL - {each})) for each in (1, 2)}
    assert (find_obstacles(3, health) == []) is can_stop
