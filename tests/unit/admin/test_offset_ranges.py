"""The set of replayed offsets, compared with a plain set."""

import random

import pytest

from admin.dead_letters.progress import OffsetRanges


@pytest.mark.parametrize("seed", range(10))
def test_ranges_equal_a_set(seed):
    draw, ranges, plain = random.Random(seed), OffsetRanges(), set()
    for _ in range(30):
        start = draw.randrange(100)
        end = start + draw.randint(1, 6)
        ranges.add(start, end)
        plain.update(range(start, end))
        assert {each for each in range(110) if each in ranges} == plain
        assert ranges.first_missing(start) == min(set(range(start, 110)) - plain)
        assert ranges.overlapping(20, 80) == [each for each in ranges.ranges if each[0] < 80 and each[1] > 20]
        assert len(ranges.ranges) == sum(each + 1 not in plain for each in plain)
