"""Single changes to a running application. The checks of `Deployment` apply to all of them."""

import pytest

from broker.coordinator.groups.classic.growth_rebalances import LEADER_WAIT_MS
from protocol.errors import ErrorCode
from tests.unit.broker.coordinator.groups.deployments.consumers import (
    AIOKAFKA,
    COOPERATIVE,
    JAVA,
    KAFKA_GO,
    KAFKAJS,
    LIBRDKAFKA,
    SARAMA,
    Settings,
)
from tests.unit.broker.coordinator.groups.deployments.deployment import Deployment
from tests.unit.broker.coordinator.groups.deployments.records import RETENTION_S


async def deploy(count=2, *, is_static=False, **settings):
    deployment = Deployment()
    for slot in range(count):
        deployment.deploy(slot, Settings(instance_id=f"i{slot}" if is_static else None, **settings))
    await deployment.settle()
    return deployment


async def restart_in_turn(deployment, **changes):
    for slot in list(deployment.settings):
        deployment.restart(slot, **changes)
        await deployment.run(5)


def list_owned(deployment):
    return {slot: set(consumer.positions) for slot, consumer in deployment.running.items()}


def count_owned(deployment):
    return sum(map(len, list_owned(deployment).values()))


# ---- added partitions


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
async def test_added_partitions_are_read_from_their_beginning(protocol):
    deployment = await deploy(protocol=protocol)
    deployment.add_partitions("t")
    await deployment.settle()


async def test_an_upgrade_by_static_members_assigns_added_partitions():
    deployment = await deploy(is_static=True)
    deployment.add_partitions("t")
    await restart_in_turn(deployment, protocol="consumer")
    await deployment.run(10)
    assert count_owned(deployment) == 5


@pytest.mark.parametrize("has_moved", [False, True])
async def test_a_group_whose_leader_has_restarted_gets_added_partitions(has_moved):
    deployment = await deploy(is_static=True, library=AIOKAFKA, metadata_age_s=2)
    await restart_in_turn(deployment)
    if has_moved:
        deployment.move_coordinator()
    deployment.add_partitions("t")
    # The next coordinator cannot tell that the leader has restarted, so it waits for the leader first.
    await deployment.run(15 + has_moved * LEADER_WAIT_MS // 1000)
    assert count_owned(deployment) == 5
    assert deployment.bench.group().generation_id == 2


@pytest.mark.parametrize("library", [JAVA, LIBRDKAFKA, AIOKAFKA, KAFKA_GO], ids=lambda each: each.name)
async def test_added_partitions_cost_one_rebalance(library):
    deployment = await deploy(library=library)
    deployment.add_partitions("t")
    await deployment.run(3 * LEADER_WAIT_MS // 1000)
    assert count_owned(deployment) == 5
    assert deployment.bench.group().generation_id == 2


async def test_added_partitions_cost_static_members_one_rebalance_after_the_coordinator_has_moved():
    deployment = await deploy(is_static=True, library=JAVA)
    deployment.move_coordinator()
    await deployment.run(5)
    deployment.add_partitions("t")
    await deployment.run(2 * LEADER_WAIT_MS // 1000)
    assert count_owned(deployment) == 5
    assert deployment.bench.group().generation_id == 2


async def test_a_downgraded_group_gets_added_partitions():
    deployment = await deploy(is_static=True, protocol="consumer", metadata_age_s=2)
    await restart_in_turn(deployment, protocol="classic")
    deployment.add_partitions("t")
    await deployment.run(15)
    assert count_owned(deployment) == 5


# ---- a join has all settings


async def test_a_static_member_drops_its_pattern():
    deployment = await deploy(is_static=True, protocol="consumer", pattern="[tu]")
    deployment.restart(0, pattern=None, topics=("u",))
    await deployment.settle()


@pytest.mark.parametrize("protocol", ["consumer", "classic"])
async def test_a_static_member_drops_its_server_assignor_and_keeps_its_partitions(protocol):
    deployment = await deploy(is_static=True, protocol="consumer", server_assignor="range")
    before = list_owned(deployment)
    deployment.restart(0, protocol=protocol, server_assignor=None)
    await deployment.settle()
    assert list_owned(deployment) == before
    assert deployment.bench.shard.consumer.groups["g"].assignors == {"range": 1}


async def test_static_members_keep_their_partitions_through_an_upgrade():
    deployment = await deploy(is_static=True, topics=("t", "u"))
    before = list_owned(deployment)
    await restart_in_turn(deployment, protocol="consumer")
    await deployment.settle()
    assert list_owned(deployment) == before


async def test_a_longer_session_applies_from_the_join():
    deployment = await deploy(is_static=True)
    deployment.restart(0, session_s=120)
    await deployment.settle()
    assert deployment.bench.group().generation_id == 1


async def test_a_static_member_does_not_conflict_with_its_own_earlier_assignor():
    deployment = await deploy(1, is_static=True)
    deployment.restart(0, assignors=(COOPERATIVE,))
    await deployment.settle()
    assert deployment.rejections == []


async def test_a_static_member_that_returns_during_a_rebalance_is_not_fenced_by_the_next_coordinator():
    deployment = await deploy(1, is_static=True)
    deployment.restart(0, assignors=("roundrobin", "range"))
    await deployment.run(1)
    deployment.move_coordinator()
    await deployment.settle()
    assert deployment.rejections == []


# ---- assignors after a reload


@pytest.mark.parametrize("has_upgraded", [False, True])
async def test_a_member_with_the_second_assignor_joins_after_a_reload(has_upgraded):
    deployment = await deploy(is_static=True, assignors=("range", COOPERATIVE))
    deployment.move_coordinator()
    await deployment.run(5)
    if has_upgraded:
        deployment.restart(0, protocol="consumer")
        await deployment.settle()
    deployment.deploy(2, Settings(assignors=(COOPERATIVE,)))
    await deployment.settle()
    assert deployment.rejections == []
    assert list_owned(deployment)[2]
    assert has_upgraded or deployment.bench.group().generation_id == 2


async def test_a_newcomer_without_a_common_assignor_is_rejected_without_a_rebalance():
    deployment = await deploy()
    deployment.move_coordinator()
    await deployment.run(5)
    deployment.deploy(2, Settings(assignors=(COOPERATIVE,)))
    await deployment.run(200)
    assert set(deployment.rejections) == {(2, ErrorCode.INCONSISTENT_GROUP_PROTOCOL)}
    assert deployment.bench.group().generation_id == 1


# ---- protocols


async def test_a_cooperative_group_with_user_data_upgrades():
    deployment = await deploy(library=LIBRDKAFKA, assignors=(COOPERATIVE,))
    await restart_in_turn(deployment, protocol="consumer")
    await deployment.settle()
    assert deployment.rejections == []


@pytest.mark.parametrize("second", range(1, 8))
async def test_a_sync_after_a_change_of_protocol_may_name_the_earlier_assignor(second):
    """The members prefer different assignors, and the group is upgraded and downgraded while they rebalance."""
    deployment = await deploy(assignors=("range", "roundrobin"))
    deployment.deploy(2, Settings(assignors=("roundrobin", "range")))
    await deployment.run(second)
    deployment.deploy(3, Settings(protocol="consumer"))
    await deployment.settle()
    deployment.restart(2)
    await deployment.run(second)
    deployment.restart(3, protocol="classic")
    await deployment.settle()
    assert deployment.rejections == []


async def test_a_removed_member_rejoins_a_group_that_was_downgraded_meanwhile():
    deployment = await deploy()
    deployment.restart(0, protocol="consumer")
    await deployment.settle()
    deployment.pause(0, 60)
    await deployment.run(60)
    await deployment.settle()
    assert deployment.rejections == []


async def test_offsets_outlive_a_move_to_assign():
    deployment = await deploy()
    await restart_in_turn(deployment, protocol="assign")
    await deployment.run(RETENTION_S - 20)
    deployment.remove(0)
    deployment.remove(1)
    await deployment.run(60)
    assert len(deployment.bench.offsets()) == 3


# ---- the coordinator's own actions


async def test_two_static_members_that_restart_at_once_after_a_reload_do_not_stop_the_third():
    deployment = await deploy(3, is_static=True, library=LIBRDKAFKA, assignors=("range", "roundrobin"), session_s=45)
    deployment.move_coordinator()
    await deployment.run(5)
    for slot in (0, 1):
        deployment.restart(slot, assignors=("roundrobin",))
    await deployment.run(20)
    assert (count_owned(deployment), deployment.rejections) == (3, [])


@pytest.mark.parametrize("offsets", ["never", "elsewhere"])
@pytest.mark.parametrize("library", [AIOKAFKA, KAFKA_GO, KAFKAJS], ids=lambda each: each.name)
async def test_a_group_without_commits_keeps_its_backlog_when_its_topic_grows(library, offsets):
    deployment = await deploy(1, is_static=library.has_static_members, library=library, offsets=offsets, backlog=20)
    await restart_in_turn(deployment)
    await deployment.settle()
    before = deployment.find_progress()
    deployment.add_partitions("t")
    await deployment.run(LEADER_WAIT_MS // 1000 + 20)
    assert deployment.find_progress() == before


async def test_a_group_without_commits_keeps_its_backlog_when_another_topic_is_recreated():
    deployment = await deploy(1, library=KAFKAJS, topics=("t", "u"), offsets="never", backlog=20)
    deployment.delete_topic("u")
    deployment.add_partitions("u", 3)
    await deployment.settle()
    assert deployment.bench.group().generation_id == 1


@pytest.mark.parametrize("has_moved", [False, True])
async def test_a_group_that_reads_nothing_yet_gets_the_topic_that_it_waits_for(has_moved):
    deployment = await deploy(library=KAFKA_GO, topics=("t", "new"), offsets="never")
    deployment.add_partitions("new")
    if has_moved:
        deployment.move_coordinator()
    await deployment.settle()
    assert count_owned(deployment) == 5


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
@pytest.mark.parametrize("second", range(5))
async def test_a_consumer_that_finds_the_start_of_a_recreated_topic_repeats_no_record(protocol, second):
    deployment = await deploy(1, library=LIBRDKAFKA, protocol=protocol)
    deployment.delete_topic("t")
    await deployment.run(second)
    deployment.add_partitions("t", 3)
    await deployment.settle()


@pytest.mark.parametrize("has_moved", [False, True])
async def test_a_recreated_topic_with_fewer_partitions_gets_owners_when_it_grows(has_moved):
    deployment = await deploy(library=KAFKA_GO)
    deployment.delete_topic("t")
    if has_moved:
        deployment.move_coordinator()
        await deployment.run(5)
    deployment.add_partitions("t", 1)
    await deployment.settle()
    deployment.add_partitions("t")
    await deployment.settle()
    assert count_owned(deployment) == 3


async def test_a_job_that_starts_after_a_crash_and_commits_epoch_0_repeats_no_record():
    deployment = await deploy(1, library=SARAMA)
    settings = deployment.settings[0]
    deployment.remove(0)
    deployment.crash()
    deployment.deploy(0, settings, down_s=5)
    await deployment.settle()
