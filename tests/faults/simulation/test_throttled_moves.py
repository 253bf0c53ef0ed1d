"""A throttle slows the copies of a reassignment, and never a producer."""

from __future__ import annotations

import asyncio

import pytest

from broker.metadata.image import ConfigResourceType
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.throttled_replicas import FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS
from tests.support.virtual_topics import TopicCluster

pytestmark = pytest.mark.extended

RATE = 100_000
BATCH_BYTES = 50_000


def new_cluster():
    return TopicCluster(3, {"min.insync.replicas": "2", "replica.fetch.max.bytes": "300000"})


async def begin_moves(cluster, batches):
    """Fills a partition with each number of batches, and moves its follower from broker 2 to broker 3."""
    numbers = range(len(batches))
    await cluster.create("moved", *[[1, 2]] * len(batches))
    for number, count in enumerate(batches):
        for _ in range(count):
            assert not await cluster.produce("moved", number, BATCH_BYTES)
    for node in cluster.nodes:
        await cluster.configure(ConfigResourceType.BROKER, node, {LEADER_RATE: RATE, FOLLOWER_RATE: RATE})
    lists = {
        LEADER_REPLICAS: ",".join(f"{number}:{node}" for number in numbers for node in (1, 2)),
        FOLLOWER_REPLICAS: ",".join(f"{number}:3" for number in numbers),
    }
    await cluster.configure(ConfigResourceType.TOPIC, "moved", lists)
    cls = AlterPartitionReassignmentsRequest
    partitions = [cls.ReassignablePartition(partition_index=each, replicas=[1, 3]) for each in numbers]
    request = cls(topics=[cls.ReassignableTopic(name="moved", partitions=partitions)])
    await cluster.ask(request, 0, AlterPartitionReassignmentsResponse)


def test_a_replica_whose_move_has_ended_is_not_throttled_in_its_new_leader_epoch():
    cluster = new_cluster()
    batches = (8, 20, 40)  # Some moves end while the others use up the quota.

    def has_ended():
        return all(cluster.partition("moved", each).replicas == (1, 3) for each in range(len(batches)))

    async def test():
        await cluster.create("other", [1, 2])
        await begin_moves(cluster, batches)
        start_s = cluster.loop.now
        # The responses of a connection are in order, so "other" waits whenever "moved" does.
        partitions = [("other", 0), *(("moved", number) for number in range(len(batches)))]
        writers = [cluster.longest_write_s(*each, pause_s=0.3, until=has_ended) for each in partitions]
        longest_s = await asyncio.wait_for(asyncio.gather(*writers), 120)
        assert max(longest_s) < 1, longest_s
        assert cluster.loop.now - start_s > 0.6 * sum(batches) * BATCH_BYTES / RATE, "the throttle applies"

    cluster.run(test)


def test_producers_wait_only_briefly_for_a_throttled_replica_that_has_almost_caught_up():
    cluster = new_cluster()

    async def fetch_as_new_replica(offset):
        partition = FetchRequest.FetchPartition(fetch_offset=offset, partition_max_bytes=1 << 20)
        request = FetchRequest(replica_id=3, topics=[FetchRequest.FetchTopic(topic="moved", partitions=[partition])])
        return len((await cluster.ask(request, 12, FetchResponse, 1)).responses[0].partitions[0].records)

    async def test():
        await cluster.nodes[3].node.broker.replicas.fetchers.close()
        await begin_moves(cluster, [10])
        await asyncio.sleep(1)
        assert await fetch_as_new_replica(0) > 10 * BATCH_BYTES, "which uses up the quota"
        assert not await cluster.produce("moved")
        assert await fetch_as_new_replica(10), "the leader waits for it, and so must not hold it back"
        assert await cluster.longest_write_s("moved", for_s=1) < 0.5, "its own throttle has paused it"
        assert not await fetch_as_new_replica(11)

    cluster.run(test)
