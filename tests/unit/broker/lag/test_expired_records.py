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
