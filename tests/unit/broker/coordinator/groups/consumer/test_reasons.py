"""A coordinator knows the reason for a group's last rebalance, and a member of a deleted group rejoins."""

from __future__ import annotations

from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.bench import GROUP, Bench, started
from tests.unit.broker.coordinator.groups.consumer.member import Member, settle


def reason(bench: Bench) -> str:
    (shard,) = bench.coordinator.active_shards()
    (group,) = shard.with_members()
    assert group.last_rebalance is not None
    return group.last_rebalance[1]


async def test_the_reason_of_the_last_rebalance() -> None:
    bench = await started()
    first, second = Member(bench, "a", "t"), Member(bench, "b", "t")
    first.heartbeat()
    second.heartbeat()
    assert reason(bench) == "client joins"
    settle(bench, [first, second])
    first.subscribe("t", "u")
    assert reason(bench) == "client subscribes to other topics"
    second.leave()
    assert reason(bench) == "client has left"
    bench.time.pass_ms(60_000)
    assert reason(bench) == "client missed its session timeout"


async def test_a_member_whose_group_is_gone_joins_again() -> None:
    bench = await started()
    member = Member(bench, "a", "t")
    member.epoch = 5
    assert member.heartbeat() == ErrorCode.UNKNOWN_MEMBER_ID, GROUP
    assert member.heartbeat() == ErrorCode.NONE
    assert member.count == 3
