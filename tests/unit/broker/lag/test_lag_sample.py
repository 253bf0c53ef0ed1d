"""The charts count the same records as the lag that `group describe` and the console's pages show."""

import pytest

from broker.lag.history import EndOffsetHistory
from broker.lag.lag_sample import sum_positions
from broker.lag.position import Position


def position(committed, end, **options):
    history = EndOffsetHistory()
    history.sample(committed, committed, committed, 0)
    history.sample(end, end, committed, 10)
    return Position(history, committed, 0, has_members=True, **options)


@pytest.mark.parametrize(("subscribed_at", "end", "is_lower_bound"), [(0, 0, False), (0, 500, True), (20, 500, True)])
def test_a_partition_without_a_commit_has_an_unknown_lag_unless_it_is_empty(subscribed_at, end, is_lower_bound):
    sample = sum_positions([position(7, 10), position(subscribed_at, end, has_commit=False)], 2, 20)
    assert (sample.lag, sample.is_lag_lower_bound, sample.is_wait_lower_bound) == (3, is_lower_bound, is_lower_bound)
