"""Combining of state batches, compared with a model that handles each offset separately."""

from __future__ import annotations

import random
from collections.abc import Iterable
from itertools import pairwise

from broker.coordinator.share_state.stored_state import combine_batches
from broker.coordinator.share_state.values import StateBatch


def by_offset(batches: Iterable[StateBatch], start_offset: int) -> dict[int, tuple[int, int]]:
    found: dict[int, tuple[int, int]] = {}
    for first, last, state, count in batches:
        for offset in range(max(first, start_offset), last + 1):
            found[offset] = max(found.get(offset, (0, 0)), (count, state))
    return found


def test_the_higher_count_wins_and_then_the_higher_state() -> None:
    batches = [StateBatch(0, 9, 2, 1), StateBatch(3, 4, 0, 2), StateBatch(8, 12, 0, 1), StateBatch(13, 14, 0, 1)]
    assert combine_batches(batches, 1) == [(1, 2, 2, 1), (3, 4, 0, 2), (5, 9, 2, 1), (10, 14, 0, 1)]


def test_random_batches_combine_into_the_fewest_equivalent_ones() -> None:
    draw = random.Random(1)
    for _ in range(2000):
        firsts = [draw.randrange(30) for _ in range(draw.randrange(8))]
        batches = [
            StateBatch(at, at + draw.randint(-2, 9), draw.choice((0, 2, 4)), draw.randint(1, 2)) for at in firsts
        ]
        start_offset = draw.randint(-1, 15)
        result = combine_batches(batches, start_offset)
        assert by_offset(result, -1) == by_offset(batches, start_offset)
        assert all(each.first_offset <= each.last_offset for each in result)
        for left, right in pairwise(result):
            assert left.last_offset + (left[2:] == right[2:]) < right.first_offset


def test_the_work_does_not_grow_with_the_offsets() -> None:
    assert combine_batches([StateBatch(0, 2**62, 0, 1), StateBatch(5, 2**61, 2, 1)], 5) == [
        (5, 2**61, 2, 1),
        (2**61 + 1, 2**62, 0, 1),
    ]
