"""A hole that no replica can fill, and gaps that are no holes."""

import asyncio
import random
from itertools import product

import pytest

from protocol.errors import ErrorCode
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.power_cluster import DURABLE
from tests.faults.simulation.repair import repair

STORAGE_ERROR = ErrorCode.KAFKA_STORAGE_ERROR, []


@on_cluster()
async def test_reads_stop_at_a_hole_and_the_bytes_stay(cluster):
    await cluster.fill()
    for node in cluster.nodes:
        cluster.folder(node).flip(1)
    damaged = cluster.folder(1).content()
    await cluster.scrub()
    for state in ("running", "killed", "stopped"):
        await cluster.damage(state, lambda: None)
        await asyncio.sleep(3)
        assert await cluster.fetch(8) == (0, [8, 9])
        assert await cluster.fetch(10) == STORAGE_ERROR
        assert await cluster.fetch(11) == (0, [11, 12, 13, 14, 15])
        assert await cluster.put(None, b"later") == ErrorCode.NONE
        assert cluster.safeguards(1) == {"segment-damaged"}
        assert cluster.folder(1).content().startswith(damaged)


@pytest.mark.parametrize("policy", ["delete", "compact"])
@on_cluster(settings={"log.cleaner.enable": "false"})
async def test_a_hole_shrinks_to_the_batches_that_no_replica_has(cluster, policy):
    await cluster.fill()
    await cluster.set({"cleanup.policy": policy})
    cluster.folder(1).delete(1)
    for node, position in product((2, 3), (600, 850, 1900)):
        cluster.folder(node).flip(1, position)
    await cluster.scrub()
    for state in ("running", "killed"):
        await cluster.damage(state, lambda: None)
        await asyncio.sleep(3)
        found = [await cluster.fetch(each) for each in (8, 10, 12, 15)]
        assert found == [(0, [8, 9]), STORAGE_ERROR, (0, [12, 13, 14]), STORAGE_ERROR]


@pytest.mark.parametrize("state", ["running", "killed", "stopped"])
@pytest.mark.parametrize("ending", ["fsck", "retention", "the file returns"])
@on_cluster(1)
async def test_a_lost_middle_segment_is_never_skipped(cluster, state, ending):
    await cluster.fill()
    folder = cluster.folder(1)
    second = folder.content()[2000:4000]
    await cluster.damage(state, lambda: folder.delete(1))
    await cluster.scrub()
    for again in ("killed", "stopped"):
        await cluster.damage(again, lambda: None)
        assert await cluster.fetch(8) == STORAGE_ERROR
        await cluster.until(lambda: cluster.safeguards(1) == {"records-missing"}, 5)
    if ending == "retention":
        await cluster.set({"retention.bytes": 3000})
    elif ending == "fsck":
        await cluster.damage("stopped", lambda: repair(cluster.nodes[1], random.Random(0), 0))
    else:
        await cluster.damage("stopped", lambda: folder.change(1, lambda _: second))
    await cluster.until(lambda: not cluster.log(1).holes, 10)
    await asyncio.sleep(6)
    assert not cluster.safeguards(1)
    assert await cluster.read() == {"retention": VALUES[16:], "fsck": VALUES[:8] + VALUES[16:]}.get(ending, VALUES)


@on_cluster(1, DURABLE)
async def test_a_replica_whose_end_is_unknown_takes_no_appends(cluster):
    await cluster.fill()
    await asyncio.sleep(5)  # Until its checkpoint, the journal would repair the damage.
    await cluster.damage("killed", lambda: cluster.folder(1).change(-1, lambda data: data[:700] + bytes(800)))
    for state in ("running", "stopped", "killed"):
        await cluster.damage(state, lambda: None)
        assert await cluster.put(None, b"later") == ErrorCode.KAFKA_STORAGE_ERROR
        assert await cluster.fetch(24) == (0, [24, 25])
    await cluster.damage("stopped", lambda: repair(cluster.nodes[1], random.Random(0), 0))
    assert (await cluster.write([b"later"])).base_offset == len(VALUES)


@pytest.mark.parametrize("wait_s", [0.5, 8])
@on_cluster(1, {"log.flush.offset.checkpoint.interval.ms": "20000"})
async def test_segments_that_retention_deleted_before_a_crash_are_not_lost(cluster, wait_s):
    await cluster.fill()
    await cluster.damage("stopped", lambda: None)
    await cluster.set({"retention.bytes": 3000})
    await asyncio.sleep(wait_s)
    await cluster.set({"retention.bytes": -1})
    await cluster.damage("killed", lambda: None)
    assert await cluster.read() == VALUES[16:] and not cluster.safeguards(1)


@pytest.mark.parametrize("state", ["killed", "stopped"])
@on_cluster(1)
async def test_the_manifest_is_ignored_after_another_program_has_run(cluster, state):
    await cluster.fill()
    disk = cluster.nodes[1].disk
    old = disk.read_bytes("/data/barnabas-segments")
    await cluster.damage("stopped", lambda: None)
    await cluster.set({"retention.bytes": 3000})
    await asyncio.sleep(8)
    await cluster.set({"retention.bytes": -1})
    await cluster.damage(state, lambda: disk.tamper("/data/barnabas-segments", old))
    assert await cluster.read() == VALUES[16:] and not cluster.safeguards(1)


@on_cluster(1)
async def test_a_wrong_log_start_checkpoint_deletes_nothing(cluster):
    await cluster.fill()
    disk = cluster.nodes[1].disk
    await cluster.damage("killed", lambda: disk.tamper("/data/log-start-offset-checkpoint", b"0\n1\nevents 0 20\n"))
    assert await cluster.read() == VALUES


@on_cluster(1, {"barnabas.scrub.interval.ms": "60000", "barnabas.scrub.max.bytes.per.second": "2048"})
async def test_the_scrubber_keeps_to_its_rate_and_continues_after_a_restart(cluster):
    await cluster.fill()
    cluster.folder(1).flip(-1)
    await asyncio.sleep(135)
    before = cluster.running[0].broker.scrubber.status()
    assert before.is_running and before.finished_ms is None and not before.holes
    await cluster.damage("stopped", lambda: None)
    scrubber = cluster.running[0].broker.scrubber
    await cluster.until(lambda: scrubber.status().finished_ms, 200)
    after = scrubber.status()
    assert after.holes == 1 and after.started_ms == before.started_ms and after.read_bytes < after.total_bytes
