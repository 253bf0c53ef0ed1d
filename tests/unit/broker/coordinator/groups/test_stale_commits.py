"""A topic is deleted and created again while a group reads it."""

import pytest

from broker.coordinator.groups.classic.rebalances import RESET_WAIT_MS
from broker.coordinator.groups.stale_commits import DEFAULT_START_MS
from protocol.errors import ErrorCode
from protocol.ids import Uuid
from protocol.messages.consumer_protocol import ConsumerProtocolAssignment
from protocol.versioned import encode_versioned
from tests.support.work import counted_lines
from tests.unit.broker.coordinator.groups.bench import DELAY_MS, PARTITION, T0, U0, consumer, now, started, subscription
from tests.unit.broker.coordinator.groups.consumer.member import Member
from tests.unit.broker.coordinator.groups.test_deleted_topics import create_again, id_of


def join(bench, *topics, member_id=None, version=0, assignor="range"):
    """Returns the id and generation of a member that is assigned the existing ones of its topics."""
    protocols = [(assignor, subscription(*topics, version=version))]
    joining = (
        bench.join(member_id=member_id, protocols=protocols) if member_id else bench.join_known(protocols=protocols)[1]
    )
    bench.time.pass_ms(DELAY_MS)
    member = now(joining).member_id, now(joining).generation_id
    existing = [name for name in topics if name in bench.image.topics.by_name]
    assigned = [ConsumerProtocolAssignment.TopicPartition(topic=name, partitions=[0, 1, 2]) for name in existing]
    assignment = encode_versioned(ConsumerProtocolAssignment(assigned_partitions=assigned), 0)
    assert now(bench.sync(*member, {member[0]: assignment})).error_code == ErrorCode.NONE
    return member


def delete(bench, name):
    topic_id = id_of(bench, name)
    bench.delete_topic(name)
    bench.coordinator.on_topics_deleted([(name, topic_id)])
    bench.time.pass_ms(0)


def create(bench, name, leader_epoch=1, partitions=3):
    bench.create_topic(name, partitions, leader_epoch=leader_epoch)
    bench.coordinator.on_topics_created(bench.image.offset)
    bench.time.pass_ms(0)


@pytest.mark.parametrize("fails_over", [False, True])
async def test_the_group_rebalances_only_at_the_creation_and_starts_the_new_topic_at_zero(fails_over):
    bench = await started()
    member = join(bench, "t", "u", "never-created")
    bench.commit({T0: 9}, *member)
    delete(bench, "t")
    if fails_over:
        await bench.fail_over()
    create(bench, "unrelated")
    assert bench.heartbeat(*member) == ErrorCode.NONE
    create(bench, "t")
    assert bench.heartbeat(*member) == ErrorCode.REBALANCE_IN_PROGRESS
    assert bench.commit_error({T0: 10}, *member) == ErrorCode.NONE
    bench.commit({T0: 10, U0: 3}, *member, leader_epoch=7)
    assert bench.offsets() == {T0: 0, U0: 3}
    assert now(bench.fetch({"t": [0]})).topics[0].partitions[0].committed_leader_epoch == -1
    member = join(bench, "t", "u", member_id=member[0])
    bench.commit({T0: 1}, *member)
    create(bench, "another")
    assert (bench.offsets(), bench.heartbeat(*member)) == ({T0: 1, U0: 3}, ErrorCode.NONE)
    bench.assert_log_says_the_same()


async def test_deletion_and_creation_in_one_metadata_update():
    bench = await started()
    member, earlier = join(bench, "t"), id_of(bench)
    bench.commit({T0: 9}, *member, topic_id=earlier)
    create_again(bench)
    bench.coordinator.on_topics_created(bench.image.offset)
    bench.coordinator.on_topics_deleted([("t", earlier)])
    bench.commit({T0: 10}, *member, topic_id=id_of(bench))
    bench.time.pass_ms(0)
    assert (bench.offsets(), bench.heartbeat(*member)) == ({T0: 0}, ErrorCode.REBALANCE_IN_PROGRESS)


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize("version", [0, 3])
async def test_the_rebalance_waits_for_all_deleted_topics(fails_over, version):
    bench = await started()
    member = join(bench, "t", "u", "v", version=version)
    delete(bench, "t")
    delete(bench, "v")
    if fails_over:
        await bench.fail_over()
    create(bench, "t")
    bench.commit({T0: 10, U0: 3}, *member)
    assert (bench.offsets(), bench.heartbeat(*member)) == ({T0: 0, U0: 3}, ErrorCode.NONE)
    create(bench, "v")
    assert bench.heartbeat(*member) == ErrorCode.REBALANCE_IN_PROGRESS


async def test_a_group_that_has_rebalanced_since_the_deletion_is_left_alone():
    bench = await started()
    member_id, _ = join(bench, "t", "u")
    delete(bench, "t")
    member = join(bench, "t", "u", member_id=member_id)
    create(bench, "t")
    bench.commit({T0: 10}, *member)
    assert (bench.offsets(), bench.heartbeat(*member)) == ({T0: 10}, ErrorCode.NONE)


async def test_a_stale_commit_leaves_an_offset_of_the_new_topic_as_it_is():
    bench = await started()
    member = join(bench, "t")
    delete(bench, "t")
    create(bench, "t")
    bench.commit({T0: 2}, *member, version=10, topic_id=id_of(bench))
    bench.commit({T0: 10}, *member, topic_id=id_of(bench))
    assert bench.offsets() == {T0: 2}


async def test_a_new_coordinator_accepts_an_unreadable_assignment():
    bench = await started()
    (member_id,), generation_id = bench.stable(protocols=consumer("t"))
    delete(bench, "t")
    await bench.fail_over()
    assert bench.heartbeat(member_id, generation_id) == ErrorCode.NONE


@pytest.mark.parametrize(
    ("assignor", "expected"), [("range", ErrorCode.NONE), ("cooperative-sticky", ErrorCode.REBALANCE_IN_PROGRESS)]
)
async def test_a_group_without_commits_and_with_an_unreadable_assignment_may_have_positions(assignor, expected, caplog):
    bench = await started()
    (member_id,), generation_id = bench.stable(protocols=[(assignor, subscription("t", "u", version=3))])
    delete(bench, "t")
    create(bench, "t")
    assert bench.heartbeat(member_id, generation_id) == expected
    assert "ERROR" not in caplog.text


@pytest.mark.parametrize("is_assigned", [False, True])
async def test_a_rebalance_in_progress_is_not_disturbed(is_assigned, caplog):
    bench = await started()
    if is_assigned:
        join(bench, "t")
    bench.join_known(protocols=consumer("t", "u"))
    bench.time.pass_ms(DELAY_MS)
    before = bench.group().state, bench.group().last_rebalance
    delete(bench, "t")
    create(bench, "t")
    assert (bench.group().state, bench.group().last_rebalance) == before
    assert "ERROR" not in caplog.text


async def test_that_a_group_commits_is_stored_once_and_only_if_its_own_topic_is_deleted():
    bench = await started()
    bench.commit({T0: 9}, *join(bench, "t", "u", "v"))
    counts = [bench.log.partition(PARTITION).end_offset]
    for name in ("t1", "u", "v"):
        delete(bench, name)
        counts.append(bench.log.partition(PARTITION).end_offset)
    assert [each - counts[0] for each in counts[1:]] == [0, 1, 1]


async def test_no_epoch_is_proof_if_the_deleted_epochs_are_forgotten_or_the_partition_is_missing():
    bench = await started()
    assert not bench.image.topics.list_raised_epochs("t", 0)
    delete(bench, "t")
    assert not bench.image.topics.list_raised_epochs("t", 0)
    create(bench, "t")
    assert [list(bench.image.topics.list_raised_epochs("t", index)) for index in (2, 3)] == [[1], []]


async def test_another_topic_makes_no_group_rebalance():
    bench = await started()
    member = join(bench, "u")
    delete(bench, "t")
    create(bench, "t")
    assert bench.heartbeat(*member) == ErrorCode.NONE


async def test_only_that_rebalance_waits_for_offset_resets_to_end():
    bench = await started()
    member_id, generation_id = join(bench, "t")
    delete(bench, "t")
    create(bench, "t")
    bench.commit({("t", index): 10 for index in range(3)}, member_id, generation_id)
    bench.time.pass_ms(RESET_WAIT_MS)
    joining = bench.join(member_id=member_id, protocols=consumer("t"))
    bench.time.pass_ms(RESET_WAIT_MS - 1)
    assert not joining.done()
    bench.time.pass_ms(1)
    assert now(joining).generation_id == 2
    assert now(bench.join(member_id=member_id, protocols=consumer("t", "u"))).generation_id == 3


@pytest.mark.parametrize("uncommitted", [T0, U0])
async def test_it_does_not_wait_if_a_partition_would_start_at_the_end(uncommitted):
    bench = await started()
    member = join(bench, "t", "u")
    delete(bench, "t")
    create(bench, "t")
    partitions = {(name, index) for name in "tu" for index in range(3)}
    bench.commit(dict.fromkeys(partitions - {uncommitted}, 10), *member)
    assert now(bench.join(member_id=member[0], protocols=consumer("t", "u"))).generation_id == 2


async def test_the_consumer_protocol_withholds_only_the_new_partitions_that_have_an_offset():
    bench = await started()
    member = Member(bench, "a", "t", "u")
    member.heartbeat()
    everything = member.owned
    delete(bench, "t")
    create(bench, "t")
    bench.time.pass_ms(RESET_WAIT_MS)
    member.heartbeat()
    bench.commit({T0: 10, U0: 3}, "a", member.epoch)
    for pause_ms in (RESET_WAIT_MS, RESET_WAIT_MS - 1):
        bench.time.pass_ms(pause_ms)
        member.heartbeat()
        assert member.owned == everything - {T0}
    bench.time.pass_ms(1)
    member.heartbeat()
    assert (member.owned, bench.offsets()) == (everything, {T0: 0, U0: 3})
    bench.assert_log_says_the_same()


@pytest.mark.parametrize("version", [0, 2, 3])
@pytest.mark.parametrize(("topics", "expected"), [("t", ErrorCode.REBALANCE_IN_PROGRESS), ("tu", ErrorCode.NONE)])
async def test_a_group_without_commits_rebalances_only_if_it_has_no_other_topic(topics, expected, version):
    bench = await started()
    member = join(bench, *topics, version=version)
    delete(bench, "t")
    create(bench, "t", partitions=4)
    assert bench.heartbeat(*member) == expected


@pytest.mark.parametrize(
    ("version", "pause_ms", "expected"),
    [(0, 0, ErrorCode.REBALANCE_IN_PROGRESS), (0, DEFAULT_START_MS, ErrorCode.NONE), (3, 0, ErrorCode.NONE)],
)
async def test_a_group_without_commits_keeps_its_valid_positions_in_a_topic_that_was_recreated_earlier(
    version, pause_ms, expected
):
    bench = await started()
    member = join(bench, "t", "u", version=version)
    delete(bench, "t")
    create(bench, "t")
    for _ in range(0, pause_ms, 5000):
        bench.time.pass_ms(5000)
        bench.heartbeat(*member)
    delete(bench, "u")
    create(bench, "u")
    assert bench.heartbeat(*member) == expected


@pytest.mark.parametrize(
    ("version", "first_epoch", "sent_epoch", "stored"),
    [(0, 3, -1, 10), (2, 3, 0, 10), (0, 3, 2, 0), (0, 3, 3, 10), (3, 3, 0, 0), (3, 0, 0, 10)],
)
async def test_a_spared_group_that_begins_to_commit_is_corrected_only_on_proof(
    version, first_epoch, sent_epoch, stored
):
    bench = await started()
    bench.create_topic("t", leader_epoch=2)
    member = join(bench, "t", "u", version=version)
    delete(bench, "t")
    create(bench, "t", first_epoch)
    bench.commit({T0: 10}, *member, leader_epoch=sent_epoch)
    create(bench, "unrelated")
    assert (bench.offsets(), bench.heartbeat(*member)) == ({T0: stored}, ErrorCode.NONE)


@pytest.mark.parametrize(
    ("current_epoch", "sent_epoch", "stored"), [(4, 2, 0), (4, 3, 10), (4, 4, 10), (4, 5, 0), (4, -1, 0), (1, 1, 0)]
)
async def test_a_commit_with_an_epoch_that_only_the_new_topic_has_is_stored_as_it_is(current_epoch, sent_epoch, stored):
    bench = await started()
    bench.create_topic("t", leader_epoch=2)
    member = join(bench, "t")
    bench.commit({T0: 40}, *member, leader_epoch=2)
    delete(bench, "t")
    create(bench, "t", current_epoch)
    bench.commit({T0: 10}, *member, leader_epoch=sent_epoch)
    assert bench.offsets() == {T0: stored}


async def test_a_new_epoch_is_no_proof_where_the_old_position_had_no_epoch():
    bench = await started()
    member = join(bench, "t")
    has_read, set_by_a_tool, never_committed = (("t", index) for index in range(3))
    bench.commit({has_read: 40}, *member, leader_epoch=0)
    bench.commit({set_by_a_tool: 40}, *member, leader_epoch=-1)
    delete(bench, "t")
    create(bench, "t")
    bench.commit(dict.fromkeys((has_read, set_by_a_tool, never_committed), 50), *member, leader_epoch=1)
    assert bench.offsets() == {has_read: 50, set_by_a_tool: 0, never_committed: 0}


@pytest.mark.parametrize("fails_over", [False, True])
async def test_members_that_validate_their_positions_keep_them_and_are_judged_by_leader_epoch(fails_over):
    bench = await started()
    member = join(bench, "t", "u", version=3)
    delete(bench, "t")
    if fails_over:
        await bench.fail_over()
    create(bench, "t")
    assert bench.heartbeat(*member) == ErrorCode.NONE
    for offset, leader_epoch, stored in [(10, 0, 0), (4, 1, 4), (10, 0, 4), (6, -1, 6)]:
        bench.commit({T0: offset}, *member, leader_epoch=leader_epoch, topic_id=id_of(bench))
        bench.time.pass_ms(0)
        assert (bench.offsets(), bench.heartbeat(*member)) == ({T0: stored}, ErrorCode.NONE)


@pytest.mark.parametrize(("sent", "stored"), [(0, [-1, 0]), (1, [1, 1])])
async def test_leader_epoch_zero_means_none_in_a_recreated_topic(sent, stored):
    bench = await started()
    delete(bench, "t")
    create(bench, "t")
    bench.commit({T0: 90, U0: 3}, leader_epoch=sent)
    topics = now(bench.fetch({"t": [0], "u": [0]})).topics
    assert [each.partitions[0].committed_leader_epoch for each in topics] == stored
    bench.assert_log_says_the_same()


async def test_a_group_whose_offsets_went_with_an_earlier_deletion_rebalances():
    bench = await started()
    member = join(bench, "t", "u", "v", version=3)
    bench.commit({T0: 9}, *member)
    for change in (delete, create):
        change(bench, "t")
        change(bench, "v")
    assert bench.heartbeat(*member) == ErrorCode.REBALANCE_IN_PROGRESS


def fetch_first_offsets(bench):
    return [each.partitions[0].committed_offset for each in now(bench.fetch({"t": [0], "u": [0]})).topics]


async def test_only_the_next_generation_starts_the_new_topic_at_zero_without_a_commit():
    bench = await started()
    member_id, _ = join(bench, "t")
    delete(bench, "t")
    create(bench, "t")
    join(bench, "t", member_id=member_id)
    assert (fetch_first_offsets(bench), bench.offsets()) == ([0, -1], {})
    join(bench, "t", "u", member_id=member_id)
    assert fetch_first_offsets(bench) == [-1, -1]


async def test_the_next_epoch_starts_the_new_topic_at_zero_for_a_limited_time():
    bench = await started()
    member = Member(bench, "a", "t", "u")
    member.heartbeat()
    delete(bench, "t")
    create(bench, "t")
    for expected in ([0, -1], [0, -1], [-1, -1]):
        bench.time.pass_ms(DEFAULT_START_MS // 3)
        member.heartbeat()
        assert fetch_first_offsets(bench) == expected


@pytest.mark.parametrize(("is_stopped", "expected"), [(False, 0), (True, -1)])
async def test_a_group_that_rebalanced_meanwhile_starts_at_zero_too_unless_it_was_stopped(is_stopped, expected):
    bench = await started()
    member_id, _ = join(bench, "t", "u")
    delete(bench, "t")
    join(bench, "t", "u", member_id=member_id)
    if is_stopped:
        bench.leave((member_id, None))
    create(bench, "t")
    join(bench, "t", "u", member_id=None if is_stopped else member_id)
    assert fetch_first_offsets(bench) == [expected, -1]


async def test_a_later_deletion_does_not_make_validated_positions_stale_again():
    bench = await started()
    member = join(bench, "t", "u", version=3)
    delete(bench, "t")
    create(bench, "t")
    delete(bench, "u")
    bench.commit({T0: 4}, *member, leader_epoch=1, topic_id=id_of(bench))
    assert bench.offsets() == {T0: 4}


async def test_a_tool_that_asks_before_the_members_does_not_change_where_they_start():
    bench = await started()
    member_id, _ = join(bench, "t", "u")
    delete(bench, "t")
    join(bench, "t", "u", member_id=member_id)
    create(bench, "t")
    fetch_first_offsets(bench)
    join(bench, "t", "u", member_id=member_id)
    assert fetch_first_offsets(bench) == [0, -1]


@pytest.mark.parametrize(
    ("version", "partitions", "expected"),
    [(3, 3, ErrorCode.NONE), (3, 4, ErrorCode.REBALANCE_IN_PROGRESS), (2, 3, ErrorCode.REBALANCE_IN_PROGRESS)],
)
async def test_a_cooperative_group_without_commits_rebalances_unless_it_finds_the_topic(version, partitions, expected):
    bench = await started()
    member = join(bench, "t", "u", version=version, assignor="cooperative-sticky")
    delete(bench, "t")
    create(bench, "t", partitions=partitions)
    assert bench.heartbeat(*member) == expected


@pytest.mark.parametrize(("earlier", "stored"), [(9, 0), (-1, -1)])
async def test_a_committed_reset_stores_the_start_only_for_a_group_that_commits_offsets(earlier, stored):
    bench = await started()
    member = join(bench, "t")
    bench.commit({T0: earlier}, *member)
    delete(bench, "t")
    create(bench, "t")
    bench.commit({T0: -1}, *member)
    assert bench.offsets() == {T0: stored}
    join(bench, "t", member_id=member[0])
    assert fetch_first_offsets(bench) == [0, -1]


async def test_deleting_more_topics_adds_no_work_for_each_group():
    bench = await started()
    join(bench, "t", "u")

    def count_lines(count):
        with counted_lines("broker.coordinator.groups.stale_commits") as lines:
            bench.coordinator.on_topics_deleted([(f"other{n}", Uuid(n.to_bytes(16))) for n in range(count)])
        return lines.total()

    assert count_lines(500) == count_lines(5) > 0
