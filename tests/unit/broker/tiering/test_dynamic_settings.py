"""The broker settings of tiered storage take effect when they change at run time."""

import asyncio

import pytest

from broker.metadata.image import ConfigResourceType
from tests.faults.simulation.object_store import StoreFaults
from tests.unit.broker.tiering.test_tiered_topics import SEGMENT_BYTES, on_cluster
from tests.unit.broker.tiering.tiered_cluster import TieredCluster, values


async def change(cluster, settings):
    assert await cluster.configure(settings, ConfigResourceType.BROKER, "") == 0
    await asyncio.sleep(1)


@pytest.mark.parametrize("kind", ["copy", "fetch"])
def test_quotas_change_at_run_time(kind):
    cluster = TieredCluster(1, {f"remote.log.manager.{kind}.quota.window.num": "2"})

    async def test():
        await cluster.create()
        await change(cluster, {f"remote.log.manager.{kind}.max.bytes.per.second": str(SEGMENT_BYTES // 2)})
        started_s = cluster.loop.now
        await cluster.write_remote(10)
        written_s = cluster.loop.now
        assert await cluster.read() == values(0, 31)
        took_s = {"copy": written_s - started_s, "fetch": cluster.loop.now - written_s}
        assert 15 < took_s.pop(kind) < 30
        assert took_s.popitem()[1] < 6

    cluster.run(test)


@pytest.mark.parametrize(("unit", "lag"), [("ms", 60_000), ("bytes", 10 * SEGMENT_BYTES)])
def test_copy_lag(unit, lag):
    cluster = TieredCluster()

    async def test():
        await cluster.create({"local.retention.bytes": "-2"})
        await change(cluster, {"log.remote.copy.lag.ms": "-1", f"log.remote.copy.lag.{unit}": str(lag)})
        await cluster.write_segments(2)
        await asyncio.sleep(10)
        assert cluster.stored_offsets() == []
        await change(cluster, {f"log.remote.copy.lag.{unit}": "1"})
        await cluster.until(lambda: cluster.stored_offsets() == [0, 3], 10)

    cluster.run(test)


@pytest.mark.parametrize("unit", ["ms", "bytes"])
def test_local_retention(unit):
    cluster = TieredCluster()

    async def test():
        await cluster.create({"local.retention.bytes": None})
        await cluster.write_segments(2)
        await asyncio.sleep(10)
        assert (cluster.stored_offsets(), cluster.log.local_start_offset) == ([0, 3], 0)
        await change(cluster, {f"log.local.retention.{unit}": "1"})
        await cluster.until(lambda: cluster.log.local_start_offset >= 6, 10)
        assert await cluster.read() == values(0, 7)

    cluster.run(test)


@on_cluster()
async def test_time_limits_of_remote_requests(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    await change(cluster, {"remote.fetch.max.wait.ms": "2000", "remote.list.offsets.request.timeout.ms": "3000"})
    cluster.store.faults = StoreFaults(latency_s=1000.0)
    started_s = cluster.loop.now
    assert (await cluster.fetch(0, max_wait_ms=0)).records == b""
    assert cluster.loop.now - started_s == pytest.approx(2, abs=0.2)
    assert await cluster.list_offset(0) == "REQUEST_TIMED_OUT"
    assert cluster.loop.now - started_s == pytest.approx(5, abs=0.4)


@on_cluster(settings={"remote.log.reader.max.pending.tasks": "1", "remote.log.reader.threads": "1"})
async def test_concurrent_reads(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    cluster.store.faults = StoreFaults(latency_s=1000.0)
    for expected in (2, 3):
        for offset in range(6):
            await cluster.fetch(offset)
        assert cluster.tiering.fetches.running == expected
        await change(cluster, {"remote.log.reader.threads": "2"})


@on_cluster()
async def test_concurrent_copies(cluster):
    await cluster.create()
    cluster.store.faults = StoreFaults(latency_s=1000.0)
    await cluster.write_segments(1)
    await cluster.until(lambda: cluster.tiering.copier.queue.idle_ratio == 0.9)
    await change(cluster, {"remote.log.manager.copier.thread.pool.size": "5"})
    assert cluster.tiering.copier.queue.idle_ratio == 0.8


@on_cluster()
async def test_concurrent_deletions(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    cluster.store.faults = StoreFaults(latency_s=1000.0)
    await cluster.delete_records(3)
    await asyncio.sleep(3)
    assert cluster.tiering.deleter.queue.idle_ratio == 0.9
    await change(cluster, {"remote.log.manager.expiration.thread.pool.size": "5"})
    assert cluster.tiering.deleter.queue.idle_ratio == 0.8
