"""A member that reads one partition after the other, at the default times."""

from itertools import groupby
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from broker.coordinator.groups.offsets import OffsetStore
from broker.lag import sampled_group
from broker.lag.backlog import GroupPolicy
from broker.lag.history import EndOffsetHistory
from broker.lag.position import Thresholds
from protocol.ids import ZERO_UUID, TopicPartition

HOUR = 3600
TIMES = Thresholds(10, 900)
KEYS = [(TopicPartition("orders", number), ZERO_UUID) for number in range(4)]
TOPIC = "orders", ZERO_UUID


def follow(committed, end, start=lambda number, t: 0, members=((0, 1, 2, 3),)):
    """Returns each change of the verdict with its minute, and all progress that was shown."""
    state = SimpleNamespace(is_empty=not members, state_name="", is_subscribed_to=lambda topic: True)
    shard = SimpleNamespace(groups={"billing": state}, store=OffsetStore(), find_expiry_ms=lambda place: None)
    group = sampled_group.SampledGroup("billing", shard)
    group.policy = GroupPolicy(900, has_own_limit=True)
    histories = {number: EndOffsetHistory() for number in range(len(KEYS))}
    stored, kinds, shown = {}, {}, set()
    with patch.object(sampled_group, "read_assignments", lambda *_: [[KEYS[n][0] for n in each] for each in members]):
        for t in range(0, 3 * HOUR, 10):
            group.offsets = {TOPIC: {number: int(committed(number, t)) for number in histories}}
            for number, history in histories.items():
                history.add(end(number, t), t)
                history.start = start(number, t)
            list(group.sample({TOPIC: histories}, stored, TIMES, t))
            list(group.sample_members(None, t))
            for each in group.list_positions().values():
                if each.needs_search(t, TIMES):
                    each.record_search((each.next_offset, True), t)
                shown.add(each.judge(each.measure_wait(t), TIMES))
            clock = SimpleNamespace(monotonic=lambda t=t: t, wall_ms=lambda t=t: t * 1000)
            stored = group.judge(stored, TIMES, clock)
            if group.backlog is None or group.backlog.kind != "undecided":
                kinds[t] = group.backlog.kind if group.backlog else "ok"
    changes = [f"{kind}@{next(times) // 60}" for kind, times in groupby(kinds, kinds.get)]
    return " ".join(changes[changes[0].startswith("ok") :]), shown


def in_turn(begin_s=0, until_s=3 * HOUR, commit_s=1):
    """Ten records per second. A partition has those of half an hour."""
    return lambda number, t: min(
        18_000, max(0, 10 * (min(t, until_s) // commit_s * commit_s - begin_s - 1800 * number))
    )


def full(number, t):
    return 18_000


def live(number, t):
    return t


def hourly(number, t):
    return (t // HOUR + 1) * 1000


def except_last(read):
    return lambda number, t: 0 if number == 3 else read(number, t)


QUIET = {
    "a replay": (in_turn(), full, {}),
    "without members": (in_turn(), full, {"members": ()}),
    "rare commits": (in_turn(commit_s=600), full, {}),
    "an import of ten minutes": (in_turn(), lambda number, t: min(18_000, 30 * t), {}),
    "a commit at the end of each partition": (lambda number, t: 18_000 * (t >= 600 * (number + 1)), full, {}),
    "after a seek": (lambda number, t: 18_000 if t < HOUR else in_turn(HOUR)(number, t), full, {}),
}


@pytest.mark.parametrize("case", QUIET)
def test_a_member_whose_backlog_shrinks_is_not_stuck(case):
    committed, end, options = QUIET[case]
    verdicts, shown = follow(committed, end, **options)
    assert verdicts == "" and "stuck" not in shown


def test_rare_commits_that_leave_old_records_are_progress_for_a_member_that_had_kept_up():
    def committed(number, t):
        return (t >= 30) + in_turn(60, commit_s=600)(number, t)

    verdicts, shown = follow(committed, lambda number, t: 1 + 18_000 * (t >= 60))
    assert "stuck" not in verdicts and "stuck" not in shown


@pytest.mark.parametrize(("arriving", "expected"), [(1, ""), (4, "group-too-slow@20")])
def test_a_member_is_too_slow_only_without_new_lows(arriving, expected):
    """Every ten minutes, it commits much of one partition and a little of the others, whose lag grows."""

    def committed(number, t):
        return t // 600 * (10 if number else 6000)

    assert follow(committed, lambda number, t: 200_000 + arriving * t)[0] == expected


@pytest.mark.parametrize("commit_s", [10, 30, 120])
def test_rare_commits_do_not_delay_the_report_of_a_slow_member(commit_s):
    verdict, minute = follow(lambda number, t: (t - t % commit_s) // 2, live)[0].split()[-1].split("@")
    assert verdict == "group-too-slow" and int(minute) <= 30


REPORTED = {
    "it hangs during a replay": ("group-stuck@55", in_turn(until_s=2400), full, {}),
    "it recovers": ("group-stuck@15 ok@30", in_turn(1800), full, {}),
    "another member hangs": ("group-stuck@15", except_last(in_turn()), full, {"members": ((0, 1, 2), (3,))}),
    "one partition remains": ("group-stuck@105", except_last(in_turn()), full, {}),
    "its backlog grows": ("group-stuck@15", in_turn(), lambda number, t: 18_000 + 3 * t, {}),
    "the others keep up": ("group-stuck@15", except_last(lambda number, t: t - t % 70), live, {}),
    "the others get bursts": (
        "group-stuck@25",
        except_last(lambda number, t: t // HOUR * 1000 + min(1000, t % HOUR * 5 / 3)),
        hourly,
        {},
    ),
    "records are only deleted": (
        "group-stuck@15",
        except_last(lambda n, t: t - t % 60),
        full,
        {"start": lambda n, t: t + 60},
    ),
}


@pytest.mark.parametrize("case", REPORTED)
def test_a_member_without_a_new_low_is_stuck(case):
    expected, committed, end, options = REPORTED[case]
    assert follow(committed, end, **options)[0] == expected


@pytest.mark.parametrize(
    ("period_s", "last_record_s", "members"),
    [(600, 3 * HOUR, ()), (720, HOUR + 60, ()), (840, 3 * HOUR, ((0, 1, 2, 3),)), (600, HOUR + 60, ((0, 1, 2, 3),))],
)
def test_rare_commits_of_partitions_that_keep_up_do_not_hide_a_stuck_one(period_s, last_record_s, members):
    stop_s = HOUR - HOUR % period_s

    def committed(number, t):
        run = t // period_s
        # Each run leaves fewer records, so the total backlog reaches new lows.
        return min(run * period_s, stop_s) if number == 3 else max(0, run * period_s - 20 + run)

    def end(number, t):
        return min(t, last_record_s) if number == 3 else t

    kind = "group-stuck" if members else "group-stopped"
    assert follow(committed, end, members=members)[0] == f"{kind}@{stop_s // 60 + 15}"
