"""With max.compaction.lag.ms, a topic without new records loses its expired tombstones in one pass."""

import asyncio
import logging

import pytest

from protocol.records.batch import iter_batches
from protocol.records.builder import build_empty_batch
from storage.log_config import UNLIMITED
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


def watch_passes(caplog):
    caplog.clear()
    caplog.set_level(logging.INFO, "broker.replication.compaction")


def list_passes(caplog):
    """Returns the messages about finished and failed passes."""
    return [each for each in caplog.messages if each.startswith(("events-0: compacted", "events-0 cannot be"))]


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
    watch_passes(caplog)
    await asyncio.sleep(10)
    assert list_holders(cluster) == [1]
    await asyncio.sleep(3 * RETENTION_S)
    assert not list_holders(cluster)
    assert len(list_passes(caplog)) == 1
    assert await cluster.fetch(0) == (0, [2])


@on_cluster(1)
async def test_it_also_goes_without_any_retention(cluster):
    await delete_customer(cluster, b"other", retention_s=0)
    assert not list_holders(cluster)


@on_cluster()
async def test_it_waits_for_a_replica_that_is_out_of_sync(cluster, caplog):
    await delete_customer(cluster, b"other")
    await cluster.stop(cluster.nodes[3])
    watch_passes(caplog)
    await asyncio.sleep(2 * RETENTION_S)
    assert list_holders(cluster) == [1, 2, 3] and not list_passes(caplog)
    await cluster.boot(3)
    await cluster.until(lambda: not list_holders(cluster), 20)


@on_cluster(1)
async def test_the_last_record_stays_until_another_follows(cluster):
    await delete_customer(cluster)
    await asyncio.sleep(2 * RETENTION_S)
    assert list_holders(cluster) == [1]
    assert not await cluster.put(b"other", b"1")
    await cluster.until(lambda: not list_holders(cluster), 20)


@on_cluster(1)
async def test_without_a_deadline_it_waits_for_new_records(cluster, caplog):
    await delete_customer(cluster, b"other")
    await cluster.set({"max.compaction.lag.ms": UNLIMITED})
    watch_passes(caplog)
    await asyncio.sleep(3 * RETENTION_S)
    assert list_holders(cluster) == [1] and not list_passes(caplog)
    for _ in range(3):
        assert not await cluster.put(b"other", b"1" * 1500)
    await cluster.until(lambda: not list_holders(cluster), 20)


@on_cluster(1)
async def test_a_half_compacted_segment_waits_for_an_ordinary_pass(cluster, caplog):
    await delete_customer(cluster, b"other")
    await cluster.set({"max.compaction.lag.ms": 3_600_000, "min.cleanable.dirty.ratio": 1})
    cluster.log(1).first_dirty_offset = 2
    watch_passes(caplog)
    await asyncio.sleep(3 * RETENTION_S)
    assert list_holders(cluster) == [1] and not list_passes(caplog)


@on_cluster(1)
async def test_the_extra_pass_cleans_no_new_records_and_leaves_no_empty_batch(cluster, caplog):
    await cluster.set({"cleanup.policy": "compact", "delete.retention.ms": RETENTION_S * 1000})
    for key, value in [(b"customer", None), (b"kept", b"1" * 1500), (b"last", None), (b"new", b"1" * 1500)]:
        assert not await cluster.put(key, value)
    await cluster.until(lambda: cluster.log(1).first_dirty_offset == 3)
    await cluster.set({"max.compaction.lag.ms": 20 * RETENTION_S * 1000, "min.cleanable.dirty.ratio": 0.9})
    for key, value in [(b"new", None), (b"newest", b"1" * 1500)]:
        assert not await cluster.put(key, value)
    watch_passes(caplog)
    await asyncio.sleep(10 * RETENTION_S)
    assert len(list_passes(caplog)) == 1 and cluster.log(1).first_dirty_offset == 3
    batches = [[each.key for each in batch.records()] for batch in iter_batches(cluster.folder(1).content())]
    assert batches == [[b"kept"], [b"last"], [b"new"], [b"new"], [b"newest"]]
    await cluster.until(lambda: b"last" not in cluster.folder(1).content(), 20 * RETENTION_S)


@on_cluster(1)
async def test_it_stays_for_its_whole_retention_after_the_machine_has_slept(cluster, monkeypatch):
    await asyncio.sleep(5)
    monkeypatch.setattr(cluster.nodes[1].node.broker.replicas.retention_clock, "_wait_s", lambda _: RETENTION_S)
    cluster.nodes[1].life.skew_ms += 3 * 86_400_000
    await cluster.set({"cleanup.policy": "compact", "delete.retention.ms": 4 * RETENTION_S * 1000})
    for key, value in [(b"customer", None), (b"other", b"1" * 1500), (b"other", b"1" * 1500)]:
        assert not await cluster.put(key, value)
    await cluster.until(lambda: cluster.log(1).first_dirty_offset, 10)
    await cluster.set({"max.compaction.lag.ms": 2000})
    await asyncio.sleep(3 * RETENTION_S)
    assert list_holders(cluster) == [1]
    await cluster.until(lambda: not list_holders(cluster), 2 * RETENTION_S)


@on_cluster(1)
async def test_a_segment_that_begins_with_the_empty_batch_of_a_repair_has_the_deadline_too(cluster):
    await cluster.set({"cleanup.policy": "compact", "max.compaction.lag.ms": 60_000, "min.cleanable.dirty.ratio": 1})
    log = cluster.log(1)
    log.append_as_follower(build_empty_batch(0, 4), leader_epoch=0, now_ms=cluster.clock.wall_ms())
    for value in (b"address", None):
        assert not await cluster.put(b"customer", value)
    assert len(log.segments) == 1
    await cluster.until(lambda: b"address" not in cluster.folder(1).content(), 90)
