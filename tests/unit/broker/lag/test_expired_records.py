"""Which deletions are a loss for a group, at the default times."""

import pytest

from admin.diagnosis.findings.refusals import describe_refusals
from broker.lag.history import EndOffsetHistory
from broker.lag.position import Position, Thresholds
from protocol.extensions.refusals import Refusal, RefusalKey, RefusalKind


def follow(committed, end, start, members=lambda t: True, last_record=None, is_watched=lambda t: True, field="offsets"):
    """Returns the minute and the size of each loss. The offsets after `last_record` have no records."""
    history = EndOffsetHistory()
    position = Position(history, committed(0), 0)
    losses = []
    for now_s in range(0, 3600, 10):
        history.add(end(now_s), now_s)
        history.forget_before(max(committed(now_s), history.start))
        history.start = start(now_s)
        position.has_members = members(now_s)
        position.sample(committed(now_s), now_s, Thresholds(10, 900))
        if position.needs_search(now_s, Thresholds(10, 900)):
            is_readable = last_record is None or position.next_offset <= last_record
            position.record_search((position.next_offset if is_readable else history.end, is_readable), now_s)
        position.is_watched = is_watched(now_s)
        if (loss := position.take_lost(900)).offsets:
            losses.append((now_s // 60, getattr(loss, field)))
    return losses


def rises(at_s, offset, before=0):
    return lambda t: offset if t >= at_s else before


IMPORTED, DELETED = rises(60, 3000), rises(300, 3000)
CASES = {
    "the consumer has died": ([(5, 3000)], rises(0, 0), IMPORTED, DELETED, {"members": lambda t: t < 30}),
    "a member stands still": ([(15, 3000)], rises(0, 0), IMPORTED, DELETED, {}),
    "it had read a part": ([(20, 2700)], lambda t: min(t, 300), IMPORTED, DELETED, {}),
    "an import is deleted at once": ([(19, 50)], rises(0, 0), rises(300, 50), rises(300, 50), {}),
    "a single record": ([(15, 1)], rises(0, 0), rises(60, 1), rises(300, 1), {}),
    "a batch job": ([], rises(0, 0), IMPORTED, DELETED, {"is_watched": lambda t: False}),
    "it becomes steady later": ([], rises(0, 0), IMPORTED, DELETED, {"is_watched": lambda t: t > 600}),
    "before the coordinator's start": ([], rises(0, 0), rises(0, 3000), rises(0, 3000), {}),
    "a seek to records that it had read": ([], lambda t: 3000 * (60 <= t < 600), IMPORTED, DELETED, {}),
    "aborted records": ([], rises(0, 1), IMPORTED, DELETED, {"last_record": 0}),
    "a marker is deleted at once": ([], rises(300, 50), rises(300, 51), rises(300, 51), {"last_record": 49}),
    "a checkpoint every ten minutes": ([], rises(660, 3000), IMPORTED, DELETED, {"members": lambda t: False}),
    "it works through its buffer": ([], lambda t: min(t, 2999), IMPORTED, DELETED, {"last_record": 2998}),
    "it deletes, commits and leaves": ([], rises(310, 3000), IMPORTED, DELETED, {"members": lambda t: t < 300}),
    "it deletes before it commits": ([], rises(2060, 50), rises(2000, 50), rises(2030, 50), {}),
}


@pytest.mark.parametrize("case", CASES)
def test_deleted_records_count_once_if_a_group_was_to_read_them(case):
    expected, committed, end, start, options = CASES[case]
    assert follow(committed, end, start, **options) == expected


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
        expired += position.take_lost(900).offsets
    assert expired == expected


def every_ten_minutes(t):
    return t - t % 600


def after_a_stop(t):
    return 100 if 100 < t < 600 else t


TRIMMED = rises(900, 800)
RESUMING = {
    "the topic is trimmed between two runs": ([(20, 200)], every_ten_minutes, TRIMMED, {}),
    "the retention is shorter than the period": (
        [(minute, 180) for minute in range(10, 60, 10)],
        every_ten_minutes,
        lambda t: max(0, t - 400),
        {},
    ),
    "it stops, is trimmed and restarts": ([(10, 200)], after_a_stop, rises(300, 300), {}),
    "it restarts as a member": ([(10, 200)], after_a_stop, rises(300, 300), {"members": lambda t: t > 550}),
    "a member may have fetched them": ([], every_ten_minutes, TRIMMED, {"members": lambda t: True}),
    "only committed records are deleted": ([], every_ten_minutes, rises(900, 600), {}),
    "it deletes what it then commits": ([], every_ten_minutes, lambda t: every_ten_minutes(t + 30), {}),
    "they were aborted": ([], every_ten_minutes, TRIMMED, {"last_record": 599}),
    "it is not watched": ([], every_ten_minutes, TRIMMED, {"is_watched": lambda t: False}),
}


@pytest.mark.parametrize("case", RESUMING)
def test_a_consumer_that_is_no_member_loses_records_although_it_resumes_within_its_limit(case):
    expected, committed, start, options = RESUMING[case]
    assert follow(committed, lambda t: t, start, **{"members": lambda t: False} | options) == expected


CERTAINTY = {
    "the members had left": (True, rises(0, 0), DELETED, lambda t: t < 30),
    "a member may have them in memory": (False, rises(0, 0), DELETED, lambda t: True),
    "the member left after the deletion": (False, rises(0, 0), DELETED, lambda t: t < 400),
    "a consumer that is no member may have run": (False, rises(660, 3000), rises(300, 2000), lambda t: False),
}


@pytest.mark.parametrize("case", CERTAINTY)
def test_a_loss_is_certain_only_if_no_consumer_can_have_fetched_the_records(case):
    expected, committed, start, members = CERTAINTY[case]
    ((_, is_certain),) = follow(committed, IMPORTED, start, members, field="is_certain")
    key = RefusalKey(RefusalKind.EXPIRED, name="orders", group="billing", is_uncertain=not is_certain)
    (finding,) = describe_refusals([Refusal(key, 5, 0, 0, True)], lambda *words, names: "")
    assert f"billing {'has' if expected else 'may have'} lost up to 5 records" in finding.text
