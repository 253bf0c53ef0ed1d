import pytest

from broker.lag.history import EndOffsetHistory
from broker.lag.position import Position, Thresholds

CASES = {
    "a stopped consumer": ({}, 10, 40),
    "a batch job": ({"is_watched": False}, 10, 0),
    "only transaction markers": ({"is_readable": False}, 10, 0),
    "the first record is beyond the deleted ones": ({"skipped_to": 60}, 10, 0),
    "the application deletes what it has just committed": ({}, 50, 0),
}


@pytest.mark.parametrize("case", CASES)
def test_deleted_records_count_once_if_a_group_was_to_read_them(case):
    fields, later_commit, expected = CASES[case]
    history = EndOffsetHistory()
    history.add(100, 0)
    history.start = 50
    position = Position(history, 10, 0, **{"is_watched": True, "is_readable": True} | fields)
    expired = position.take_expired()
    for now_s in (10, 20, 30):
        position.sample(later_commit, now_s, Thresholds(10, 900))
        expired += position.take_expired()
    assert expired == expected


def delete_once(t):
    return 500 if t >= 300 else 0


MOVING = {
    "it jumps to the new start": (lambda t: t if t <= 350 else t + 150, delete_once, 150),
    "it jumps to the end": (lambda t: t if t <= 350 else 4 * t, delete_once, 150),
    "it had fetched them": (lambda t: t, delete_once, 0),
    "it keeps up, and commits rarely": (lambda t: 4 * min(t, 50) if t < 400 else 4 * t, delete_once, 0),
    "it deletes them itself, during a sample": (lambda t: t if t <= 300 else t + 200, delete_once, 0),
    "it seeks past records that exist": (lambda t: t if t <= 350 else 4 * t, lambda t: 0, 0),
}


@pytest.mark.parametrize("case", MOVING)
def test_a_moving_group_loses_the_deleted_records_that_it_jumps_over(case):
    committed, start, expected = MOVING[case]
    history = EndOffsetHistory()
    position = Position(history, 0, 0, is_watched=True)
    expired = 0
    for now_s in range(0, 900, 10):
        history.add(4 * now_s, now_s)
        history.forget_before(max(committed(now_s), history.start))
        history.start = start(now_s)
        position.sample(committed(now_s), now_s, Thresholds(10, 900))
        expired += position.take_expired()
    assert expired == expected
