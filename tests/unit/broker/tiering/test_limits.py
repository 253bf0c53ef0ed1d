"""Slow consumers make progress, and the cache, the metadata and the copy rate stay within their limits."""

import asyncio
from unittest.mock import patch

import pytest

from broker.tiering.failed_copies import ATTEMPTS_MAX
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import iter_batches
from storage.remote import upload_pacer
from storage.remote.errors import InvalidKeyError
from storage.remote.segment_jobs import CopySegment
from tests.faults.simulation.object_store import StoreFaults
from tests.support import requests_in_memory as requests
from tests.unit.broker.tiering.tiered_cluster import TOPIC, TieredCluster, on_cluster, value_at, values

pytestmark = pytest.mark.extended

SMALL_CACHE = {"rsm.config.fetch.chunk.cache.size": "8192"}
PARTITIONS, RECORDS = 12, 4


async def write_wide_topic(cluster):
    (machine,) = cluster.machines
    client = await cluster.connect(machine)
    settings = {"remote.storage.enable": "true", "retention.ms": "-1", "local.retention.bytes": "0"}
    await requests.create(client, "wide", settings, PARTITIONS)
    replicas = [machine.node.broker.replicas.find("wide", index) for index in range(PARTITIONS)]
    for index in range(PARTITIONS):
        for offset in range(RECORDS):
            await requests.produce(client, "wide", index, requests.Batch(0, [value_at(offset)]))
    await cluster.until(lambda: all(each.log.local_start_offset == RECORDS for each in replicas))


async def consume(cluster, offsets, pause_s):
    """Fetches one batch of each partition at a time, together with a local partition that always has data."""
    client = await cluster.connect(cluster.machines[0])
    local = FetchRequest.FetchTopic(topic=TOPIC, partitions=[FetchRequest.FetchPartition(partition_max_bytes=1000)])
    while min(offsets) < RECORDS:
        partitions = [
            FetchRequest.FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=200)
            for index, offset in enumerate(offsets)
        ]
        topics = [local, FetchRequest.FetchTopic(topic="wide", partitions=partitions)]
        response = await client.ask(FetchRequest(min_bytes=1, max_wait_ms=500, topics=topics), 12, FetchResponse)
        for each in response.responses[1].partitions:
            offsets[each.partition_index] += len(list(iter_batches(each.records or b"", partial_tail=True)))
        await asyncio.sleep(pause_s)


@pytest.mark.parametrize("settings", [{}, SMALL_CACHE])
def test_a_slow_consumer_advances_in_every_remote_partition(settings):
    cluster = TieredCluster(1, {**settings, "metadata.max.idle.interval.ms": "0"})

    async def test():
        await cluster.create({"local.retention.bytes": "-2"})
        await cluster.produce(b"local")
        await write_wide_topic(cluster)
        offsets = [0] * PARTITIONS
        task = asyncio.create_task(consume(cluster, offsets, 7))
        await cluster.until(lambda: min(offsets) > 0)
        assert max(offsets) < RECORDS
        await cluster.until(task.done, 400)

    cluster.run(test)


@on_cluster(settings=SMALL_CACHE)
async def test_pending_reads_count_against_the_size_of_the_cache(cluster):
    await cluster.create({"local.retention.bytes": "-2"})
    await write_wide_topic(cluster)
    blocks, peak = cluster.tiering.storage.block_cache.blocks, 0
    task = asyncio.create_task(consume(cluster, [0] * PARTITIONS, 0.3))
    while not task.done():
        peak = max(peak, blocks.size + blocks.reserved_bytes)
        assert blocks.reserved_bytes <= 4096
        await asyncio.sleep(0.01)
    assert 4096 < peak <= 8192
    await cluster.until(lambda: not blocks.reserved_bytes, 5)


@on_cluster(settings=SMALL_CACHE)
async def test_the_results_of_a_consumer_that_is_gone_make_room(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    await write_wide_topic(cluster)
    partitions = [FetchRequest.FetchPartition(partition=index, partition_max_bytes=200) for index in range(PARTITIONS)]
    await cluster.fetch(0, topics=[FetchRequest.FetchTopic(topic="wide", partitions=partitions)])
    started_s = cluster.loop.now
    assert await cluster.read() == values(0, 4)
    assert cluster.loop.now - started_s < 20


@on_cluster(settings={"remote.log.reader.threads": "3"})
async def test_the_reader_threads_limit_the_parallel_downloads(cluster):
    await cluster.create({"local.retention.bytes": "-2"})
    await write_wide_topic(cluster)
    client, running, counts = cluster.tiering.storage._client, [], []
    run = client.run

    async def counting(location, job, *rest):
        running.append(job)
        counts.append(len(running))
        try:
            return await run(location, job, *rest)
        finally:
            running.remove(job)

    cluster.store.faults = StoreFaults(latency_s=0.5)
    with patch.object(client, "run", counting):
        await consume(cluster, [0] * PARTITIONS, 0.1)
    assert max(counts) == 3


@on_cluster()
async def test_an_outage_adds_no_attempts_to_the_metadata(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    cluster.store.begin_outage(100)
    await cluster.write_segments(1)
    await asyncio.sleep(90)
    assert len(cluster.tiering.metadata.segments_of(cluster.replica()).copying) <= 2
    await cluster.until(lambda: cluster.log.local_start_offset == 6, 25)


@on_cluster()
async def test_a_copy_that_the_store_refuses_is_reported_and_has_few_attempts(cluster):
    await cluster.create()
    with patch.object(CopySegment, "run", side_effect=InvalidKeyError("the name is too long")):
        await cluster.write_segments(1)
        await asyncio.sleep(5 * ATTEMPTS_MAX)
        assert len(cluster.tiering.metadata.segments_of(cluster.replica()).by_id) == ATTEMPTS_MAX
        status = cluster.tiering.status.describe(cluster.replica())
        assert (status.is_refused, status.cause) == (True, "the name is too long")
    await cluster.until(lambda: cluster.log.local_start_offset == 3)
    await cluster.until(lambda: len(cluster.tiering.metadata.segments_of(cluster.replica()).by_id) == 1)
    assert await cluster.read() == values(0, 4)


@on_cluster()
async def test_a_store_that_fails_its_check_gets_no_further_attempts(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    cluster.store.faults = StoreFaults(throttled=1.0)
    await cluster.write_segments(1)
    await asyncio.sleep(60)
    failed = cluster.tiering.context.counters[TOPIC].copy_errors
    await asyncio.sleep(60)
    assert cluster.tiering.context.counters[TOPIC].copy_errors == failed > 0
    cluster.store.faults = StoreFaults()
    await cluster.until(lambda: cluster.log.local_start_offset == 6)


@on_cluster(settings={"remote.log.manager.copy.max.bytes.per.second": "10"})
async def test_the_copy_limit_holds_for_segments_that_outlast_the_quota_window(cluster):
    await cluster.create()
    await cluster.write_segments(3)
    await asyncio.sleep(60)
    assert cluster.stored_offsets() == [0, 3]


def test_an_upload_is_paced_within_a_part_and_follows_a_new_limit():
    pacer, waits = upload_pacer.UploadPacer(), []
    pacer.is_enabled, pacer.bytes_per_second = True, 100
    with patch.object(upload_pacer.time, "sleep", waits.append):
        pieces = pacer.pace(iter([bytes(1000)]))
        assert (len(next(pieces)), sum(waits)) == (100, 1)
        pacer.bytes_per_second = 9000
        assert ([len(each) for each in pieces], sum(waits)) == ([900], pytest.approx(1.1))


def test_a_cache_folder_that_does_not_exist_stops_the_start():
    cluster = TieredCluster(1, {"rsm.config.fetch.chunk.cache.path": "/missing"})
    with pytest.raises(AssertionError, match=r"fetch\.chunk\.cache\.path: cannot create a file"):
        cluster.run(None)


@on_cluster(settings={"remote.log.manager.fetch.max.bytes.per.second": "20"})
async def test_parallel_reads_stay_within_the_fetch_limit(cluster):
    await cluster.create({"local.retention.bytes": "-2"})
    await write_wide_topic(cluster)
    offsets = [0] * PARTITIONS
    task = asyncio.create_task(consume(cluster, offsets, 0.3))
    await asyncio.sleep(5)
    assert 0 < sum(offsets) <= 2
    await cluster.until(task.done, 600)
