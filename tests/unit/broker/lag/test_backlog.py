"""Which histories of a group are problems, at the default times. One record arrives per second."""

import math
from itertools import groupby

import pytest

from broker.lag.backlog import BacklogTracker, GroupPolicy
from broker.lag.history import EndOffsetHistory
from broker.lag.position import Position, Thresholds
from protocol.extensions.group_backlog import WatchedTopic

HOUR = 3600
DEFAULT = GroupPolicy(900)


def follow(
    committed,
    members=lambda t: False,
    end=lambda t: t,
    start=lambda t: 0,
    stable=None,
    policy=DEFAULT,
    commit=lambda t: 0,
):
    """Returns each change of the verdict, with its minute."""
    history = EndOffsetHistory()
    position = Position(history, committed(0), 0)
    tracker = BacklogTracker(WatchedTopic("id"))
    own = Thresholds(10, policy.limit_s)
    kinds = {}
    for now_s in range(0, 4 * HOUR, 10):
        history.add((stable or end)(now_s), now_s)
        history.add_high_watermark(end(now_s), now_s)
        history.start = start(now_s)
        history.forget_before(max(committed(now_s), history.start))
        position.has_members = members(now_s)
        position.sample(committed(now_s), now_s, own)
        position.note_commit(commit(now_s), now_s)
        if position.needs_search(now_s, own):
            position.record_search((position.next_offset, True), now_s)
        verdict = tracker.update({0: position}, policy, Thresholds(10, 900), now_s, now_s * 1000)
        if verdict is None or verdict.kind != "undecided":
            kinds[now_s] = verdict.kind if verdict else "ok"
    return " ".join([f"{kind}@{next(times) // 60}" for kind, times in groupby(kinds, kinds.get)][1:])


def for_an_hour(t):
    return min(t, HOUR)


def hourly(t):
    return t // HOUR * HOUR


def always(t):
    return True


def rarely(t):
    return t // 1800


CASES = {
    "a job on a quiet topic": ("", rarely, {"end": rarely, "commit": lambda t: t // 60}),
    "it dies": ("group-stopped@105", lambda t: rarely(for_an_hour(t)), {"end": rarely, "commit": for_an_hour}),
    "a rare job on a quiet topic": ("", lambda t: rarely(for_an_hour(t)), {"end": rarely, "commit": rarely}),
    "healthy": ("", lambda t: t, {"members": always}),
    "a test": ("", lambda t: min(t, 600), {"members": lambda t: t < 600}),
    "an hourly job": ("", hourly, {"members": lambda t: t % HOUR < 300}),
    "a job of two hours": ("", lambda t: 13 * min(t, 2 * HOUR), {"end": lambda t: t + 24 * HOUR}),
    "checkpoints": ("", lambda t: t // 600 * 600, {}),
    "stopped with nothing to read": ("", for_an_hour, {"end": for_an_hour}),
    "a replay": ("", lambda t: t if t < 2 * HOUR else min(t, 3 * (t - 2 * HOUR)), {}),
    "crashed": ("group-stopped@75", for_an_hour, {"members": lambda t: t < HOUR}),
    "crashed, with a short retention": ("group-stopped@75", for_an_hour, {"start": lambda t: max(0, t - 300)}),
    "back, and catching up": ("group-stopped@75 ok@120", lambda t: min(t, max(HOUR, 2 * t - 3 * HOUR)), {}),
    "stuck, then dead": ("group-stuck@15 group-stopped@20", lambda t: 0, {"members": lambda t: t < 1200}),
    "too slow": ("group-too-slow@90", lambda t: min(t, (t + HOUR) // 2), {}),
    "an open transaction": ("group-blocked@75", for_an_hour, {"stable": for_an_hour}),
    "reading beyond it": ("", lambda t: t, {"stable": for_an_hour}),
    "crashed beyond it": ("group-stopped@75", for_an_hour, {"stable": lambda t: 0}),
    "a queue": ("queue-stopped@75", for_an_hour, {"policy": GroupPolicy(900, is_queue=True)}),
    "turned off": ("", for_an_hour, {"members": always, "policy": GroupPolicy(math.inf)}),
    "a higher limit": ("", hourly, {"members": always, "policy": GroupPolicy(2 * HOUR, True)}),
    "a job with its own limit": ("group-stopped@120", lambda t: 0, {"policy": GroupPolicy(2 * HOUR, True)}),
}


@pytest.mark.parametrize("name", CASES)
def test_verdicts(name):
    expected, committed, options = CASES[name]
    assert follow(committed, **options) == expected


@pytest.mark.parametrize(
    ("minutes", "expected"),
    [([45], True), ([44], False), ([30, 1, 30], False), ([45, 44], True), ([45, 45], False)],
)
def test_only_lasting_subscriptions_show_that_services_share_a_group(minutes, expected):
    """The members' subscriptions differ and agree in turn."""
    tracker = BacklogTracker(WatchedTopic("id"))
    for turn, length in enumerate(minutes):
        for minute in range(length + 1):
            tracker.note_subscriptions(turn % 2 == 0, Thresholds(60, 900), 60 * (sum(minutes[:turn]) + minute))
    assert tracker.state.has_own_members is expected


@pytest.mark.parametrize("limit_s", [2 * HOUR, math.inf])
def test_a_higher_limit_ends_the_problem_of_a_record_whose_age_is_unknown(limit_s):
    history = EndOffsetHistory()
    history.add(5, 0)
    position = Position(history, 4, 0, has_members=True, is_readable=True, idle_s=900, stalled_s=900)
    tracker = BacklogTracker(WatchedTopic("id"))
    assert tracker.update({0: position}, DEFAULT, Thresholds(10, 900), 900, 900_000).kind == "group-stuck"
    for now_s in (910, 920):
        assert not tracker.update({0: position}, GroupPolicy(limit_s, True), Thresholds(10, 900), now_s, now_s * 1000)


def bursts(period_s, imported=0):
    """Returns the end of a log that gets an import after an hour, and its records in bursts from then on."""
    return lambda t: t if t < HOUR else imported + (t // period_s + 1) * period_s


def read_at(speed, end):
    offsets = [0]
    for t in range(1, 4 * HOUR):
        offsets.append(t if t < HOUR else min(end(t), offsets[-1] + speed(t)))
    return lambda t: int(offsets[t])


AT_LIMIT = "group-too-slow@87 ok@88 group-too-slow@89"
"""The wait drops below the limit once more when the group finishes a burst."""
SPEEDS = {
    "too slow for small bursts": (AT_LIMIT, lambda t: 0.5, bursts(120)),
    "too slow for large bursts": ("group-too-slow@75 ok@75 group-too-slow@90", lambda t: 0.5, bursts(900)),
    "fast enough for hourly bursts": ("", lambda t: 1.2, bursts(HOUR)),
    "an import and small bursts": ("", lambda t: 2, bursts(120, imported=6000)),
    "an import and large bursts": ("", lambda t: 1.5, bursts(1800, imported=6000)),
    "an import of ten minutes": ("", lambda t: 2, lambda t: t + 20 * min(600, max(0, t - HOUR))),
    "more consumers": (f"{AT_LIMIT} ok@153", lambda t: 0.5 if t < 9000 else 2, bursts(120)),
    "no longer catching up": ("group-too-slow@165", lambda t: 2 if t < 5400 else 1, bursts(1, imported=4800)),
}


@pytest.mark.parametrize("name", SPEEDS)
def test_bursts_do_not_decide_whether_a_group_catches_up(name):
    expected, speed, end = SPEEDS[name]
    assert follow(read_at(speed, end), always, end) == expected
