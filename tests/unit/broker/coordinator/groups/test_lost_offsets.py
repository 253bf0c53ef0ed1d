"""Which groups rebalance after a topic has lost records. tests/faults/power has the corrections of their offsets."""

import pytest

from protocol.errors import ErrorCode
from protocol.extensions.log_recovery import Loss
from protocol.ids import TopicPartition
from protocol.messages.consumer_protocol import ConsumerProtocolSubscription as Subscription
from protocol.versioned import encode_versioned
from tests.unit.broker.coordinator.groups.bench import SESSION_MS, T0, now, started
from tests.unit.broker.coordinator.groups.consumer.member import Member
from tests.unit.broker.coordinator.groups.test_stale_commits import create, delete, join


async def lose_records(*topics, commits, offset=9, leader_epoch=-1, empty=(), ago_ms=0, is_held=False, **options):
    """All three partitions of the topic t continue at offset 5."""
    bench = await started()
    member = join(bench, "t", *topics, **options)
    for index in range(commits):
        bench.commit({("t", index): offset}, *member, leader_epoch=leader_epoch)
    bench.empty_partitions.update(empty)
    bench.log.is_held = is_held
    loss = Loss(leader_epoch=1, end_offset=5, time_ms=bench.time.wall_ms() - ago_ms)
    bench.losses.by_topic["t"], bench.losses.latest_ms = dict.fromkeys(range(3), (loss,)), loss.time_ms
    for listener in bench.losses.listeners:
        listener({TopicPartition("t", index) for index in range(3)})
    bench.time.pass_ms(0)
    return bench, member


def await_rebalance(bench, member):
    """Returns after how many milliseconds it begins, or None."""
    for passed_ms in range(0, 60_000, 1000):
        if error := bench.heartbeat(*member):
            assert error == ErrorCode.REBALANCE_IN_PROGRESS
            return passed_ms
        bench.time.pass_ms(1000)
    return None


@pytest.mark.parametrize(
    ("version", "commits", "delay_ms"),
    [(3, 0, None), (3, 2, None), (3, 3, 0), (2, 0, None), (2, 2, SESSION_MS), (2, 3, 0)],
)
async def test_only_a_group_with_all_offsets_rebalances_at_once(version, commits, delay_ms):
    assert await_rebalance(*await lose_records(commits=commits, version=version)) == delay_ms


async def test_the_wait_ends_with_the_last_missing_offset_and_its_commits_count_as_old():
    bench, member = await lose_records(commits=2)
    bench.commit({T0: 12, ("t", 2): 8}, *member)
    assert await_rebalance(bench, member) == 1000
    assert bench.offsets() == {("t", index): 5 for index in range(3)}


async def test_a_group_that_has_rebalanced_by_itself_does_not_do_so_again():
    bench, (member_id, _) = await lose_records(commits=2)
    assert await_rebalance(bench, join(bench, "t", member_id=member_id)) is None


async def test_a_topic_that_is_deleted_during_the_wait_prevents_the_rebalance():
    bench, member = await lose_records("u", commits=2)
    delete(bench, "u")
    assert await_rebalance(bench, member) is None


async def test_a_first_commit_of_a_group_that_does_not_rebalance_is_stored_as_it_is():
    bench, member = await lose_records(commits=0)
    bench.commit({T0: 12}, *member)
    assert bench.offsets() == {T0: 12}


@pytest.mark.parametrize(
    ("commits", "stored", "delay_ms"), [(3, [5, 5, 5], 0), (1, [5, -1, -1], SESSION_MS), (0, [-1, -1, -1], None)]
)
async def test_the_reset_that_kafkajs_commits_neither_replaces_an_offset_nor_counts_as_one(commits, stored, delay_ms):
    bench, member = await lose_records(commits=commits)
    bench.commit({("t", index): -1 for index in range(3)}, *member)
    assert [each.committed_offset for each in now(bench.fetch({"t": [0, 1, 2]})).topics[0].partitions] == stored
    assert await_rebalance(bench, member) == delay_ms


async def test_the_next_generation_may_commit_a_reset():
    bench, (member_id, _) = await lose_records(commits=1)
    bench.commit({T0: -1}, *join(bench, "t", member_id=member_id), leader_epoch=0)
    assert now(bench.fetch({"t": [0]})).topics[0].partitions[0].committed_offset == -1


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize(("offset", "delay_ms"), [(4, None), (5, None), (6, SESSION_MS)])
async def test_a_group_that_lacks_an_offset_rebalances_only_if_it_has_read_lost_records(offset, delay_ms, fails_over):
    bench, member = await lose_records(commits=2, offset=offset)
    if fails_over:
        await bench.fail_over()
        bench.time.pass_ms(0)
    assert await_rebalance(bench, member) == delay_ms


async def test_a_reset_ends_at_the_surviving_end_if_the_last_commits_are_lost_too():
    bench, member = await lose_records(commits=1, offset=3)
    bench.commit({T0: -1}, *member)
    assert (bench.offsets(), await_rebalance(bench, member)) == ({T0: 5}, None)


async def test_a_cooperative_group_does_not_rebalance():
    assert await_rebalance(*await lose_records(commits=3, version=3, assignor="cooperative-sticky")) is None


@pytest.mark.parametrize("fails_over", [False, True])
async def test_a_group_that_validates_and_commits_leader_epochs_is_judged_by_those(fails_over):
    bench, member = await lose_records(commits=3, version=3, leader_epoch=0)
    for leader_epoch, stored in [(0, 5), (1, 12)]:
        bench.commit({T0: 12}, *member, leader_epoch=leader_epoch)
        assert bench.offsets()[T0] == stored
    if fails_over:
        await bench.fail_over()
    assert await_rebalance(bench, member) is None


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize(("assignor", "stored"), [("range", 12), ("cooperative-sticky", 5)])
async def test_epoch_0_is_not_suspect_in_a_later_eager_generation(assignor, stored, fails_over):
    bench, (member_id, _) = await lose_records(commits=1, offset=3, assignor=assignor)
    bench.time.pass_ms(1)
    member = join(bench, "t", member_id=member_id, assignor=assignor)
    if fails_over:
        await bench.fail_over()
    bench.commit({T0: 12}, *member, leader_epoch=0)
    assert bench.offsets() == {T0: stored}


async def test_epoch_0_stays_suspect_if_a_member_has_kept_partitions_with_another_cooperative_assignor():
    bench, (member_id, _) = await lose_records(commits=1, offset=3, assignor="stream")
    bench.time.pass_ms(1)
    kept = Subscription(topics=["t"], owned_partitions=[Subscription.TopicPartition(topic="t", partitions=[0])])
    generation_id = now(bench.join(member_id, protocols=[("stream", encode_versioned(kept, 3))])).generation_id
    now(bench.sync(member_id, generation_id))
    bench.commit({T0: 12}, member_id, generation_id, leader_epoch=0)
    assert bench.offsets() == {T0: 5}


async def test_epoch_0_stays_suspect_with_assign():
    bench, (member_id, _) = await lose_records(commits=1, offset=3)
    bench.time.pass_ms(1)
    bench.leave((join(bench, "t", member_id=member_id)[0], None))
    bench.commit({T0: 12}, leader_epoch=0)
    assert bench.offsets() == {T0: 5}


async def test_epoch_0_stays_suspect_with_the_consumer_protocol():
    bench, (member_id, _) = await lose_records(commits=1, offset=3)
    bench.leave((member_id, None))
    bench.time.pass_ms(1)
    member = Member(bench, "a", "t")
    member.heartbeat()
    bench.commit({T0: 12}, "a", member.epoch, leader_epoch=0)
    assert bench.offsets() == {T0: 5}


async def test_epoch_0_stays_suspect_while_the_old_generation_ends():
    bench, member = await lose_records(commits=1, offset=3)
    bench.time.pass_ms(1)
    bench.join_known()
    bench.commit({T0: 12}, *member, leader_epoch=0)
    assert bench.offsets() == {T0: 5}


async def test_epoch_0_stays_suspect_in_a_generation_that_began_before_the_coordinator_knew_of_the_loss():
    bench, member = await lose_records(commits=1, offset=3, ago_ms=1000)
    bench.commit({T0: 12}, *member, leader_epoch=0)
    assert bench.offsets() == {T0: 5}


async def test_an_empty_partition_gets_its_start_unless_the_group_commits_first():
    bench, member = await lose_records("u", commits=3, empty={("u", index): 7 for index in range(3)})
    bench.commit({("u", 0): 8}, *member)
    assert await_rebalance(bench, member) == 1000
    assert [bench.offsets()["u", index] for index in range(3)] == [8, 7, 7]
    bench.assert_log_says_the_same()


async def test_the_start_of_a_deleted_topic_is_not_stored_for_its_successor():
    bench, _ = await lose_records("u", "v", commits=3, empty={("u", 0): 7})
    bench.empty_partitions.clear()
    delete(bench, "v")
    delete(bench, "u")
    create(bench, "u")
    bench.time.pass_ms(2000)
    assert ("u", 0) not in bench.offsets()
