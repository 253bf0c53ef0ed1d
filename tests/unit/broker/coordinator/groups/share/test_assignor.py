"""The assignor of share groups: coverage, balance and stickiness, on random groups."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Mapping

import pytest

from broker.coordinator.groups.modern.assignments import Partitions, union
from broker.coordinator.groups.share.assignor import Subscriber, assign
from protocol.ids import Uuid

A, B, C = (Uuid(name * 16) for name in (b"a", b"b", b"c"))


def flat(partitions: Partitions) -> set[tuple[Uuid, int]]:
    return {(topic_id, index) for topic_id in partitions for index in partitions[topic_id]}


def assigned(
    topics: Mapping[str, frozenset[Uuid]], counts: Mapping[Uuid, int], before: Mapping[str, Partitions]
) -> dict[str, Partitions]:
    members = [Subscriber(member_id, each, before.get(member_id, {})) for member_id, each in topics.items()]
    return assign(members, {topic_id: frozenset(range(count)) for topic_id, count in counts.items()})


@pytest.mark.parametrize(
    ("members", "partitions", "loads", "sharing"),
    [(1, 3, [3], 1), (2, 3, [1, 2], 1), (3, 1, [1, 1, 1], 3), (3, 2, [1, 1, 2], 2), (6, 3, [1] * 6, 2)],
)
def test_the_numbers_are_kafkas(members: int, partitions: int, loads: list[int], sharing: int) -> None:
    result = assigned({str(each): frozenset({A}) for each in range(members)}, {A: partitions}, {})
    assert sorted(len(flat(each)) for each in result.values()) == loads
    assert set(Counter(each for part in result.values() for each in flat(part)).values()) == {sharing}


def test_a_new_member_takes_only_its_own_part() -> None:
    topics = {str(each): frozenset({A, B}) for each in range(4)}
    before = assigned(topics, {A: 12, B: 8}, {})
    after = assigned({**topics, "new": frozenset({A, B})}, {A: 12, B: 8}, before)
    assert all(len(flat(after[each]) & flat(before[each])) == 4 for each in topics)


@pytest.mark.parametrize("is_alike", [True, False])
def test_random_assignment_histories(is_alike: bool) -> None:
    draw = random.Random(2)
    result: dict[str, Partitions] = {}
    for _ in range(500):
        counts = {A: draw.randint(1, 9), B: draw.randint(1, 3)}
        topics = {
            str(member): frozenset((A, B, C) if is_alike else draw.sample((A, B, C), draw.randint(1, 3)))
            for member in draw.sample(range(20), draw.randint(1, 20))
        }
        result = assigned(topics, counts, result)
        wanted = frozenset().union(*topics.values()) - {C}
        assert union(result.values()) == {topic_id: frozenset(range(counts[topic_id])) for topic_id in wanted}
        for member_id, part in result.items():
            assert part.keys() <= topics[member_id] and bool(part) == (topics[member_id] != {C})
        if is_alike:
            loads = [len(flat(each)) for each in result.values()]
            assert max(loads) - min(loads) <= 1
            assert all(flat(result[each]) <= flat(part) for each, part in assigned(topics, counts, result).items())
