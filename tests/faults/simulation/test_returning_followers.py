"""A follower outside the ISR delays no write for long, and gets in if it keeps up."""

import asyncio

import pytest

from protocol.messages.fetch import FetchRequest, FetchResponse
from tests.support.hung_syncs import HungSyncs
from tests.support.virtual_topics import TopicCluster

pytestmark = pytest.mark.extended


def new_cluster(**properties):
    return TopicCluster(3, {"min.insync.replicas": "2", "replica.lag.time.max.ms": "30000", **properties})


async def until(condition):
    async with asyncio.timeout(60):
        while not condition():
            await asyncio.sleep(0.05)


async def stop_fetching(cluster, topic, numbers):
    """Takes broker 3 out of the ISR of these partitions, while it keeps running. Returns the way back."""
    manager = cluster.nodes[3].node.broker.replicas
    replicas = [manager.find(topic, number) for number in numbers]
    follow, manager.fetchers.follow = manager.fetchers.follow, lambda each: each in replicas or follow(each)
    for replica in replicas:
        manager.fetchers.stop(replica)
    await asyncio.gather(*(cluster.longest_write_s(topic, number, for_s=0.01) for number in numbers))
    await until(lambda: all(3 not in cluster.partition(topic, number).isr for number in numbers))
    await asyncio.sleep(1)

    def resume():
        del manager.fetchers.follow
        for replica in replicas:
            follow(replica)

    return resume


async def fetch_as_broker_3(cluster, offsets, max_bytes=1 << 20):
    """Returns the number of bytes for each partition."""
    partitions = [
        FetchRequest.FetchPartition(partition=number, fetch_offset=offset, partition_max_bytes=max_bytes)
        for number, offset in offsets.items()
    ]
    topics = [FetchRequest.FetchTopic(topic="t", partitions=partitions)]
    response = await cluster.ask(FetchRequest(replica_id=3, max_bytes=max_bytes, topics=topics), 12, FetchResponse, 1)
    return {each.partition_index: len(each.records) for each in response.responses[0].partitions}


@pytest.mark.parametrize("delay_s", [0.02, 0.8])
def test_a_follower_that_keeps_up_joins_under_constant_writes(delay_s):
    cluster = new_cluster()
    network = cluster.loop.network
    usual_delay = network.delay

    async def test():
        await cluster.create("t", [1, 2, 3])
        resume = await stop_fetching(cluster, "t", [0])
        network.delay = lambda *link: delay_s if link == ("10.0.0.1", "10.0.0.3") else usual_delay(*link)
        start_s = cluster.loop.now
        resume()
        writer = cluster.longest_write_s("t", pause_s=0, until=lambda: 3 in cluster.partition("t").isr)
        assert await asyncio.wait_for(writer, 30) < 2.5 * delay_s + 0.05
        assert cluster.loop.now - start_s < 12 * delay_s + 1

    cluster.run(test)


def test_a_follower_that_falls_silent_just_before_it_joins_delays_writes_only_briefly():
    cluster = new_cluster()

    async def test():
        await cluster.create("t", [1, 2, 3])
        await stop_fetching(cluster, "t", [0])
        assert (await fetch_as_broker_3(cluster, {0: 0}))[0]
        assert not await cluster.produce("t")
        assert (await fetch_as_broker_3(cluster, {0: 1}))[0]
        assert 0.1 < await cluster.longest_write_s("t", for_s=1) < 0.3

    cluster.run(test)


def test_a_backlog_leaves_room_in_a_response_for_the_partitions_in_sync():
    cluster = new_cluster()

    async def test():
        await cluster.create("t", [1, 2, 3], [1, 2, 3])
        assert not await cluster.produce("t", 1)
        await stop_fetching(cluster, "t", [0])
        for _ in range(20):
            assert not await cluster.produce("t", 0)
        sizes = await fetch_as_broker_3(cluster, {0: 0, 1: 0}, max_bytes=10_000)
        assert 4000 < sizes[0] <= 5000 and sizes[1] > 1000, sizes

    cluster.run(test)


def test_writes_do_not_wait_for_the_syncs_of_a_backlog():
    cluster = new_cluster(**{"log.flush.interval.messages": "1"})
    behind = range(1, 100)
    sync_s = 0.02

    async def sync_slowly(syncs):
        while True:
            await asyncio.sleep(sync_s)
            syncs.finish_running()

    async def test():
        await cluster.create("t", *[[1, 2, 3]] * 100)
        assert not await cluster.produce("t")
        resume = await stop_fetching(cluster, "t", behind)
        syncs = HungSyncs(cluster.nodes[3], "/data/t-")
        disk = asyncio.ensure_future(sync_slowly(syncs))
        resume()
        try:
            writer = cluster.longest_write_s(
                "t", until=lambda: all(3 in cluster.partition("t", number).isr for number in behind)
            )
            assert await asyncio.wait_for(writer, 60) < len(behind) * sync_s / 2
        finally:
            disk.cancel()
            syncs.end()

    cluster.run(test)
