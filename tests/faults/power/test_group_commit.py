"""Without a journal, synced writes stay on the fast path, and share their hand-overs to a thread."""

import asyncio
from unittest.mock import patch

import pytest

from broker.api.handlers.produce_append import PartitionAppend
from broker.replication.directories import flusher
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.native import native
from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.validation import ValidationRules, prepare_append
from tests.faults.simulation.power_cluster import DURABLE, PowerCluster
from tests.support.loop_executor import LoopExecutor
from tests.support.virtual_cluster import DATA

PARTITIONS = 20
WITHOUT_JOURNAL = DURABLE | {"barnabas.journal.enable": "false"}


async def produce(cluster, partitions=range(PARTITIONS), acks=-1):
    records = build_batch([Record(0, cluster.clock.wall_ms(), None, b"value")])
    parts = [ProduceRequest.PartitionProduceData(index=each, records=records) for each in partitions]
    topics = [ProduceRequest.TopicProduceData(name="wide", partition_data=parts)]
    response = await cluster.ask(ProduceRequest(acks=acks, timeout_ms=9000, topic_data=topics), 9, ProduceResponse)
    assert not any(each.error_code for each in response.responses[0].partition_responses)


def spy(owner, name):
    return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))


def test_new_logs_are_flushed_on_many_threads_and_share_the_sync_of_their_parent():
    cluster = PowerCluster(1, WITHOUT_JOURNAL)

    async def test():
        await cluster.create("wide", *[[1]] * PARTITIONS)
        files = type(cluster.leader_log("wide", 0).files)
        with spy(flusher.Flusher, "_run") as hand_over, spy(files, "sync_dir") as sync_dir:
            await produce(cluster)
            await cluster.crash()
        assert hand_over.call_count == flusher.SYNC_THREADS
        assert [call.args[1] for call in sync_dir.call_args_list].count(DATA) == 1
        await cluster.boot()
        assert {cluster.leader_log("wide", each).log_end_offset for each in range(PARTITIONS)} == {1}

    cluster.run(test)


def test_a_write_does_not_wait_for_the_slow_sync_of_another_log():
    cluster = PowerCluster(1, WITHOUT_JOURNAL)

    async def test():
        await cluster.create("wide", [1], [1])
        await produce(cluster, [0, 1])
        manager = cluster.running[0].broker.replicas
        manager._flusher._queues[DATA].sync_s = 0.02
        held = asyncio.get_running_loop().create_future()
        with patch.object(LoopExecutor, "run_together", return_value=held) as hand_over:
            manager.replica("wide", 0).append(prepare_batch(cluster), 1, cluster.clock.wall_ms())
            await asyncio.sleep(0.1)
        await produce(cluster, [1])
        stopping = asyncio.ensure_future(manager.finish_writes())
        await asyncio.sleep(1)
        assert [cluster.leader_log("wide", each).high_watermark for each in (0, 1)] == [1, 2]
        assert not stopping.done(), "a clean stop needs the result of every sync"
        held.set_result([call() for call in hand_over.call_args.args[0]])
        await stopping
        assert cluster.leader_log("wide", 0).high_watermark == 2

    cluster.run(test)


def prepare_batch(cluster):
    now_ms = cluster.clock.wall_ms()
    return prepare_append(build_batch([Record(0, now_ms, None, b"value")]), ValidationRules(), now_ms=now_ms)


@pytest.mark.parametrize("acks", [1, -1])
@pytest.mark.parametrize(("sync_s", "threads"), [(0.0, 1), (0.02, flusher.SYNC_THREADS)])
def test_one_round_syncs_all_partitions_before_the_response(acks, sync_s, threads):
    cluster = PowerCluster(1, WITHOUT_JOURNAL)

    async def test():
        await cluster.create("wide", *[[1]] * PARTITIONS)
        for _ in range(2):  # The first batches of a segment take the general path.
            await produce(cluster, acks=acks)
        await asyncio.sleep(1)
        cluster.running[0].broker.replicas._flusher._queues[DATA].sync_s = sync_s
        cluster.nodes[1].slowness.delay_s_max = 0.5
        with spy(flusher.Flusher, "_run") as hand_over, spy(PartitionAppend, "check") as general_path:
            await produce(cluster, acks=acks)
            await cluster.crash()
        assert hand_over.call_count == threads
        assert general_path.called == (native is None)
        await cluster.boot()
        assert {cluster.leader_log("wide", each).log_end_offset for each in range(PARTITIONS)} == {3}

    cluster.run(test)


@pytest.mark.parametrize(("busy_s", "is_reported"), [(55, False), (75, True)])
def test_a_node_reports_writes_that_wait_for_their_turn_for_over_a_minute(busy_s, is_reported):
    cluster = PowerCluster(1, WITHOUT_JOURNAL)

    async def test():
        await cluster.create("wide", [1])
        await produce(cluster, [0])
        node, end_s = cluster.running[0], cluster.loop.now + busy_s
        begin_round = flusher.Flusher._begin_round

        def begin_late(*arguments):
            is_lucky = cluster.loop.now % 15 < 4  # Some writes come just before their turn.
            asyncio.get_running_loop().call_later(0.1 if is_lucky else 2, begin_round, *arguments)

        with patch.object(flusher.Flusher, "_begin_round", begin_late):
            while cluster.loop.now < end_s:
                await produce(cluster, [0])
        disk = node._logs.timers[DATA].describe(busy_s)
        assert (disk.lasting_wait_ms >= 2000) == is_reported and disk.median_sync_ms < 100
        await cluster.longest_write_s("wide", for_s=15)
        assert not node._logs.timers[DATA].describe(busy_s).lasting_wait_ms

    cluster.run(test)
