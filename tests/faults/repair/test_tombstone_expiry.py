"""A topic without new records loses its tombstones after delete.retention.ms, in one pass."""

import asyncio
import logging

import pytest

from tests.faults.repair.cluster import on_cluster

RETENTION_S = 30


async def delete_customer(cluster, *later_keys, retention_s=RETENTION_S):
    settings = {"cleanup.policy": "compact", "max.compaction.lag.ms": 2000, "delete.retention.ms": retention_s * 1000}
    await cluster.set(settings)
    for key, value in [(b"customer", b"address"), (b"customer", None), *((each, b"1") for each in later_keys)]:
        assert not await cluster.put(key, value)
    await asyncio.sleep(10)
    assert not any(b"address" in cluster.folder(each).content() for each in cluster.nodes)


def list_holders(cluster):
    return [each for each in cluster.nodes if b"customer" in cluster.folder(each).content()]


@pytest.mark.parametrize("event", [None, "restart", "older release"])
@on_cluster(1)
async def test_one_pass_removes_it_at_its_horizon(cluster, caplog, event):
    await delete_customer(cluster, b"other")
    if event == "restart":
        await cluster.stop(cluster.nodes[1])
        await cluster.boot(1)
        assert cluster.log(1).tombstones_due_ms
    elif event:
        cluster.log(1).tombstones_due_ms = None
    caplog.clear()
    caplog.set_level(logging.INFO, "broker.replication.compaction")
    await asyncio.sleep(10)
    assert list_holders(cluster) == [1]
    await asyncio.sleep(3 * RETENTION_S)
    assert not list_holders(cluster)
    assert sum(each.startswith("events-0: compacted up to") for each in caplog.messages) == 1
    assert await cluster.fetch(0) == (0, [2])


@on_cluster(1)
async def test_it_also_goes_without_any_retention(cluster):
    await delete_customer(cluster, b"other", retention_s=0)
    assert not list_holders(cluster)


@on_cluster()
async def test_it_waits_for_a_replica_that_is_out_of_sync(cluster):
    await delete_customer(cluster, b"other")
    await cluster.stop(cluster.nodes[3])
    await asyncio.sleep(2 * RETENTION_S)
    assert list_holders(cluster) == [1, 2, 3]
    await cluster.boot(3)
    await cluster.until(lambda: not list_holders(cluster), 20)


@on_cluster(1)
async def test_the_last_record_stays_until_another_follows(cluster):
    await delete_customer(cluster)
    await asyncio.sleep(2 * RETENTION_S)
    assert list_holders(cluster) == [1]
    assert not await cluster.put(b"other", b"1")
    await cluster.until(lambda: not list_holders(cluster), 20)
