"""A static member's return causes a rebalance if, and only if, the assignment is outdated."""

import struct

import pytest

from broker.coordinator.groups.classic.classic_group import GroupState
from protocol.errors import ErrorCode
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment as Assignment
from protocol.messages.consumer_protocol import ConsumerProtocolSubscription as Subscription
from protocol.schema import encode
from tests.unit.broker.coordinator.groups.bench import DELAY_MS, PARTITION, consumer, is_parked, now, started

ALL = [0, 1, 2]


def assignment(version=0, **partitions):
    topics = [Assignment.TopicPartition(topic=name, partitions=each) for name, each in partitions.items()]
    return struct.pack(">h", version) + encode(Assignment(assigned_partitions=topics, user_data=b"state"), 0)


FIRST, SECOND = assignment(t=[0, 1]), assignment(t=[2], u=ALL)


async def start_group(assignments=(FIRST, SECOND), protocols=None, **options):
    """Returns the bench and the id of the leader, which is i0."""
    bench = await started()
    protocols = protocols or consumer("t", "u")
    joins = [bench.join(instance_id=each, protocols=protocols, **options) for each in ("i0", "i1")]
    bench.time.pass_ms(2 * DELAY_MS)
    ids = [now(each).member_id for each in joins]
    now(bench.sync(ids[0], 1, dict(zip(ids, assignments, strict=True))))
    now(bench.sync(ids[1], 1))
    return bench, ids[0]


def rebalances(bench, protocols, instance_id="i1", **options):
    answer = bench.join(instance_id=instance_id, protocols=protocols, **options)
    if bench.group().state is GroupState.STABLE:
        assert (now(answer).error_code, now(answer).generation_id) == (0, 1)
        return False
    assert is_parked(answer)
    return True


@pytest.mark.parametrize("has_failed_over", [False, True])
@pytest.mark.parametrize("topics", [("t", "u", "v"), ("t", "u", "missing"), ("t",), ("v",), ()])
async def test_other_topics_reach_the_leader(topics, has_failed_over):
    bench, leader = await start_group()
    if has_failed_over:
        await bench.fail_over()
    assert rebalances(bench, consumer(*topics))
    assert "the topics of i1 have changed" in bench.group().last_rebalance[1]
    assert bench.heartbeat(leader, 1) == ErrorCode.REBALANCE_IN_PROGRESS
    joined = now(bench.join(leader, instance_id="i0", protocols=consumer("t", "u")))
    assert (joined.generation_id, joined.skip_assignment) == (2, False)
    assert joined.members[1].metadata == consumer(*topics)[0][1]
    bench.assert_log_says_the_same()


@pytest.mark.parametrize("instance_id", ["i0", "i1"])
async def test_a_partition_without_an_owner_causes_a_rebalance(instance_id):
    bench, _ = await start_group()
    bench.create_topic("v", 4)
    assert not rebalances(bench, consumer("t", "u"), instance_id)
    bench.create_topic("u", 4)
    assert rebalances(bench, consumer("t", "u"), instance_id)
    assert "u-3 has no owner" in bench.group().last_rebalance[1]


@pytest.mark.parametrize(
    ("assignments", "expected"),
    [
        ((FIRST, b""), True),
        ((assignment(t=ALL, u=ALL), b""), False),
        ((assignment(3, t=[0, 1]), assignment(9, t=[2], u=ALL) + b"later fields"), False),
        ((assignment(3, t=[0, 1]), assignment(9, t=[2]) + b"later fields"), True),
        ((FIRST, b"unreadable"), False),
        ((FIRST, b"\x00"), False),
    ],
)
async def test_assignments_of_any_version_count_unless_one_is_unreadable(assignments, expected):
    bench, _ = await start_group(assignments)
    assert rebalances(bench, consumer("t", "u")) is expected


async def test_a_restart_changes_all_of_a_subscription_but_its_topics():
    owned = [Subscription.TopicPartition(topic="t", partitions=[2])]
    running = Subscription(topics=["t", "u", "missing"], user_data=b"old", owned_partitions=owned, generation_id=7)
    restarted = Subscription(topics=["missing", "u", "t", "u"], user_data=None, rack_id="other")
    bench, _ = await start_group(protocols=[("sticky", b"\x00\x02" + encode(running, 2))])
    assert not rebalances(bench, [("sticky", b"\x00\x03" + encode(restarted, 3)), *consumer("v")])


async def test_metadata_that_is_no_subscription_is_not_compared():
    bench, _ = await start_group(protocol_type="connect")
    assert not rebalances(bench, consumer("v"), protocol_type="connect")
    bench, _ = await start_group()
    assert not rebalances(bench, [("range", b"unreadable")])


@pytest.mark.parametrize("knows_its_id", [False, True])
async def test_the_next_coordinator_notices_the_change_and_fences_nobody(knows_its_id):
    bench, leader = await start_group()
    answer = bench.join(instance_id="i1", protocols=consumer("t"))
    now(bench.join(leader, instance_id="i0", protocols=consumer("t", "u")))
    await bench.fail_over()
    assert rebalances(bench, consumer("t"), member_id=now(answer).member_id if knows_its_id else "")


async def test_a_repeated_join_does_not_hide_the_change():
    bench, _ = await start_group()
    bench.log.is_held = True
    for _ in range(2):
        bench.join(instance_id="i1", protocols=consumer("t"))
    assert bench.group().state is GroupState.STABLE
    bench.log.is_held = False
    bench.log.advance(PARTITION)
    assert bench.group().state is GroupState.PREPARING_REBALANCE
    await bench.fail_over()
    assert rebalances(bench, consumer("t"))
