"""Assignors give each partition to one subscriber, evenly, and move no more partitions than necessary."""

from __future__ import annotations

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from broker.coordinator.groups.consumer.assignors.assignors import ASSIGNORS, MemberSubscription, TopicMetadata
from protocol.ids import Uuid
from tests.support.assignments import RECORDED, Group, answer_of, group_of, random_group, subscriber, topic_id

groups = st.builds(
    lambda assignor, seed: random_group(assignor, random.Random(seed)),
    st.sampled_from(sorted(ASSIGNORS)),
    st.integers(),
)


def with_assigned(group: Group) -> Group:
    assigned = group.assigned()
    members = {member_id: member._replace(assigned=assigned[member_id]) for member_id, member in group.members.items()}
    return group._replace(members=members)


def size(member: MemberSubscription) -> int:
    return sum(map(len, member.assigned.values()))


def owners(group: Group) -> dict[tuple[Uuid, int], str]:
    return {
        (topic, partition): member.member_id
        for member in group.members.values()
        for topic, partitions in member.assigned.items()
        for partition in partitions
    }


def test_recorded_assignments_of_kafka() -> None:
    lines = RECORDED.read_text().splitlines()
    assert len(lines) == 200
    for question, answer in zip(lines[::2], lines[1::2], strict=True):
        assert answer_of(group_of(question).assigned()) == answer, question


@given(groups)
def test_each_partition_has_one_subscriber(group: Group) -> None:
    after = with_assigned(group)
    subscribed = frozenset[Uuid]().union(*(member.topics for member in group.members.values()))
    assert owners(after).keys() == {
        (topic, partition) for topic in subscribed for partition in range(group.topics[topic].partition_count)
    }
    assert sum(map(size, after.members.values())) == len(owners(after))
    for member in after.members.values():
        assert member.assigned.keys() <= member.topics
        assert all(member.assigned.values())


@given(groups)
def test_a_second_assignment_moves_nothing(group: Group) -> None:
    after = with_assigned(group)
    assert with_assigned(after) == after


@given(groups)
def test_equal_members_get_even_shares_and_keep_theirs(group: Group) -> None:
    topics = frozenset(group.topics)
    members = {member_id: member._replace(topics=topics) for member_id, member in group.members.items()}
    before = group._replace(assignor="uniform", members=members)
    after = with_assigned(before)
    share = len(owners(after)) // len(members)
    for member_id, member in after.members.items():
        assert share <= size(member) <= share + 1
        kept = owners(before).items() & owners(after).items()
        assert sum(owner == member_id for _, owner in kept) >= min(size(before.members[member_id]), share)


def test_different_members_are_even_where_they_can_be() -> None:
    both, one = [topic_id(0), topic_id(1)], [topic_id(0)]
    topics = {topic_id(0): TopicMetadata(6, ()), topic_id(1): TopicMetadata(2, ())}
    members = {name: subscriber(name, one if name == "a" else both) for name in "abcd"}
    after = with_assigned(Group("uniform", topics, members))
    assert [size(member) for member in after.members.values()] == [2, 2, 2, 2]


def test_the_larger_topic_of_a_chain_spills_over() -> None:
    """Each member shares a topic with the next one."""
    topics = {topic_id(number): TopicMetadata(12 if number == 0 else 1, ()) for number in range(4)}
    members = {f"m{number}": subscriber(f"m{number}", [topic_id(number), topic_id(number + 1)]) for number in range(3)}
    after = with_assigned(Group("uniform", topics, members))
    assert [size(member) for member in after.members.values()] == [12, 2, 1]


def test_a_partition_with_two_owners_stays_with_one() -> None:
    """The leader of a classic group may have assigned them this way."""
    topic = topic_id(0)
    mine = {topic: frozenset({0, 1, 7})}
    members = {name: subscriber(name, [topic], assigned=mine) for name in "ab"}
    assigned = Group("uniform", {topic: TopicMetadata(2, ())}, members).assigned()
    assert assigned == {"a": {topic: frozenset({0})}, "b": {topic: frozenset({1})}}


def test_static_members_keep_their_ranges() -> None:
    topics = {topic_id(number): TopicMetadata(6, ()) for number in range(2)}

    def ranges(*ids: tuple[str, str | None]) -> dict[str, dict[Uuid, frozenset[int]]]:
        members = {name: subscriber(name, topics, instance) for name, instance in ids}
        return Group("range", topics, members).assigned()

    before = ranges(("x", None), ("b", "one"), ("a", "two"))
    assert before["b"] == {topic: frozenset({0, 1}) for topic in topics}
    after = ranges(("a", None), ("z", "one"), ("c", "two"))
    assert (after["z"], after["c"]) == (before["b"], before["a"])


@pytest.mark.parametrize("assignor", sorted(ASSIGNORS))
def test_many_members_and_partitions(assignor: str) -> None:
    topics = {topic_id(number): TopicMetadata(100, ()) for number in range(100)}
    members = {f"m{number}": subscriber(f"m{number}", topics) for number in range(1000)}
    before = with_assigned(Group(assignor, topics, members))
    assert len(owners(before)) == 10_000
    if assignor == "uniform":
        after = with_assigned(before._replace(members={name: before.members[name] for name in list(members)[1:]}))
        assert len(owners(before).items() - owners(after).items()) == size(before.members["m0"])
