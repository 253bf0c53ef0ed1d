"""Brokers that follow each other over sockets: copies, failover, truncation, in-sync replicas, restarts.

Fetches wait at the leader for longer than the tests' deadline: nothing here may depend on their timeout."""

from __future__ import annotations

import asyncio
import logging
import threading
from collections.abc import AsyncIterator, Callable
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from broker.replication.follower.replica_fetcher import ReplicaFetcher
from broker.replication.follower.state_machine import FetchState
from broker.replication.leader.read_replicas import RACK_AWARE_SELECTOR
from broker.replication.replica import Replica
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from protocol.messages.fetch import FetchResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse
from protocol.schema import Message
from storage import checkpoints
from tests.support.waiting import DEADLINE_S, NEVER_MS, until
from tests.support.wire import WireClient
from tests.unit.broker import mini_cluster as mini_cluster_module
from tests.unit.broker.mini_cluster import MiniCluster, mini_cluster
from tests.unit.broker.mini_node import ENDLESS_FETCHES, batch, connected, fetch, fetch_request, produce, values_of

pytestmark = pytest.mark.extended


@pytest.fixture
async def brisk(tmp_path: Path) -> AsyncIterator[MiniCluster]:
    """For steps that take two fetches of a follower, since only one ISR change can be in flight."""
    async with mini_cluster(tmp_path, properties={"replica.fetch.wait.max.ms": "100"}) as running:
        yield running


@pytest.fixture
async def cluster(tmp_path: Path) -> AsyncIterator[MiniCluster]:
    async with mini_cluster(tmp_path, properties=ENDLESS_FETCHES) as running:
        yield running


def equal(cluster: MiniCluster, topic: str, partition: int = 0) -> bool:
    return len({cluster.content(each, topic, partition) for each in cluster.nodes}) == 1


async def write(client: WireClient, topic: str, *values: bytes, acks: int = -1, partition: int = 0) -> None:
    answer = await produce(client, topic, batch(*values), acks=acks, partition=partition, timeout_ms=NEVER_MS)
    assert answer.error_code == ErrorCode.NONE


async def test_records_on_all_in_sync_replicas_are_acknowledged_and_equal(cluster: MiniCluster) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as client:
        for number in range(20):
            await write(client, "t", b"%d" % number, b"more")
            assert cluster.ends("t") == dict.fromkeys((1, 2, 3), 2 * number + 2)
    assert equal(cluster, "t")
    assert cluster.replica(2, "t").stats.replication_bytes_in == len(cluster.content(1, "t"))
    # The followers learn the high watermark with the next records.
    assert [cluster.replica(each, "t").log.high_watermark for each in (1, 2, 3)] == [40, 38, 38]


async def test_an_acknowledgement_waits_for_every_in_sync_replica(brisk: MiniCluster) -> None:
    cluster = brisk
    await cluster.create_topic("t", configs={"min.insync.replicas": "2"})
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", b"all")
        cluster.cut_off = {3}
        answer = await produce(client, "t", batch(b"two of three"), timeout_ms=200)
        assert answer.error_code == ErrorCode.REQUEST_TIMED_OUT
        assert cluster.replica(1, "t").log.high_watermark == 1
        await cluster.change("t", isr=[1, 2])
        await until(lambda: cluster.replica(1, "t").log.high_watermark == 2, "two are all that are in sync")
        await cluster.change("t", isr=[1])
        answer = await produce(client, "t", batch(b"refused"))
        assert answer.error_code == ErrorCode.NOT_ENOUGH_REPLICAS
        assert cluster.replica(1, "t").log.log_end_offset == 2
        cluster.cut_off = set()
        await write(client, "t", b"wakes the followers", acks=1)
        await until(lambda: set(cluster.replica(1, "t").state.isr) == {1, 2, 3}, "all are in sync again")
        await write(client, "t", b"all")
    assert equal(cluster, "t")


async def test_an_append_that_lost_its_replicas_meanwhile(cluster: MiniCluster) -> None:
    await cluster.create_topic("t", configs={"min.insync.replicas": "2"})
    async with connected(cluster.nodes[1]) as client:
        cluster.cut_off = {2, 3}
        waiting = asyncio.create_task(produce(client, "t", batch(b"x"), timeout_ms=NEVER_MS))
        await until(lambda: cluster.replica(1, "t").log.log_end_offset == 1, "it was appended")
        await cluster.change("t", isr=[1])
        # The high watermark may not move with so few, and once there are enough it is acknowledged after all.
        cluster.cut_off = set()
        assert (await waiting).error_code == ErrorCode.NONE
    assert len(cluster.replica(1, "t").state.isr) >= 2


async def test_in_sync_replicas_shrink_and_expand(brisk: MiniCluster) -> None:
    cluster = brisk
    await cluster.create_topic("t")
    leader = cluster.replica(1, "t")
    async with connected(cluster.nodes[1]) as client:
        cluster.cut_off = {2, 3}
        await write(client, "t", b"x", acks=1)
        manager = cluster.nodes[1].replicas
        manager.maybe_shrink_isr(leader)
        assert leader.state.maximal_isr == (1, 2, 3), "they have time"
        manager.lag_max_s = 0.0
        manager.maybe_shrink_isr(leader)
        await until(lambda: leader.state.isr == (1,), "they lag")
        assert leader.log.high_watermark == 1
        assert cluster.ends("t") == {1: 1, 2: 0, 3: 0}
        manager.lag_max_s = 30.0
        cluster.cut_off = set()
        await until(lambda: set(leader.state.isr) == {1, 2, 3}, "they have caught up")
    assert equal(cluster, "t")


async def test_a_follower_that_joins_behind_the_end_is_not_removed_at_once(cluster: MiniCluster) -> None:
    cluster.cut_off = {2}
    await cluster.create_topic("t", replicas=(1, 2), isr=[1], configs={"min.insync.replicas": "2"})
    leader, manager = cluster.replica(1, "t"), cluster.nodes[1].replicas
    manager.is_eligible, cluster.commits_proposals = lambda _: True, False  # The test fetches in the follower's place.
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", b"above the high watermark", acks=1)
        request = fetch_request("t", 0)
        request.replica_id = 2
        await client.ask(request, 12, FetchResponse)
    await cluster.change("t", isr=[1, 2])
    assert leader.state.isr == (1, 2)
    assert leader.state.shrunk_isr(1, manager.clock.monotonic(), manager.lag_max_s) is None


async def test_a_new_leader_continues_and_the_old_one_drops_unreplicated_records(cluster: MiniCluster) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as first, connected(cluster.nodes[2]) as second:
        await write(first, "t", b"everywhere")
        cluster.cut_off = {1}
        await write(first, "t", b"lost", b"too", acks=1)
        await cluster.change("t", leader=2, isr=[2, 3])
        await write(second, "t", b"after")
        assert cluster.ends("t")[3] == 2
        cluster.cut_off = set()
        await until(lambda: set(cluster.replica(2, "t").state.isr) == {1, 2, 3}, "the old leader has caught up")
        assert equal(cluster, "t")
        assert values_of(await fetch(second, "t", 0)) == [b"everywhere", b"after"]


async def test_leaders_that_took_turns_without_records_in_common(cluster: MiniCluster) -> None:
    """KIP-279: both have records of epochs that the other does not know."""
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as first, connected(cluster.nodes[2]) as second:
        await write(first, "t", b"common")
        cluster.cut_off = {1, 2}
        for number in range(3):
            await cluster.change("t", leader=1, isr=[1])
            await write(first, "t", b"of 1 %d" % number, b"more", acks=1)
            await cluster.change("t", leader=2, isr=[2])
            await write(second, "t", b"of 2 %d" % number, acks=1)
        cluster.cut_off = set()
        await until(lambda: set(cluster.replica(2, "t").state.isr) == {1, 2, 3}, "all follow the last leader")
        assert equal(cluster, "t")
        assert values_of(await fetch(second, "t", 0)) == [b"common", b"of 2 0", b"of 2 1", b"of 2 2"]
    epochs = [cluster.replica(each, "t").log.leader_epochs.entries for each in (1, 2, 3)]
    assert epochs[0] == epochs[1] == epochs[2]


async def test_logs_that_diverge_only_in_an_empty_epoch_are_not_reported_as_truncated(
    cluster: MiniCluster, caplog: pytest.LogCaptureFixture
) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as first, connected(cluster.nodes[2]) as second:
        await write(first, "t", b"x")
        cluster.cut_off = {1}
        await cluster.change("t", leader=1, isr=[1, 2, 3])
        with caplog.at_level(logging.INFO):
            await cluster.change("t", leader=2, isr=[2, 3])
            cluster.cut_off = set()
            await write(second, "t", b"y")
            await until(lambda: equal(cluster, "t"), "all have the same")
    assert "truncated" not in caplog.text


async def test_a_recovery_point_on_disk_is_never_beyond_a_truncation(cluster: MiniCluster, tmp_path: Path) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as first, connected(cluster.nodes[2]) as second:
        await write(first, "t", b"everywhere")
        cluster.cut_off = {1}
        await write(first, "t", b"lost", b"too", acks=1)
        replica = cluster.replica(1, "t")
        replica.log.flush(0)
        await cluster.nodes[1].replicas.checkpoints.write(replica.log.log_dir, [replica.log])
        checkpoint = tmp_path / "node-1" / checkpoints.RECOVERY_POINT_CHECKPOINT
        assert checkpoints.decode_offsets(checkpoint.read_bytes())[replica.topic_partition] == 3
        await cluster.change("t", leader=2, isr=[2, 3])
        cluster.cut_off = set()
        await until(lambda: replica.log.log_end_offset == 1, "it was truncated")
        assert checkpoints.decode_offsets(checkpoint.read_bytes())[replica.topic_partition] == 1
        await write(second, "t", b"after")


async def test_a_truncation_is_not_prepared_while_the_thread_owns_the_log(
    cluster: MiniCluster, caplog: pytest.LogCaptureFixture
) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as first:
        await write(first, "t", b"everywhere")
        cluster.cut_off = {1}
        await write(first, "t", b"lost", b"too", acks=1)
    replica, may_end = cluster.replica(1, "t"), threading.Event()
    replica.log.flush(0)
    await cluster.change("t", leader=2, isr=[2, 3])
    replica.run_alone(lambda: may_end.wait(DEADLINE_S), lambda _: None)
    try:
        with caplog.at_level(logging.INFO):
            cluster.cut_off = set()
            await until(lambda: "truncated to 1" in caplog.text, "the truncation is due")
        assert replica.log.recovery_point == 3
    finally:
        may_end.set()
    await until(lambda: replica.log.log_end_offset == 1, "it was truncated")


async def test_logs_that_are_cut_at_once_do_not_undo_each_others_checkpoints(
    cluster: MiniCluster, tmp_path: Path
) -> None:
    """Each is followed from another leader, so they are truncated side by side, in one directory."""
    topics = ("t", "u")
    for topic in topics:
        await cluster.create_topic(topic)
    manager = cluster.nodes[1].replicas
    replicas = [cluster.replica(1, topic) for topic in topics]
    async with connected(cluster.nodes[1]) as first:
        for topic in topics:
            await write(first, topic, b"everywhere")
        cluster.cut_off = {1}
        for topic, replica in zip(topics, replicas, strict=True):
            await write(first, topic, b"lost", b"too", acks=1)
            replica.log.flush(0)
        await manager.checkpoints.write(replicas[0].log.log_dir, [replica.log for replica in replicas])
        await cluster.change("t", leader=2, isr=[2, 3])
        await cluster.change("u", leader=3, isr=[2, 3])
        cluster.cut_off = set()
        for replica in replicas:
            await until(lambda replica=replica: replica.log.log_end_offset == 1, "it was truncated")  # type: ignore[misc]
    checkpoint = tmp_path / "node-1" / checkpoints.RECOVERY_POINT_CHECKPOINT
    on_disk = checkpoints.decode_offsets(checkpoint.read_bytes())
    assert [on_disk[replica.topic_partition] for replica in replicas] == [1, 1]


async def test_partitions_that_come_to_be_followed_do_not_wait_with_a_fetch_under_way(cluster: MiniCluster) -> None:
    await cluster.create_topic("old")
    async with connected(cluster.nodes[1]) as client:
        await write(client, "old", b"x")
        # The followers' fetches now wait for more.
        await cluster.create_topic("new")
        await write(client, "new", b"x")
        await cluster.create_topic("other", replicas=(2, 1, 3))
        await cluster.change("other", leader=1, isr=[1, 2, 3])
        await write(client, "other", b"x")
        await cluster.nodes[1].delete_topic("old")
        await write(client, "new", b"y")


async def test_a_leader_that_does_not_know_of_its_leadership_yet(cluster: MiniCluster) -> None:
    await cluster.create_topic("t")
    for epoch in range(1, 6):
        leader, follower = (2, 1) if epoch % 2 else (1, 2)
        await cluster.change("t", leader=leader, order=(follower, 3))
        async with connected(cluster.nodes[leader]) as client:
            await write(client, "t", b"%d" % epoch)
    assert equal(cluster, "t")


async def test_a_follower_that_was_away_for_long(cluster: MiniCluster) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", b"0")
        cluster.cut_off = {3}
        await cluster.change("t", isr=[1, 2])
        for number in range(1, 10):
            await write(client, "t", b"%d" % number)
        await until(lambda: cluster.replica(1, "t").log.high_watermark == 10, "committed")
        cluster.replica(1, "t").delete_records(8)
        cluster.cut_off = set()
        await until(lambda: set(cluster.replica(1, "t").state.isr) == {1, 2, 3}, "it is back")
        log = cluster.replica(3, "t").log
        assert (log.log_start_offset, log.log_end_offset) == (8, 10)
        await write(client, "t", b"10")
        assert log.log_end_offset == 11


async def test_deleted_records_are_gone_everywhere_before_the_answer(cluster: MiniCluster) -> None:
    await cluster.create_topic("t")
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", *(b"%d" % number for number in range(10)))
        request = DeleteRecordsRequest(
            topics=[
                DeleteRecordsRequest.DeleteRecordsTopic(
                    name="t",
                    partitions=[DeleteRecordsRequest.DeleteRecordsPartition(partition_index=0, offset=5)],
                )
            ],
            timeout_ms=NEVER_MS,
        )
        asking = asyncio.create_task(client.ask(request, 2, DeleteRecordsResponse))
        await until(lambda: cluster.replica(1, "t").log.log_start_offset == 5, "gone at the leader")
        async with connected(cluster.nodes[1]) as other:
            await write(other, "t", b"wakes the followers")
        (answer,) = (await asking).topics[0].partitions
        assert (answer.error_code, answer.low_watermark) == (ErrorCode.NONE, 5)
    assert [cluster.replica(each, "t").log.log_start_offset for each in (1, 2, 3)] == [5, 5, 5]
    for node in cluster.nodes.values():
        (path,) = node.directories.directories
        stored = checkpoints.decode_offsets((Path(path) / checkpoints.LOG_START_OFFSET_CHECKPOINT).read_bytes())
        assert stored[TopicPartition("t", 0)] == 5, "a crash of them all now does not bring the records back"


async def test_a_batch_that_begins_before_the_logs_start(cluster: MiniCluster) -> None:
    """Records were deleted up to the middle of a batch before a replica came: it begins with the whole batch."""
    await cluster.create_topic("t", replicas=(1,))
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", *(b"%d" % number for number in range(10)))
        cluster.replica(1, "t").delete_records(5)
        await cluster.change("t", replicas=[1, 2], directories=[b"\0" * 16] * 2)
        await until(lambda: set(cluster.replica(1, "t").state.isr) == {1, 2}, "the new replica is in sync")
    log = cluster.replica(2, "t").log
    assert (log.log_start_offset, log.log_end_offset) == (5, 10)
    assert cluster.content(1, "t") == cluster.content(2, "t")


async def test_a_follower_restarts(cluster: MiniCluster) -> None:
    await cluster.create_topic("t", 3)
    async with connected(cluster.nodes[1]) as client:
        for number in range(3):
            await write(client, "t", b"before", partition=number)
        await cluster.stop_node(3)
        for number in range(3):
            await cluster.change("t", number, isr=[1, 2])
            await write(client, "t", b"meanwhile", partition=number)
        await cluster.restart(3)
        for number in range(3):
            leader = cluster.replica(1, "t", number)
            await until(lambda leader=leader: set(leader.state.isr) == {1, 2, 3}, "it is back")  # type: ignore[misc]
            await write(client, "t", b"after", partition=number)
            assert equal(cluster, "t", number)


async def test_a_stale_incarnation_does_not_count(cluster: MiniCluster) -> None:
    await cluster.create_topic("t", isr=[1, 2])
    cluster.nodes[3].broker_epoch = 100
    await cluster.publish(cluster.nodes[3].registration())
    leader = cluster.replica(1, "t")
    await until(lambda: set(leader.state.isr) == {1, 2, 3}, "the registered one")
    cluster.nodes[3].broker_epoch = 50
    await cluster.change("t", isr=[1, 2])
    before = leader.state.followers[3].log_end_offset
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", b"x")
        await write(client, "t", b"y")
    assert leader.state.isr == (1, 2)
    assert leader.state.followers[3].log_end_offset == before


async def test_a_follower_counts_what_it_has_synced(cluster: MiniCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    await cluster.create_topic("t", configs={"flush.messages": "1"})
    held: list[Replica] = []
    flusher = cluster.nodes[2].replicas._flusher
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", b"x")
        with monkeypatch.context() as patch:
            patch.setattr(flusher, "request_sync", lambda replica, up_to=None: held.append(replica))
            waiting = asyncio.create_task(produce(client, "t", batch(b"y"), timeout_ms=NEVER_MS))
            await until(lambda: cluster.ends("t") == {1: 2, 2: 2, 3: 2} and held, "all have it")
            await until(lambda: cluster.replica(1, "t").state.followers[3].log_end_offset == 2, "one has synced it")
            assert cluster.replica(1, "t").state.followers[2].log_end_offset == 1
            assert cluster.replica(1, "t").log.high_watermark == 1
        flusher.request_sync(held[0])
        assert (await waiting).error_code == ErrorCode.NONE
    assert cluster.replica(2, "t").log.recovery_point == 2


async def test_where_the_directory_is_slow_its_thread_appends(
    cluster: MiniCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.create_topic("t")
    monkeypatch.setattr(cluster.nodes[2].replicas.slow_directories, "is_slow", lambda log_dir: True)
    cluster.nodes[2].replicas.slow_directories.slow["any"] = 0.0
    async with connected(cluster.nodes[1]) as client:
        for number in range(10):
            await write(client, "t", b"%d" % number)
    assert cluster.replica(2, "t").writes is not None
    assert equal(cluster, "t")


@pytest.mark.parametrize("returns", [False, True], ids=["deposed", "deposed and elected again"])
async def test_a_slow_append_of_a_leader_that_is_deposed_is_not_acknowledged(
    cluster: MiniCluster, monkeypatch: pytest.MonkeyPatch, returns: bool
) -> None:
    """The batch is being written when the leader is replaced. Its producer must neither wait for its timeout, nor take
    another leader's high watermark for an acknowledgement."""
    await cluster.create_topic("t")
    leader, manager = cluster.replica(1, "t"), cluster.nodes[1].replicas
    monkeypatch.setattr(manager.slow_directories, "is_slow", lambda log_dir: True)
    manager.slow_directories.slow[leader.log.log_dir] = 0.0
    go_on = threading.Event()
    async with connected(cluster.nodes[1]) as first, connected(cluster.nodes[2]) as second:
        held = asyncio.ensure_future(manager.executor.lane(leader.log.log_dir).run(go_on.wait, 20))
        cluster.cut_off = {1}
        waiting = asyncio.create_task(produce(first, "t", batch(b"lost"), timeout_ms=NEVER_MS))
        await until(lambda: leader.is_writing, "the append is on its way")
        await cluster.change("t", leader=2, isr=[2, 3])
        await write(second, "t", b"kept", b"too")
        if returns:
            await cluster.change("t", leader=1, isr=[1])
        go_on.set()
        assert (await waiting).error_code == ErrorCode.NOT_LEADER_OR_FOLLOWER
        assert await held
        cluster.cut_off = set()


async def test_a_follower_goes_offline(cluster: MiniCluster) -> None:
    await cluster.create_topic("t", isr=[1, 2, 3])
    replica = cluster.replica(2, "t")
    # A fetch that is still in flight would bring it back into the ISR.
    sessions = cluster.nodes[1].services.fetch_sessions
    await until(lambda: [each.waiting is not None for each in sessions] == [True, True], "both wait for more")
    cluster.nodes[2].replicas.set_offline(replica.topic_partition, replica.topic_id)
    assert replica.is_stopped
    await cluster.change("t", isr=[1, 3])
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", b"x")
    assert not len(cluster.nodes[2].replicas.fetchers)


async def test_leadership_is_confirmed_while_all_in_sync_replicas_fetch(brisk: MiniCluster) -> None:
    await brisk.create_topic("t")
    leader = brisk.replica(1, "t")
    await until(leader.is_certainly_leader, "both have fetched")
    brisk.cut_off = {3}
    await until(lambda: not leader.is_certainly_leader(), "one of them may lead by now")
    await brisk.change("t", isr=[1, 2])
    assert leader.is_certainly_leader()
    assert not brisk.replica(2, "t").is_certainly_leader()


async def test_a_proposed_replica_keeps_leadership_unconfirmed(brisk: MiniCluster) -> None:
    """The controller may have agreed while its response is still in flight, and then that replica may become leader."""
    brisk.commits_proposals = False
    await brisk.create_topic("t", isr=[1])
    leader = brisk.replica(1, "t")
    await until(lambda: leader.state.proposed_isr is not None, "one is caught up")
    brisk.cut_off = {2, 3}
    await until(lambda: not leader.is_certainly_leader(), "the other may lead by now")


async def test_leadership_is_unconfirmed_while_others_are_eligible(brisk: MiniCluster) -> None:
    await brisk.create_topic("t", replicas=(1, 2), isr=[1, 2])
    brisk.cut_off = {2}
    leader = brisk.replica(1, "t")
    await brisk.change("t", isr=[1], eligible_leader_replicas=[2])
    assert leader.state.isr == (1,)
    assert not leader.is_certainly_leader()
    await brisk.change("t", eligible_leader_replicas=[])
    assert leader.is_certainly_leader()


async def test_more_fetchers_for_a_leader(cluster: MiniCluster) -> None:
    await cluster.create_topic("t", 8)
    fetchers = cluster.nodes[2].replicas.fetchers
    assert len(fetchers) == 1
    async with connected(cluster.nodes[1]) as client:
        for count in (3, 1):
            fetchers.resize(count)
            assert len(fetchers) == count
            for number in range(8):
                await write(client, "t", b"x", partition=number)
        for number in range(8):
            await cluster.change("t", number, leader=3)
        assert len(cluster.nodes[1].replicas.fetchers) == 1
        await cluster.nodes[2].delete_topic("t")
        assert len(fetchers) == 0


async def test_a_round_that_fails_is_not_the_last(cluster: MiniCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    await cluster.create_topic("t")
    take: Callable[..., object] = ReplicaFetcher._take
    failures = iter(range(2))

    async def fail(self: ReplicaFetcher, response: object, *, is_full: bool) -> None:
        if next(failures, None) is not None:
            raise RuntimeError("a test")
        await take(self, response, is_full=is_full)  # type: ignore[misc]

    monkeypatch.setattr(ReplicaFetcher, "_take", fail)
    async with connected(cluster.nodes[1]) as client:
        await write(client, "t", b"x")
    assert equal(cluster, "t")


async def test_groups_go_on_where_their_partition_is_led(cluster: MiniCluster) -> None:
    await cluster.create_topic("__consumer_offsets", 1, configs={"cleanup.policy": "compact"})
    await cluster.create_topic("t")
    topic = OffsetCommitRequest.OffsetCommitRequestTopic(
        name="t",
        partitions=[
            OffsetCommitRequest.OffsetCommitRequestPartition(
                partition_index=0, committed_offset=41, committed_metadata=""
            )
        ],
    )
    commit = OffsetCommitRequest(group_id="g", generation_id_or_member_epoch=-1, member_id="", topics=[topic])
    ask = OffsetFetchRequest(
        groups=[
            OffsetFetchRequest.OffsetFetchRequestGroup(
                group_id="g",
                topics=[OffsetFetchRequest.OffsetFetchRequestTopics(name="t", partition_indexes=[0])],
            )
        ]
    )
    async with connected(cluster.nodes[1]) as first, connected(cluster.nodes[2]) as second:

        async def committed(client: WireClient, version: int = 8) -> tuple[int, int]:
            (group,) = (await client.ask(ask, version, OffsetFetchResponse)).groups
            return group.error_code, group.topics[0].partitions[0].committed_offset if group.topics else -1

        answer = await first.ask(commit, 8, OffsetCommitResponse)
        while answer.topics[0].partitions[0].error_code == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            answer = await first.ask(commit, 8, OffsetCommitResponse)
        assert answer.topics[0].partitions[0].error_code == ErrorCode.NONE
        assert await committed(first) == (ErrorCode.NONE, 41)
        assert (await committed(second))[0] == ErrorCode.NOT_COORDINATOR
        await cluster.change("__consumer_offsets", leader=2, isr=[2, 3])
        codes = []
        while (found := await committed(second))[0] != ErrorCode.NONE:
            codes.append(found[0])
        assert found == (ErrorCode.NONE, 41)
        assert set(codes) <= {ErrorCode.COORDINATOR_LOAD_IN_PROGRESS}
        assert (await committed(first))[0] == ErrorCode.NOT_COORDINATOR


async def test_consumers_read_in_their_rack(tmp_path: Path) -> None:
    properties = {**ENDLESS_FETCHES, "replica.selector.class": RACK_AWARE_SELECTOR}
    async with mini_cluster(tmp_path, properties=properties, racks={1: "a", 2: "b", 3: "c"}) as cluster:
        await cluster.create_topic("t")
        async with connected(cluster.nodes[1]) as leader, connected(cluster.nodes[2]) as follower:
            await write(leader, "t", b"x")
            # The followers learn the high watermark at once, without further records.
            await until(
                lambda: [cluster.replica(each, "t").log.high_watermark for each in (2, 3)] == [1, 1],
                "the high watermark is known everywhere",
            )

            async def ask(client: WireClient, rack: str) -> tuple[int, list[bytes | None]]:
                request = fetch_request("t", 0)
                request.rack_id = rack
                (topic,) = (await client.ask(request, 12, FetchResponse)).responses
                assert topic.partitions[0].error_code == ErrorCode.NONE
                return topic.partitions[0].preferred_read_replica, values_of(topic.partitions[0])

            assert await ask(leader, "b") == (2, [])
            assert await ask(follower, "b") == (-1, [b"x"])
            assert await ask(leader, "c") == (3, [])
            for rack in ("", "a", "elsewhere"):
                assert await ask(leader, rack) == (-1, [b"x"])
            await cluster.change("t", isr=[1, 3])
            assert await ask(leader, "b") == (-1, [b"x"]), "it is not in sync"


async def test_followers_of_idle_partitions_stay_in_sync(brisk: MiniCluster) -> None:
    """Not every fetch checks these partitions, but they still count as caught up."""
    await brisk.create_topic("t", 3)
    leader = brisk.replica(1, "t")
    async with connected(brisk.nodes[1]) as client:
        await write(client, "t", b"x")
        followers = leader.state.followers.values()
        await until(lambda: all(each.log_end_offset == 1 for each in followers), "they have it")
        for _ in range(3):
            leader.note_fetches()
            before_s = max(each.last_caught_up_s for each in followers)
            await until(partial(_all_caught_up_since, leader, before_s), "they have fetched again")
        await until(lambda: len(leader.idle_followers) == 2, "nobody looks at them")
        assert leader.stats.total_fetch_requests >= 6
        await write(client, "t", b"y")
        await brisk.change("t", leader=2, isr=[1, 2, 3])
        async with connected(brisk.nodes[2]) as other:
            await write(other, "t", b"z")
        await brisk.change("t", leader=1, isr=[1, 2, 3])
        await write(client, "t", b"more")
    assert equal(brisk, "t")


def _all_caught_up_since(leader: Replica, since_s: float) -> bool:
    leader.note_fetches()
    return all(each.last_caught_up_s > since_s for each in leader.state.followers.values())


async def test_a_leader_that_refuses_everything_is_not_asked_again_at_once(
    cluster: MiniCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    asked: list[Message] = []
    pauses: list[float] = []
    pause = ReplicaFetcher._pause

    async def send(self: object, request: Message) -> Message:
        asked.append(request)
        return FetchResponse(error_code=ErrorCode.UNKNOWN_SERVER_ERROR)

    async def paused(self: ReplicaFetcher, pause_s: float | None) -> None:
        if pause_s:
            pauses.append(pause_s)
        await pause(self, pause_s)

    monkeypatch.setattr(mini_cluster_module._Link, "send", send)
    monkeypatch.setattr(ReplicaFetcher, "_pause", paused)
    await cluster.create_topic("t")
    await until(lambda: len(asked) >= 10, "both followers ask again")
    assert len(pauses) >= len(asked) - 2
    assert max(pauses) > min(pauses)


@pytest.mark.parametrize(("lasts_s", "lines"), [(6, 0), (30, 1)])
async def test_brief_errors_of_different_partitions_do_not_add_up(cluster, caplog, monkeypatch, lasts_s, lines):
    fetchers = []
    create = ReplicaFetcher.__init__
    monkeypatch.setattr(
        ReplicaFetcher, "__init__", lambda *each, **more: fetchers.append(each[0]) or create(*each, **more)
    )
    await cluster.create_topic("t")
    await until(lambda: fetchers)
    fetcher = fetchers[0]
    with monkeypatch.context() as patch:
        patch.setattr(fetcher, "_clock", SimpleNamespace(monotonic=lambda: now_s))
        patch.setattr(fetcher._peer_errors, "_now_s", lambda: now_s)
        patch.setattr(fetcher.machine, "is_current", lambda _: True)
        for now_s in range(600, 630):
            if now_s % lasts_s == 0:
                state = FetchState(cluster.replica(2, "t"), 0, is_awaited=True)
            fetcher.machine.pause(state, now_s)
            fetcher._log_partition_error(state, ErrorCode.UNKNOWN_TOPIC_ID)
    assert caplog.text.count("rejects fetches") == caplog.text.count("(for 10 s now)") == lines
