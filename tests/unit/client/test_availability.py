"""The check of `cluster can-stop` and `/can-stop`."""

import itertools

import pytest

from client.availability.rules import (
    FETCH_WAIT_MS,
    PATIENCE_MS,
    Allowances,
    Liveness,
    LivenessMonitor,
    PartitionState,
    describe_verdict,
    find_obstacles,
)
from client.cluster import Quorum, Replica


def partition(replicas, isr, min_isr=2, **reassignment):
    return PartitionState("orders", 0, replicas, isr, min_isr, **reassignment)


def kinds(stopping, state, down=(), **options):
    return [
        each.kind
        for each in find_obstacles(set(stopping), [state], dict.fromkeys(down, "down"), None, Allowances(**options))
    ]


@pytest.mark.parametrize(
    ("stopping", "state", "down", "expected"),
    [
        ([1], partition([1, 2, 3], [1, 2, 3]), [], []),
        ([1, 2], partition([1, 2, 3], [1, 2, 3]), [], ["under-min-isr"]),
        ([1, 2], partition([1, 2, 3], [1, 2, 3], 1), [], []),
        ([1], partition([1, 2, 3], [1, 2]), [], ["under-min-isr"]),
        ([3], partition([1, 2, 3], [1, 2]), [], []),
        pytest.param([1], partition([1, 2, 3], [1, 2, 3]), [3], ["under-min-isr"], id="dead but still in the ISR"),
        pytest.param([3], partition([1, 2, 3], [1, 2, 3]), [3], [], id="a dead node itself"),
        ([1], partition([1, 2, 3], [1], 1), [], ["offline"]),
        ([1], partition([1, 2], [1, 2]), [], ["under-min-isr"]),
        ([1], partition([1], [1]), [], ["single-replica"]),
        pytest.param([2], partition([1], [1]), [], [], id="min ISR is capped by the replicas"),
        pytest.param([4], partition([1, 2, 3], []), [], ["offline"], id="offline already"),
        ([1], partition([1, 2, 3], [1, 2, 3], removing=[3]), [], ["under-min-isr"]),
        ([3], partition([1, 2, 3], [1, 2, 3], removing=[3]), [], []),
        ([1], partition([1, 2, 3, 4], [1, 2, 3], adding=[4], removing=[3]), [], []),
        ([2], partition([1, 2], [1], 1, adding=[2], removing=[1]), [], ["offline"]),
        pytest.param([2], partition([1, 2], [1], 1, adding=[2], removing=[1]), [2], [], id="it cannot complete"),
    ],
)
def test_the_effect_of_a_stop_on_partitions(stopping, state, down, expected):
    assert kinds(stopping, state, down) == expected


def test_only_partitions_with_one_replica_may_go_offline():
    assert kinds([1], partition([1], [1]), single_replica=True) == []
    assert kinds([1], partition([1, 2], [1], 1), single_replica=True) == ["offline"]


def test_stopping_more_nodes_never_helps():
    nodes = (1, 2, 3, 4)
    subsets = [set(each) for size in range(5) for each in itertools.combinations(nodes, size)]
    for isr, fewer, extra in itertools.product(subsets, subsets, nodes):
        state = partition(nodes, sorted(isr), adding=[4], removing=[1])
        assert not kinds(fewer, state) or kinds(fewer | {extra}, state)


@pytest.mark.parametrize(
    ("voters", "current", "stopping", "can_stop"),
    [
        ({1}, {1}, {1}, False),
        ({1}, {1}, {7}, True),
        ({1, 2}, {1, 2}, {1}, False),
        ({1, 2, 3}, {1, 2, 3}, {1}, True),
        ({1, 2, 3}, {1, 2}, {1}, False),
        ({1, 2, 3}, {1, 2}, {3}, True),
        ({1, 2, 3}, {1}, {7}, False),
        ({1, 2, 3, 4, 5}, {1, 2, 3, 4, 5}, {1, 2}, True),
    ],
)
def test_the_quorum_keeps_a_majority(voters, current, stopping, can_stop):
    assert (find_obstacles(stopping, [], {}, Liveness(voters, current, set(), current), Allowances()) == []) is can_stop


def test_the_verdict_names_the_causes():
    states = [partition([1, 2, 3], [1, 2])._replace(partition=number) for number in range(7)]
    found = find_obstacles({1}, states, {}, Liveness({1, 2, 3}, {1, 2}, set(), {1, 2}), Allowances())
    assert describe_verdict({1}, found).splitlines() == [
        "node 1 cannot stop:",
        "  the quorum would have 1 of 3 voters, and needs 2; controller 3 is down",
        "  orders-0, orders-1, orders-2, orders-3, orders-4 and 2 more: would have 1 of the 2 in-sync replicas that it "
        "needs; not in sync: broker 3",
    ]


def quorum(now_ms, second, observer, *, caught_up=None, epoch=1):
    """Node 1 leads, 2 votes, and 7 observes. The arguments are the times of their last fetches."""

    def replica(node, fetched_ms, caught_up_ms):
        return Replica(replica_id=node, last_fetch_timestamp=fetched_ms, last_caught_up_timestamp=caught_up_ms)

    voters = [replica(1, now_ms, now_ms), replica(2, second, caught_up or second)]
    return Quorum(leader_id=1, leader_epoch=epoch, current_voters=voters, observers=[replica(7, observer, observer)])


def test_a_fetch_from_before_the_check_proves_nothing():
    monitor = LivenessMonitor()
    assert monitor.observe(quorum(1000, 999, 999), [7]) is None
    assert monitor.observe(quorum(1600, 1599, 1000 + FETCH_WAIT_MS), [7]) is None
    assert monitor.observe(quorum(1700, 1599, 1699), [7]).running == {1, 2, 7}


def test_silent_and_lagging_nodes_are_found_after_a_while():
    monitor = LivenessMonitor()
    assert monitor.observe(quorum(1000, 999, 999), [7]) is None
    end_ms = 1000 + FETCH_WAIT_MS + PATIENCE_MS
    found = monitor.observe(quorum(end_ms, end_ms, 999, caught_up=999), [7])
    assert (found.current_voters, found.running) == ({1}, {1, 2})


def test_a_node_that_has_long_been_silent_is_not_waited_for_unless_it_has_never_fetched():
    now_ms = 1000 + PATIENCE_MS
    assert LivenessMonitor().observe(quorum(now_ms, 999, 999), [7]).running == {1}
    assert LivenessMonitor().observe(quorum(now_ms, -1, 999), [7]) is None


def test_the_clock_of_a_new_leader_starts_the_observation_again():
    monitor = LivenessMonitor()
    assert monitor.observe(quorum(1000, 999, 999)) is None
    assert monitor.observe(quorum(90_000, 89_999, 89_999, epoch=2)) is None
