"""Static members of consumer groups get their previous assignment back."""

from __future__ import annotations

import pytest

from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.bench import Bench, started
from tests.unit.broker.coordinator.groups.consumer.member import Member, described, settle

SESSION_MS = 45_000


async def two_members() -> tuple[Bench, Member, Member]:
    bench = await started()
    first, second = Member(bench, "a", "t", instance_id="i"), Member(bench, "b", "t")
    settle(bench, [first, second])
    return bench, first, second


async def test_a_static_member_comes_back_to_its_partitions() -> None:
    bench, first, second = await two_members()
    had, epoch = set(first.owned), second.epoch
    assert first.leave(for_good=False) == ErrorCode.NONE
    bench.time.pass_ms(SESSION_MS - 10_000)
    second.heartbeat()
    assert second.epoch == epoch, "nobody else notices"
    back = Member(bench, "c", "t", instance_id="i")
    assert back.heartbeat() == ErrorCode.NONE
    assert (back.owned, back.epoch) == (had, epoch)
    assert {member.member_id for member in described(bench).members} == {"b", "c"}
    bench.assert_log_says_the_same()
    await bench.fail_over()
    assert back.heartbeat() == ErrorCode.NONE


async def test_a_static_member_that_does_not_come_back_is_removed() -> None:
    bench, first, second = await two_members()
    first.leave(for_good=False)
    bench.time.pass_ms(SESSION_MS - 1_000)
    second.heartbeat()
    bench.time.pass_ms(1_000)
    settle(bench, [second])
    assert second.count == 3


async def test_an_instance_id_has_one_member() -> None:
    bench, first, _ = await two_members()
    other = Member(bench, "c", "t", instance_id="i")
    assert other.heartbeat() == ErrorCode.UNRELEASED_INSTANCE_ID
    other.epoch = first.epoch
    assert other.heartbeat() == other.leave() == ErrorCode.FENCED_INSTANCE_ID
    nobody = Member(bench, "d", "t", instance_id="j")
    nobody.epoch = first.epoch
    assert nobody.heartbeat() == ErrorCode.UNKNOWN_MEMBER_ID
    assert first.leave() == ErrorCode.NONE
    assert other.heartbeat() == ErrorCode.NONE


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_static_member_may_repeat_its_join(restarts) -> None:
    bench, first, second = await two_members()
    if restarts:
        await bench.fail_over()
    again = Member(bench, "a", "t", instance_id="i")
    assert again.heartbeat() == ErrorCode.NONE
    settle(bench, [again, second])
    assert again.owned == first.owned
    bench.assert_log_says_the_same()
