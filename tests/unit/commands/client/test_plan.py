from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from admin.balance.reassignment import Assignment, PlanError, plan
from common.machines import Topology
from protocol.ids import TopicPartition

P = TopicPartition


def spread(*replicas: list[int], topic: str = "t") -> Assignment:
    return {P(topic, number): each for number, each in enumerate(replicas)}


def moved(before: Assignment, after: Assignment) -> int:
    """How many replicas have to be copied."""
    return sum(len(set(replicas) - set(before[partition])) for partition, replicas in after.items())


def test_a_balanced_cluster_is_unchanged() -> None:
    assert plan(spread([1, 2], [2, 3], [3, 1]), [1, 2, 3], Topology({}, {})) == {}


def test_a_broker_that_goes_gives_its_replicas_to_the_others_and_no_other_moves() -> None:
    before = spread([1, 2], [2, 3], [3, 4], [4, 1])
    after = {**before, **plan(before, [1, 2, 3], Topology({}, {}))}
    assert moved(before, after) == 2
    assert sorted(Counter(broker for replicas in after.values() for broker in replicas).values()) == [2, 3, 3]


def test_a_new_broker_gets_its_share() -> None:
    before = spread(*[[1 + number % 2] for number in range(12)])
    after = {**before, **plan(before, [1, 2, 3], Topology({}, {}))}
    assert moved(before, after) == 4
    assert Counter(replicas[0] for replicas in after.values()) == {1: 4, 2: 4, 3: 4}


def test_replicas_stand_on_different_racks() -> None:
    racks = {1: "a", 2: "a", 3: "b", 4: "b"}
    after = plan(spread([1], [2], [3], [4]), [1, 2, 3, 4], Topology(racks, {}), 2)
    assert all({racks[broker] for broker in replicas} == {"a", "b"} for replicas in after.values())


def test_fewer_replicas_keep_the_leader_and_the_racks() -> None:
    assert plan(spread([1, 2, 3]), [1, 2, 3], Topology({1: "a", 2: "a", 3: "b"}, {}), 2) == spread([1, 3])


def test_too_few_brokers_are_reported() -> None:
    with pytest.raises(PlanError, match="3 replicas need as many brokers, and only 2"):
        plan(spread([1, 2, 3]), [1, 2], Topology({}, {}))


BROKERS = st.sets(st.integers(1, 6), min_size=3)


@given(
    st.lists(st.lists(st.integers(1, 8), min_size=1, max_size=3, unique=True), min_size=1, max_size=30),
    BROKERS,
    st.none() | st.integers(1, 3),
)
def test_any_layout_becomes_balanced(replicas: list[list[int]], brokers: set[int], factor: int | None) -> None:
    before = spread(*replicas)
    after = {**before, **plan(before, brokers, Topology({}, {}), factor)}
    load = Counter(dict.fromkeys(brokers, 0))
    for partition, new in after.items():
        assert len(new) == len(set(new)) == (factor or len(before[partition]))
        assert set(new) <= brokers
        load.update(new)
    # A partition has one replica on a broker, so a broker that has one of each can take no more.
    assert max(load.values()) - min(load.values()) <= 1 or min(load.values()) == len(after)
