"""The rule by which a cost counts as too high."""

import pytest

from tests.faults.costs.limits import RUNS, Cost, compare


@pytest.mark.parametrize(
    ("previous", "current", "is_too_high"),
    [
        ([100], [120], False),
        ([100], [121], True),
        ([0], [0], False),
        ([0], [1], True),
        ([50, 100, 70], [175, 175, 175], False),
        ([50, 100, 70], [176, 176, 176], True),
        ([99, 100, 100], [300, 110, 300], False),
    ],
)
def test_the_limit_is_a_fifth_or_lies_above_the_spread(previous, current, is_too_high):
    assert Cost("bytes", previous, current).is_too_high == is_too_high


@pytest.mark.parametrize(("amount", "runs"), [(110, 1), (130, RUNS)])
def test_the_spread_is_measured_before_a_cost_counts_as_too_high(amount, runs):
    (cost,) = compare(lambda checkout, seed: {"bytes": checkout}, 100, amount)
    assert cost == Cost("bytes", [100] * runs, [amount] * runs)
