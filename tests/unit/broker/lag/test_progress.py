"""The waits and the progress that follow from sampled offsets."""

import pytest

from broker.lag.history import SAMPLES_MAX, EndOffsetHistory
from broker.lag.position import Position, Thresholds, summarize
from protocol.extensions.group_lag import Age, Progress, TimeLag

DEFAULTS = Thresholds(10, 900)
DAY_S = 86_400


def follow(end_at, committed_at, has_members=lambda _: True, start_at=lambda _: 0):
    """Returns the progress at each sample, by its time. An end of None is a sample that has failed."""
    history = EndOffsetHistory()
    position = Position(history, committed_at(0), 0)
    found = {}
    for now_s in range(0, 3000, 10):
        if (end := end_at(now_s)) is None:
            history.failures += 1
        else:
            history.add(end, now_s)
        history.start = start_at(now_s)
        history.forget_before(committed_at(now_s))
        position.has_members = has_members(now_s)
        position.sample(committed_at(now_s), now_s, DEFAULTS)
        if position.needs_search(now_s, DEFAULTS):
            position.record_search((position.next_offset, True), now_s)
        waited = None if end is None else history.measure_wait(position.next_offset, now_s)
        found[now_s] = position.judge(waited, DEFAULTS)
    return found


@pytest.mark.parametrize(
    ("end_at", "committed_at", "expected"),
    [
        pytest.param(lambda t: 7, lambda t: 7, "keeping up", id="idle"),
        pytest.param(lambda t: t + 5, lambda t: t, "keeping up", id="busy"),
        pytest.param(lambda t: t + 5, lambda t: t // 600 * 600, "keeping up", id="commits every ten minutes"),
        pytest.param(lambda t: (t + 20) // 1200, lambda t: t // 1200, "keeping up", id="rare records"),
        pytest.param(lambda t: t + 9000, lambda t: 2 * t, "catching up", id="old backlog"),
        pytest.param(lambda t: 9000 * (t > 0), lambda t: t, "catching up", id="one burst"),
        pytest.param(lambda t: t + 9000, lambda t: t // 300 * 600, "catching up", id="backlog and rare commits"),
        pytest.param(lambda t: 2 * t, lambda t: t, "falling behind", id="too slow"),
        pytest.param(lambda t: t, lambda t: min(t, 50), "stuck", id="stuck"),
        pytest.param(lambda t: None if t else 7, lambda t: 7, "unknown", id="no leader"),
    ],
)
def test_progress(end_at, committed_at, expected):
    assert {each for now_s, each in follow(end_at, committed_at).items() if now_s >= 1000} == {expected}


@pytest.mark.parametrize(
    ("end_at", "has_members", "stuck_s"),
    [
        pytest.param(lambda t: 1, lambda t: True, 900, id="from the start"),
        pytest.param(lambda t: int(t >= 1000), lambda t: True, 1900, id="after an idle time"),
        pytest.param(lambda t: 1, lambda t: t > 1000, 1900, id="after a time without members"),
        pytest.param(lambda t: None if 0 < t <= 1000 else 1, lambda t: True, 1900, id="after an outage"),
        pytest.param(lambda t: 1, lambda t: t % 20 == 0, 1800, id="in a crash loop"),
    ],
)
def test_only_the_time_in_which_members_could_read_counts_towards_stuck(end_at, has_members, stuck_s):
    assert min(at for at, each in follow(end_at, lambda t: 0, has_members).items() if each == "stuck") == stuck_s


def test_a_group_is_stuck_although_retention_deletes_its_records_sooner():
    found = follow(lambda t: 10 * t + 500, lambda t: 0, start_at=lambda t: max(0, 10 * t - 1200))
    assert [at for at, each in found.items() if each == "stuck"] == list(range(900, 3000, 10))


def test_a_week_of_samples_is_bounded_and_loses_under_a_tenth_of_a_wait():
    history = EndOffsetHistory()
    week_s = 7 * DAY_S
    for now_s in range(0, week_s + 1, 10):
        history.add(now_s, now_s)
        assert len(history) <= SAMPLES_MAX
    for age_s in range(10, week_s, 970):
        assert 0.9 * age_s <= history.measure_wait(week_s - age_s - 1, week_s).seconds <= age_s


def test_waits_before_the_first_sample_after_a_seek_and_after_a_truncation():
    history = EndOffsetHistory()
    for now_s, end in enumerate((10, 20, 30, 25, 40)):
        history.add(end, now_s)
    waits = [history.measure_wait(offset, 10) for offset in (9, 10, 24, 25, 40)]
    assert waits == [Age(10, True), Age(9), Age(8), Age(6), Age(0)]
    history.forget_before(25)
    assert [history.measure_wait(offset, 10) for offset in (10, 25)] == [Age(8, True), Age(6)]


def test_the_worst_partition_that_is_read_describes_the_group():
    partitions = {
        "a-0": TimeLag(Progress.KEEPING_UP, Age(1), Age(2)),
        "a-1": TimeLag(Progress.STUCK, Age(950), Age(960)),
        "a-2": TimeLag(Progress.UNKNOWN, None, Age(5)),
        "former-0": TimeLag(Progress.NO_MEMBERS, Age(DAY_S), Age(DAY_S)),
    }
    lag = summarize("shop", partitions)
    assert (lag.slowest, lag.total) == ("a-1", TimeLag(Progress.STUCK, Age(950, True), Age(960)))


@pytest.mark.parametrize(
    ("committed", "open_s", "expected"),
    [
        pytest.param(5, 30, (Progress.KEEPING_UP, 30), id="a short transaction"),
        pytest.param(5, 2000, (Progress.FALLING_BEHIND, 2000), id="a long one"),
        pytest.param(9, 2000, (Progress.KEEPING_UP, 0), id="the group ignores transactions"),
    ],
)
def test_records_behind_an_open_transaction_wait(committed, open_s, expected):
    history = EndOffsetHistory()
    position = Position(history, 0, 0, has_members=True)
    for now_s in range(0, open_s + 1, 10):
        history.add(5, now_s)
        history.add_high_watermark(9, now_s)
        position.sample(committed, now_s, DEFAULTS)
    waited = position.measure_wait(open_s)
    assert (position.judge(waited, DEFAULTS), waited.seconds) == expected
