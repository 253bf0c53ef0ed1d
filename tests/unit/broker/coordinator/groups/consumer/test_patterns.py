"""Subscriptions by regular expressions."""

from __future__ import annotations

import pytest

from broker.coordinator.groups.consumer import pattern_search
from protocol.errors import ErrorCode
from tests.support.work import counted_lines
from tests.unit.broker.coordinator.groups.bench import Bench, now, started
from tests.unit.broker.coordinator.groups.consumer.member import Member, described

SEARCH_MS = 1


def topics(member: Member) -> set[str]:
    return {partition.topic for partition in member.owned}


def go_on(bench: Bench, *members: Member) -> None:
    """Lets the search for topics finish, and the members receive its result."""
    for _ in range(4):
        bench.time.pass_ms(1_000)
        for member in members:
            assert member.heartbeat() == ErrorCode.NONE


async def test_a_pattern_has_its_topics_a_moment_later() -> None:
    bench = await started()
    bench.hidden_topics = frozenset({"t3"})
    member = Member(bench, "a", pattern="t[0-9]*")
    assert member.heartbeat() == ErrorCode.NONE
    assert (member.epoch, member.owned) == (1, set())
    go_on(bench, member)
    assert topics(member) == {"t", "t0", "t1", "t2"}
    (one,) = described(bench).members
    assert (one.subscribed_topic_names, one.subscribed_topic_regex) == ([], "t[0-9]*")
    bench.assert_log_says_the_same()
    await bench.fail_over()
    assert member.heartbeat() == ErrorCode.NONE
    assert (member.epoch, topics(member)) == (2, {"t", "t0", "t1", "t2"})


async def test_new_topics_are_found() -> None:
    bench = await started()
    member = Member(bench, "a", "u", pattern="t.*")
    go_on(bench, member)
    assert topics(member) == {"t", "t0", "t1", "t2", "t3", "u"}
    for name in ("tea", "other"):
        bench.create_topic(name)
        bench.coordinator.on_topics_created(bench.image.offset)
    go_on(bench, member)
    assert "tea" not in topics(member), "the last search was a moment ago"
    bench.time.pass_ms(10_000)
    go_on(bench, member)
    assert topics(member) == {"t", "t0", "t1", "t2", "t3", "u", "tea"}
    epoch = member.epoch
    bench.time.pass_ms(10_000)
    go_on(bench, member)
    assert member.epoch == epoch


async def test_a_pattern_that_others_have_is_known_at_once() -> None:
    bench = await started()
    first, second = Member(bench, "a", pattern="t|u"), Member(bench, "b", pattern="t|u")
    go_on(bench, first)
    second.heartbeat()
    go_on(bench, first, second)
    assert topics(first) | topics(second) == {"t", "u"}
    assert (first.count, second.count) == (3, 3)


async def test_nothing_of_a_pattern_is_left_when_its_last_member_has_gone() -> None:
    bench = await started()
    first, second = Member(bench, "a", pattern="t"), Member(bench, "b", pattern="u")
    go_on(bench, first, second)
    group = bench.shard.consumer.groups["g"]
    assert set(group.patterns) == {"t", "u"}
    first.pattern = ""
    first.subscribe("v")
    second.leave()
    assert not group.patterns
    assert group.topics == frozenset({"v"})
    go_on(bench, first)
    assert topics(first) == {"v"}
    bench.assert_log_says_the_same()


@pytest.mark.parametrize("pattern", ["nothing-yet-.*", "t3"])
async def test_others_get_the_partitions_of_a_member_whose_new_pattern_has_no_topics(pattern: str) -> None:
    bench = await started()
    bench.hidden_topics = frozenset({"t3"})
    staying, changing = Member(bench, "a", pattern="t"), Member(bench, "b", pattern="t")
    go_on(bench, staying, changing)
    assert staying.count and changing.count
    changing.pattern = pattern
    changing.heartbeat(is_full=True)
    go_on(bench, staying, changing)
    assert (staying.count, changing.count) == (3, 0)


async def test_an_invalid_pattern_is_refused() -> None:
    bench = await started()
    response = now(Member(bench, "a", pattern="t[").ask())
    assert response.error_code == ErrorCode.INVALID_REGULAR_EXPRESSION
    assert response.error_message == ("SubscribedTopicRegex `t[` is not a valid regular expression: missing closing ].")
    assert await bench.list() == []


async def test_a_slice_is_short_even_if_one_name_takes_long(monkeypatch) -> None:
    scan_next, slices = pattern_search._Search.scan_next, []

    def scan_counted(search):
        with counted_lines("protocol.patterns") as lines:
            has_more = scan_next(search)
        slices.append(lines.total())
        return has_more

    monkeypatch.setattr(pattern_search._Search, "scan_next", scan_counted)
    monkeypatch.setattr(pattern_search, "WORK_PER_SLICE", 200)
    bench = await started()
    bench.create_topic(name := "x" * 12)
    member = Member(bench, "a", pattern="(.?){50}x{10}")
    go_on(bench, member)
    assert topics(member) == {name}
    assert max(slices) < sum(slices) / 5
