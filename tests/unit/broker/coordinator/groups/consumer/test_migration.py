"""Groups that move from the classic protocol to the new one, and back, with members of both."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment
from protocol.versioned import encode_versioned
from tests.unit.broker.coordinator.groups.bench import GROUP, REBALANCE_MS, T0, Bench, now, started, subscription
from tests.unit.broker.coordinator.groups.consumer.classic_consumer import ClassicConsumer
from tests.unit.broker.coordinator.groups.consumer.member import Member, described

CLASSIC = [(GROUP, "consumer", "Stable", "classic")]
CONSUMER = [(GROUP, "consumer", "Stable", "consumer")]


def go_on(bench: Bench, members: Sequence[Member | ClassicConsumer], rounds: int = 20) -> None:
    for _ in range(rounds):
        for member in members:
            if isinstance(member, ClassicConsumer):
                member.poll()
            else:
                member.heartbeat()
        owned = [partition for member in members for partition in member.owned]
        assert len(owned) == len(set(owned)), "a partition has two owners"
        bench.time.pass_ms(1_000)


@pytest.mark.parametrize("is_cooperative", [False, True])
@pytest.mark.parametrize("is_static", [False, True])
async def test_members_move_to_the_new_protocol_and_back(is_cooperative: bool, is_static: bool) -> None:
    bench = await started()

    def classic(number: int) -> ClassicConsumer:
        instance_id = f"i{number}" if is_static else None
        return ClassicConsumer(bench, "t", "u", instance_id=instance_id, is_cooperative=is_cooperative)

    def consumer(number: int, member_id: str) -> Member:
        return Member(bench, member_id, "t", "u", instance_id=f"i{number}" if is_static else None)

    old = [classic(0), classic(1)]
    go_on(bench, old)
    assert await bench.list() == CLASSIC
    assert [member.count for member in old] == [4, 2]
    bench.commit({T0: 7}, old[0].member_id, old[0].generation_id)

    if not is_static:
        old[0].leave()
    first = consumer(0, "a")
    go_on(bench, [first, old[1]])
    assert await bench.list() == CONSUMER
    shares = [4, 2] if is_static else [3, 3]
    assert [first.count, old[1].count] == shares, "a static member comes back to what it had"
    assert [member.member_type for member in described(bench).members] in ([0, 1], [1, 0])
    assert bench.offsets() == {T0: 7}
    bench.assert_log_says_the_same()
    await bench.fail_over()
    go_on(bench, [first, old[1]])

    if not is_static:
        old[1].leave()
    second = consumer(1, "b")
    go_on(bench, [first, second])
    assert [first.count, second.count] == shares
    assert await bench.list() == CONSUMER

    back = classic(0)
    first.leave(for_good=not is_static)
    go_on(bench, [back, second])
    assert await bench.list() == CONSUMER
    assert [back.count, second.count] == shares
    second.leave(for_good=not is_static)
    last = classic(1)
    go_on(bench, [back, last])
    assert await bench.list() == CLASSIC
    assert [back.count, last.count] in ([4, 2], [2, 4], [3, 3])
    assert bench.offsets() == {T0: 7}
    bench.assert_log_says_the_same()
    await bench.fail_over()
    go_on(bench, [back, last])
    assert await bench.list() == CLASSIC


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"may_upgrade": False}, "group.consumer.migration.policy does not allow it"),
        ({"consumer_group_size_max": 0}, "it has more than 0 members"),
    ],
)
async def test_a_classic_group_that_has_to_stay_one(settings: dict[str, int], reason: str) -> None:
    bench = await started(**settings)
    old = ClassicConsumer(bench, "t")
    go_on(bench, [old])
    response = now(Member(bench, "a", "t").ask())
    assert (response.error_code, response.error_message) == (
        ErrorCode.GROUP_ID_NOT_FOUND,
        f"The classic group g cannot become a consumer group: {reason}.",
    )
    assert await bench.list() == CLASSIC


def assignment_of(*partitions: int) -> bytes:
    listed = ConsumerProtocolAssignment.TopicPartition(topic="t", partitions=list(partitions))
    return encode_versioned(ConsumerProtocolAssignment(assigned_partitions=[listed]), 1)


@pytest.mark.parametrize("fails_over", [False, True])
async def test_a_partition_stays_with_its_cooperative_owner_until_that_has_revoked_it(fails_over: bool) -> None:
    bench = await started()
    old = ClassicConsumer(bench, "t", is_cooperative=True)
    go_on(bench, [old])
    old.is_in = False
    go_on(bench, [old])  # Its JoinGroup now reports all three partitions.
    bench.shard.classic.groups[GROUP].members[old.member_id].assignment = assignment_of(0)
    new = Member(bench, "a", "t")
    go_on(bench, [new], rounds=2)
    if fails_over:
        await bench.fail_over()
        go_on(bench, [new], rounds=2)
    assert (old.count, new.count) == (3, 0)
    assert not bench.commit_error({("t", 2): 1}, old.member_id, old.generation_id)
    go_on(bench, [old, new])
    assert sorted([old.count, new.count]) == [1, 2]
    bench.assert_log_says_the_same()


async def test_a_partition_in_two_assignments_gets_one_owner() -> None:
    bench = await started()
    old = [ClassicConsumer(bench, "t", instance_id=f"i{number}") for number in range(3)]
    go_on(bench, old)
    for member in old:
        bench.shard.classic.groups[GROUP].members[member.member_id].assignment = assignment_of(0, 1, 2, 7)
    members = [*old[:2], Member(bench, "a", "t", instance_id="i2")]
    for member in old:
        member.held.clear()
    go_on(bench, members)
    assert sorted(partition for member in members for _, partition in member.owned) == [0, 1, 2]
    bench.assert_log_says_the_same()


async def test_a_group_of_non_consumers_keeps_its_type() -> None:
    bench = await started()
    bench.stable(protocol_type="connect")
    assert now(Member(bench, "a", "t").ask()).error_message == (
        "The classic group g cannot become a consumer group: its members are not consumers, but of the type connect."
    )


async def test_data_of_an_assignor_is_not_lost() -> None:
    bench = await started()
    ids, generation_id = bench.stable(protocols=(("mine", b"\0\0" + bytes(8)),))
    bench.shard.classic.groups[GROUP].members[ids[0]].assignment = encode_versioned(
        ConsumerProtocolAssignment(user_data=b"mine"), 0
    )
    assert "custom assignor" in (now(Member(bench, "a", "t").ask()).error_message or "")
    assert bench.heartbeat(ids[0], generation_id) == ErrorCode.NONE


async def test_classic_members_stay_out_if_nothing_may_change() -> None:
    bench = await started(may_upgrade=False, may_downgrade=False)
    member = Member(bench, "a", "t")
    member.heartbeat()
    assert now(bench.join()).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    member.leave()
    assert bench.stable(), "nobody is there any more"


async def test_a_group_of_classic_members_stays_a_consumer_group_if_it_has_to() -> None:
    bench = await started(may_downgrade=False)
    member, old = Member(bench, "a", "t"), ClassicConsumer(bench, "t")
    go_on(bench, [member, old])
    member.leave()
    go_on(bench, [old])
    assert await bench.list() == CONSUMER
    assert old.owned == {TopicPartition("t", index) for index in range(3)}
    bench.create_topic("t", 5)
    go_on(bench, [old])
    assert old.count == 3, "without commits, a rebalance would cost it its positions"
    assert not bench.commit_error({("t", 0): 1}, old.member_id, old.generation_id)
    go_on(bench, [old])
    assert old.count == 5


@pytest.mark.parametrize(
    ("assignor", "topic", "expected"),
    [("range", "t", False), ("cooperative-sticky", "t", True), ("range", "late", True)],
)
async def test_classic_members_without_commits_rejoin_for_new_partitions_if_they_lose_nothing(
    assignor, topic, expected
) -> None:
    bench = await started(may_downgrade=False)
    member, options = Member(bench, "a", "u"), {"instance_id": "i", "protocols": [(assignor, subscription(topic))]}
    member.heartbeat()
    member_id = now(bench.join(**options)).member_id
    member.leave()
    bench.time.pass_ms(2000)
    epoch = now(bench.join(member_id, **options)).generation_id
    assert not bench.heartbeat(member_id, epoch)
    bench.create_topic(topic, 5)
    assert (bench.heartbeat(member_id, epoch) == ErrorCode.REBALANCE_IN_PROGRESS) is expected


async def test_classic_members_have_their_own_errors() -> None:
    bench = await started(consumer_group_size_max=2)
    member, old = Member(bench, "a", "t"), ClassicConsumer(bench, "t", instance_id="i")
    go_on(bench, [member, old])
    member_id, generation_id = old.member_id, old.generation_id
    assert now(bench.join(protocol_type="connect")).error_code == ErrorCode.GROUP_MAX_SIZE_REACHED
    assert now(bench.join(member_id, protocol_type="connect")).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert now(bench.join(member_id, protocols=(("other", b""),))).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert now(bench.join(member_id, protocols=(("range", b""),))).error_code == ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    assert now(bench.join("x", instance_id="i")).error_code == ErrorCode.FENCED_INSTANCE_ID
    assert bench.heartbeat("a", member.epoch) == bench.heartbeat("x", 1) == ErrorCode.UNKNOWN_MEMBER_ID
    assert bench.heartbeat(member_id, generation_id + 1) == ErrorCode.ILLEGAL_GENERATION
    assert bench.heartbeat("x", generation_id, instance_id="i") == ErrorCode.FENCED_INSTANCE_ID
    assert now(bench.sync(member_id, generation_id + 1)).error_code == ErrorCode.ILLEGAL_GENERATION
    assert now(bench.sync(member_id, generation_id, protocol_name="other")).error_code == (
        ErrorCode.INCONSISTENT_GROUP_PROTOCOL
    )
    left = now(bench.leave(("x", None), ("x", "i"), ("x", "j"), ("", "i")))
    assert [each.error_code for each in left.members] == [
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.FENCED_INSTANCE_ID,
        ErrorCode.UNKNOWN_MEMBER_ID,
        ErrorCode.NONE,
    ]
    go_on(bench, [member])
    assert member.count == 3


@pytest.mark.parametrize("has_joined", [False, True])
async def test_a_classic_member_that_does_not_do_its_part_is_removed(has_joined: bool) -> None:
    bench = await started()
    member, old = Member(bench, "a", "t"), ClassicConsumer(bench, "t")
    go_on(bench, [member, old])
    bench.create_topic("t", 9)
    member.heartbeat()
    bench.time.pass_ms(1_000)
    member.heartbeat()
    if has_joined:
        assert now(bench.join(old.member_id, protocols=(("range", b"\0\0\0\0\0\1\0\1t\0\0\0\0"),))).error_code == 0
    for _ in range(61):
        member.heartbeat()
        generation_id = described(bench).members[-1].member_epoch
        bench.heartbeat(old.member_id, generation_id)
        bench.time.pass_ms(1_000)
    assert [each.member_id for each in described(bench).members] == ["a"]


async def mixed_group(consumers_count: int) -> tuple[Bench, ClassicConsumer, list[Member]]:
    bench = await started()
    old = ClassicConsumer(bench, "t", "u", is_cooperative=True)
    members = [Member(bench, f"m{number}", "t", "u") for number in range(consumers_count)]
    go_on(bench, [*members, old])
    return bench, old, members


@pytest.mark.parametrize("consumers_count", [1, 2])
@pytest.mark.parametrize("end", ["leave", "die"])
async def test_a_classic_member_keeps_its_generation_through_a_downgrade(consumers_count: int, end: str) -> None:
    """With two consumers, the first removal begins an epoch that the classic member has not heard of."""
    bench, old, members = await mixed_group(consumers_count)
    if end == "leave":
        for member in members:
            member.leave()
    while GROUP in bench.shard.consumer.groups:
        assert bench.heartbeat(old.member_id, old.generation_id) == ErrorCode.NONE
        bench.time.pass_ms(1_000)
    assert bench.heartbeat(old.member_id, old.generation_id) == ErrorCode.REBALANCE_IN_PROGRESS
    bench.commit({T0: 7}, old.member_id, old.generation_id)
    assert bench.offsets() == {T0: 7}
    before = old.generation_id
    go_on(bench, [old])
    assert old.count == 6
    assert bench.heartbeat(old.member_id, before) == ErrorCode.ILLEGAL_GENERATION


async def test_the_rebalance_after_a_downgrade_survives_a_failover() -> None:
    bench, old, (member,) = await mixed_group(1)
    member.leave()
    await bench.fail_over()
    go_on(bench, [old])
    assert old.count == 6


async def test_a_downgrade_that_is_not_appended_leaves_the_sessions_running() -> None:
    bench, old, (member,) = await mixed_group(1)
    bench.log.fail_with = ErrorCode.NOT_ENOUGH_REPLICAS
    assert now(member.ask(epoch=-1)).error_code
    bench.log.fail_with = None
    go_on(bench, [old], rounds=70)
    assert (await bench.list(), old.count) == (CLASSIC, 6)


async def test_the_join_deadline_of_a_consumer_group_ends_with_its_downgrade() -> None:
    bench, old, (first,) = await mixed_group(1)
    second = Member(bench, "second", "t", "u")
    second.heartbeat()
    assert bench.heartbeat(old.member_id, old.generation_id) == ErrorCode.REBALANCE_IN_PROGRESS
    second.leave()
    first.leave()
    go_on(bench, [old], rounds=REBALANCE_MS // 1_000 - 1)
    Member(bench, "third", "t", "u").heartbeat()
    bench.time.pass_ms(2_000)
    assert bench.heartbeat(old.member_id, old.generation_id) == ErrorCode.REBALANCE_IN_PROGRESS


async def test_an_upgrade_after_an_interrupted_rebalance_leaves_partitions_with_their_owner() -> None:
    bench = await started()
    old = ClassicConsumer(bench, "t", is_cooperative=True)
    go_on(bench, [old])
    protocols = bench.group().members[old.member_id].protocols
    assert now(bench.join(old.member_id, protocols=protocols)).error_code == ErrorCode.NONE
    bench.join_known(protocols=protocols)  # Before the leader has sent its assignment.
    new = Member(bench, "a", "t")
    assert new.heartbeat() == ErrorCode.NONE
    assert (old.count, new.count) == (3, 0)
