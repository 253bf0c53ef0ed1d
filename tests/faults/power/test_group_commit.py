"""Synced writes stay on the fast path, and share their hand-overs to a thread."""

import asyncio
from unittest.mock import patch

import pytest

from broker.api.handlers.produce_append import PartitionAppend
from broker.replication.directories import flusher
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.native import native
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.faults.simulation.power_cluster import DURABLE, PowerCluster
from tests.support.virtual_cluster import DATA

PARTITIONS = 20


@pytest.mark.parametrize("acks", [1, -1])
@pytest.mark.parametrize(("sync_s", "threads"), [(0.0, 1), (0.02, flusher.SYNC_THREADS)])
def test_one_round_syncs_all_partitions_before_the_response(acks, sync_s, threads):
    cluster = PowerCluster(1, DURABLE)

    async def produce():
        records = build_batch([Record(0, cluster.clock.wall_ms(), None, b"value")])
        parts = [ProduceRequest.PartitionProduceData(index=each, records=records) for each in range(PARTITIONS)]
        topics = [ProduceRequest.TopicProduceData(name="wide", partition_data=parts)]
        response = await cluster.ask(ProduceRequest(acks=acks, timeout_ms=9000, topic_data=topics), 9, ProduceResponse)
        assert not any(each.error_code for each in response.responses[0].partition_responses)

    def spy(owner, name):
        return patch.object(owner, name, autospec=True, side_effect=getattr(owner, name))

    async def test():
        await cluster.create("wide", *[[1]] * PARTITIONS)
        for _ in range(2):  # The first batches of a segment take the general path.
            await produce()
        await asyncio.sleep(1)
        cluster.running[0].broker.replicas._flusher._queues[DATA].sync_s = sync_s
        cluster.nodes[1].slowness.delay_s_max = 0.5
        with spy(flusher.Flusher, "_run") as hand_over, spy(PartitionAppend, "check") as general_path:
            await produce()
            await cluster.crash()
        assert hand_over.call_count == threads
        assert general_path.called == (native is None)
        await cluster.boot()
        assert {cluster.leader_log("wide", each).log_end_offset for each in range(PARTITIONS)} == {3}

    cluster.run(test)
