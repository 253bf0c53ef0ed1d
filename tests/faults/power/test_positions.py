"""Groups and idempotent producers continue at the surviving end of a log."""

import asyncio
from unittest.mock import patch

import pytest

from broker.coordinator.groups import lost_offsets
from broker.coordinator.share_state.values import Initialize, SharePartitionKey
from broker.coordinator.transactions.marker_sender import MarkerSender
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.errors import ErrorCode
from protocol.messages.consumer_protocol import ConsumerProtocolSubscription
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse
from protocol.versioned import encode_versioned
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.loop import WALL_START_MS
from tests.faults.simulation.power_cluster import WITHOUT_SYNCS, PowerCluster, try_commit
from tests.faults.simulation.transactional_producer import OLDER, MustAbortError
from tests.support.requests_in_memory import delete

sizes = pytest.mark.parametrize("size", [1, 3])


async def commit(cluster, offset, leader_epoch=-1, **member):
    group = cluster.group()
    while not await try_commit(group, offset, leader_epoch, **member):
        await asyncio.sleep(0.2)


async def committed(cluster):
    return (await cluster.group().awaited_offsets([0]))[0]


async def lose_50_of_60(cluster, offset=60, **member):
    await cluster.write([b"old"] * 10)
    cluster.write_back()
    await cluster.write([b"lost"] * 50)
    await commit(cluster, offset, **member)
    cluster.write_back("__consumer_offsets-0")
    await cluster.restart()
    await cluster.write([b"new"] * 100)


async def join(cluster, member_id="", topics=(TOPIC,)):
    coordinator = cluster.group().coordinator
    subscription = encode_versioned(ConsumerProtocolSubscription(topics=list(topics)), 0)
    protocols = [JoinGroupRequest.JoinGroupRequestProtocol(name="range", metadata=subscription)]
    request = JoinGroupRequest(
        group_id="billing",
        member_id=member_id,
        session_timeout_ms=60_000,
        rebalance_timeout_ms=60_000,
        protocol_type="consumer",
        protocols=protocols,
    )
    joined = await coordinator.ask(request, JoinGroupResponse, 3)
    request = SyncGroupRequest(group_id="billing", generation_id=joined.generation_id, member_id=joined.member_id)
    assert not (await coordinator.ask(request, SyncGroupResponse, 2)).error_code
    return {"member_id": joined.member_id, "generation_id_or_member_epoch": joined.generation_id}


@sizes
@pytest.mark.parametrize("clock_error_ms", [0, -3_600_000])
def test_an_offset_moves_back_once_whatever_the_clock_says(size, clock_error_ms, monkeypatch):
    cluster = PowerCluster(size)
    boot = cluster.boot

    async def boot_with_wrong_clocks():
        monkeypatch.setattr("tests.faults.simulation.loop.WALL_START_MS", WALL_START_MS + clock_error_ms)
        await boot()

    cluster.boot = boot_with_wrong_clocks

    async def test():
        await lose_50_of_60(cluster)
        assert await committed(cluster) == 10
        await cluster.until(lambda: "'billing' in events-0 from 60 to 10" in cluster.adjustments)
        await commit(cluster, 60)
        await cluster.restart(loses_power=False)
        assert await committed(cluster) == 60
        assert cluster.adjustments == ""

    cluster.run(test)


@sizes
@pytest.mark.parametrize("is_first_epoch", [True, False])
def test_a_late_commit_is_recognized_by_its_leader_epoch(size, is_first_epoch):
    cluster = PowerCluster(size)

    async def test():
        if not is_first_epoch:
            await cluster.restart(loses_power=False)
        epoch = cluster.partition(TOPIC).leader_epoch
        await lose_50_of_60(cluster, offset=5)
        assert await committed(cluster) == 5
        for _ in range(2):
            await commit(cluster, 60, epoch)
            assert await committed(cluster) == 10
        await commit(cluster, 60, cluster.partition(TOPIC).leader_epoch)
        assert await committed(cluster) == 60

    cluster.run(test)


@sizes
def test_a_surviving_member_without_epochs_has_to_rejoin(size):
    cluster = PowerCluster(size)

    async def test():
        member = await join(cluster)
        await lose_50_of_60(cluster, **member)
        await commit(cluster, 70, **member)
        assert await committed(cluster) == 10
        request = HeartbeatRequest(group_id="billing", generation_id=1, member_id=member["member_id"])
        response = await cluster.group().coordinator.ask(request, HeartbeatResponse, 2)
        assert response.error_code == ErrorCode.REBALANCE_IN_PROGRESS
        await commit(cluster, 70, **await join(cluster, member["member_id"]))
        assert await committed(cluster) == 70

    cluster.run(test)


def test_an_unclean_election_moves_an_offset_back():
    cluster = PowerCluster(3, {"min.insync.replicas": "1", "unclean.leader.election.enable": "true"})

    async def test():
        await delete(await cluster.connect(cluster.nodes[1]), TOPIC)
        await cluster.create(TOPIC, [1, 3])
        await cluster.write([b"old"] * 10)
        await cluster.stop(cluster.nodes[3])
        await cluster.write([b"lost"] * 50)
        await commit(cluster, 60)
        await cluster.stop(cluster.nodes[1])
        await cluster.boot(3)
        await cluster.write([b"new"] * 100)
        assert await committed(cluster) == 10

    cluster.run(test)


@sizes
@pytest.mark.parametrize("loses_power", [True, False])
def test_a_producer_may_skip_sequences_once_after_a_loss(size, loses_power):
    cluster = PowerCluster(size)

    async def write(sequence):
        result = await cluster.write([b"%d" % sequence], producer_id=7, producer_epoch=0, base_sequence=sequence)
        return None if result.error_code else result.base_offset

    async def test():
        assert [await write(each) for each in (0, 1)] == [0, 1]
        cluster.write_back()
        await cluster.restart(loses_power=loses_power)
        assert await write(1) == 1, "a surviving batch is a duplicate"
        assert await write(5) == (2 if loses_power else None)
        assert await write(9) is None
        await cluster.restart(loses_power=False)
        assert await write(9) is None

    cluster.run(test)


def test_a_queue_moves_back_although_the_leader_changes_again_before_a_worker_fetches():
    cluster = PowerCluster(3, {"min.insync.replicas": "1", "unclean.leader.election.enable": "true"})

    async def test():
        await delete(await cluster.connect(cluster.nodes[1]), TOPIC)
        await cluster.create(TOPIC, [1, 3])
        await cluster.create(SHARE_STATE_TOPIC, [2])
        await cluster.write([b"old"] * 10)
        await cluster.stop(cluster.nodes[3])
        await cluster.write([b"lost"] * 50)
        node = cluster.nodes[2].node
        key = SharePartitionKey("jobs", node.quorum.cache.image.topics.by_name[TOPIC].id, 0)
        assert not (await node.broker.services.share_persister.call(key, Initialize(1, 60))).error
        await cluster.stop(cluster.nodes[1])
        await cluster.boot(3)
        await cluster.write([b"new"] * 100)
        await cluster.boot(1)
        await cluster.until(lambda: len(cluster.partition(TOPIC).isr) == 2)
        await cluster.stop(cluster.nodes[3])
        await cluster.write([b"newer"])
        topic = ShareFetchRequest.FetchTopic(topic_id=key.topic_id, partitions=[ShareFetchRequest.FetchPartition()])
        limits = {"max_wait_ms": 2000, "min_bytes": 1, "max_records": 500, "batch_size": 500}
        request = ShareFetchRequest(group_id="jobs", member_id="worker", topics=[topic], **limits)
        response = await cluster.client().ask(cluster.nodes[1].host, request, ShareFetchResponse)
        (acquired,) = response.responses[0].partitions[0].acquired_records
        assert (acquired.first_offset, acquired.last_offset) == (10, 110)

    cluster.run(test)


def test_what_is_kept_about_old_positions_is_limited_and_expires(monkeypatch):
    monkeypatch.setattr(lost_offsets, "RECENT_MS", 30_000)
    monkeypatch.setattr(lost_offsets, "OLD_POSITIONS_MAX", 2)
    cluster = PowerCluster(1)

    async def test():
        await lose_50_of_60(cluster, **await join(cluster))
        assert await committed(cluster) == 10
        for group in map(cluster.group, "abca"):
            assert await try_commit(group, 5) and await try_commit(group, 60, 0)
            assert (await group.awaited_offsets([0]))[0] == 10
        lost = cluster.running[0].broker.groups.runtime.active_shard(0)._lost_offsets
        assert (len(lost._old_positions), len(lost._rebalances.by_group), lost.corrects_reads) == (2, 1, True)
        await asyncio.sleep(31)
        assert not (lost._old_positions or lost._rebalances.by_group)
        with patch.object(lost, "correct") as correct:
            assert await committed(cluster) == 10
        correct.assert_not_called()

    cluster.run(test)


def test_an_offset_moves_back_if_its_coordinator_loads_long_after_the_loss(monkeypatch):
    monkeypatch.setattr(lost_offsets, "RECENT_MS", 0)
    cluster = PowerCluster(1)

    async def test():
        await lose_50_of_60(cluster)
        for _ in range(2):
            assert await committed(cluster) == 10
            await asyncio.sleep(5)

    cluster.run(test)


def test_schemas_are_on_disk_when_they_are_acknowledged():
    cluster = PowerCluster(1, WITHOUT_SYNCS)

    async def test():
        await cluster.create("_schemas", [1])
        assert not await cluster.produce("_schemas", size=1)
        await cluster.restart()
        assert await cluster.read("_schemas") == [b"\0"]

    cluster.run(test)


def test_a_tool_that_always_sends_epoch_0_can_set_the_offset_of_a_new_group():
    cluster = PowerCluster(1)

    async def test():
        await cluster.restart()
        await cluster.write([b"new"] * 100)
        await commit(cluster, 100, 0)
        assert await committed(cluster) == 100

    cluster.run(test)


def test_a_stray_log_keeps_no_torn_topic_id_that_would_stop_apache_kafka():
    cluster = PowerCluster(1)

    async def test():
        disk = cluster.nodes[1].disk
        await cluster.write([b"kept"])
        disk.write_bytes(f"{cluster.leader_log(TOPIC).directory}/partition.metadata", b"")
        cluster.write_back()
        await cluster.restart()
        (stray,) = cluster.running[0].directories.stray_directories
        assert b"kept" in disk.read_bytes(f"{stray}/{0:020}.log")
        assert "partition.metadata" not in disk.list_dir(stray)

    cluster.run(test)


def test_a_transaction_without_a_generation_cannot_commit_an_old_position_before_the_rebalance():
    cluster = PowerCluster(1)

    async def test():
        member = await join(cluster)
        await lose_50_of_60(cluster, **member)
        producer = await cluster.transactional_producer(OLDER)
        with pytest.raises(MustAbortError, match="ILLEGAL_GENERATION"):
            await producer.commit_offsets("billing", {0: (110, -1)})
        await join(cluster, member["member_id"])
        await producer.commit_offsets("billing", {0: (20, -1)})
        await producer.end(is_commit=True)
        assert await committed(cluster) == 20

    cluster.run(test)


def test_a_transactional_producer_continues_if_only_aborted_records_are_lost():
    cluster = PowerCluster(1)

    async def test():
        producer = await cluster.transactional_producer(OLDER)
        await producer.send(0, [b"first"])
        await producer.end(is_commit=True)
        await producer.send(0, [b"aborted"])
        with patch.object(MarkerSender, "send"):
            await producer.end(is_commit=False)
        await cluster.restart()
        await producer.send(0, [b"second"])
        await producer.end(is_commit=True)
        assert await cluster.read_ledger() == [[b"first", b"second"], []]

    cluster.run(test)


def test_a_tool_that_always_sends_epoch_0_can_move_a_group_once_consumers_have_had_their_time(monkeypatch):
    monkeypatch.setattr(lost_offsets, "POLL_INTERVAL_MS", 20_000)
    cluster = PowerCluster(1)

    async def test():
        await lose_50_of_60(cluster, offset=5)
        await commit(cluster, 100, 0)
        assert await committed(cluster) == 10
        await asyncio.sleep(25)
        await commit(cluster, 100, 0)
        assert await committed(cluster) == 100

    cluster.run(test)


def test_a_position_that_may_be_old_keeps_the_epoch_that_its_consumer_validates():
    cluster = PowerCluster(1)

    async def fetch_position():
        topics = [OffsetFetchRequest.OffsetFetchRequestTopic(name=TOPIC, partition_indexes=[0])]
        request = OffsetFetchRequest(group_id="billing", topics=topics)
        (found,) = (await cluster.group().coordinator.ask(request, OffsetFetchResponse, 5)).topics[0].partitions
        return found.committed_offset, found.committed_leader_epoch

    async def test():
        await lose_50_of_60(cluster, offset=5)
        await commit(cluster, 49, 0)
        assert await fetch_position() == (10, -1)
        await commit(cluster, 50, 0)
        assert await fetch_position() == (50, 0)

    cluster.run(test)


def test_only_empty_partitions_get_an_offset_before_the_rebalance_wherever_they_are():
    cluster = PowerCluster(3)
    empty, used = ([f"{prefix}-{node}" for node in cluster.nodes] for prefix in ("empty", "used"))

    async def test():
        for name in empty + used:
            await cluster.create(name, [int(name[-1])])
        for name in used:
            assert not await cluster.produce(name, size=1)
        await lose_50_of_60(cluster, **await join(cluster, topics=[TOPIC, *empty, *used]))
        await asyncio.sleep(10)
        request = OffsetFetchRequest(group_id="billing", topics=None)
        topics = (await cluster.group().coordinator.ask(request, OffsetFetchResponse, 5)).topics
        offsets = {each.name: each.partitions[0].committed_offset for each in topics}
        assert offsets == {TOPIC: 10} | dict.fromkeys(empty, 0)

    cluster.run(test)
