"""Syncs that fail as on Linux, and sectors that cannot be read."""

import asyncio
import errno
import random
from contextlib import suppress

import pytest

from broker.replication.directories import maintenance
from protocol.errors import ErrorCode
from storage import rewrite
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.power_cluster import DURABLE
from tests.faults.simulation.repair import run_fsck

STORAGE_ERROR = ErrorCode.KAFKA_STORAGE_ERROR, []
METADATA = "__cluster_metadata"


def make_unreadable(folder, number, suffix=".log", position=0):
    folder.disk.make_unreadable(folder.files(suffix)[number], position)


def fsck(cluster):
    plan, failed = run_fsck(cluster.nodes[1], random.Random(0), cluster.clock.wall_ms())
    assert not plan.left and not failed


async def reboot(cluster):
    await cluster.damage("stopped", cluster.nodes[1].disk.power_cut)


async def restart_after_failure(cluster):
    await cluster.until(lambda: not cluster.nodes[1].is_alive)
    await asyncio.sleep(1)
    await cluster.boot()
    await cluster.until_healthy()


@on_cluster(1, DURABLE)
async def test_a_retry_after_a_failed_sync_is_on_disk_when_it_is_acknowledged(cluster):
    await cluster.fill()
    cluster.nodes[1].disk.fail("sync", path=cluster.folder(1).files()[-1])
    retried = asyncio.ensure_future(cluster.write([b"retried"], producer_id=7, producer_epoch=0, base_sequence=0))
    await restart_after_failure(cluster)
    assert (await retried).base_offset == len(VALUES)
    await cluster.restart()
    assert await cluster.read() == [*VALUES, b"retried"]


@on_cluster(1)
async def test_a_scrub_does_not_wait_for_a_repair_that_the_stop_has_cancelled(cluster):
    await cluster.fill()
    broker = cluster.running[0].broker
    broker.repairs.request(next(iter(broker.replicas)), 0)
    await broker.repairs.stop()
    assert await broker.repairs.wait_for_attempts() == 1


@on_cluster(1)
async def test_records_that_only_the_page_cache_has_survive_a_failed_sync(cluster):
    await cluster.fill()
    cluster.nodes[1].disk.fail("sync", path=cluster.folder(1).files()[-1])
    await cluster.damage("stopped", lambda: None)
    await reboot(cluster)
    assert cluster.nodes[1].disk.failed_syncs == 1
    assert await cluster.read() == VALUES


@on_cluster(1)
async def test_a_failed_sync_that_the_killed_node_has_not_noticed_is_found_within_a_minute(cluster, monkeypatch):
    monkeypatch.setattr(rewrite, "START_CHECK_BYTES", 0)
    await cluster.fill()
    disk, path = cluster.nodes[1].disk, cluster.folder(1).files()[-1]

    def fail_sync():
        disk.fail("sync", path=path)
        with pytest.raises(OSError, match="Input/output"):
            disk.sync_file(path)

    await cluster.damage("killed", fail_sync)
    await asyncio.sleep(maintenance.SYNC_INTERVAL_S)
    await restart_after_failure(cluster)
    await reboot(cluster)
    assert await cluster.read() == VALUES


@on_cluster(1)
async def test_metadata_survives_a_failed_sync(cluster):
    cluster.nodes[1].disk.fail("sync", path=cluster.folder(1, METADATA).files()[-1])
    await asyncio.gather(cluster.create("interrupted", [1]), return_exceptions=True)
    await restart_after_failure(cluster)
    await cluster.create("later", [1])
    await reboot(cluster)
    assert cluster.partition("interrupted").leader == cluster.partition("later").leader == 1


@on_cluster(1, {"log.flush.offset.checkpoint.interval.ms": "3600000"})
async def test_the_unsynced_end_is_kept_short(cluster, monkeypatch):
    monkeypatch.setattr(maintenance, "UNSYNCED_BYTES_MAX", 5000)
    await cluster.produce("events", size=6000)
    await cluster.produce("ledger", size=1000)
    await asyncio.sleep(maintenance.SYNC_INTERVAL_S + 1)
    checkpoint = cluster.nodes[1].disk.read_bytes("/data/recovery-point-offset-checkpoint")
    assert b"events 0 1" in checkpoint and b"ledger 0 0" in checkpoint


@on_cluster(1)
async def test_an_unreadable_sector_is_a_hole_until_fsck_accepts_it(cluster):
    await cluster.fill()
    make_unreadable(cluster.folder(1), 1)
    for state in ("running", "killed", "stopped"):
        await cluster.damage(state, lambda: None)
        assert await cluster.fetch(8) == STORAGE_ERROR
        await cluster.until(lambda: cluster.safeguards(1) == {"segment-damaged"}, 10)
        assert await cluster.fetch(16) == (0, list(range(16, 24)))
    await cluster.damage("stopped", lambda: fsck(cluster))
    assert await cluster.read() == VALUES[:8] + VALUES[16:]


@pytest.mark.parametrize("state", ["running", "killed", "stopped"])
@on_cluster(1)
async def test_the_records_around_an_unreadable_sector_are_served(cluster, state):
    for _ in range(7):
        await cluster.produce("events", size=3000)
    await cluster.damage(state, lambda: make_unreadable(cluster.folder(1), 0, position=13_000))
    with suppress(ConnectionResetError):  # The response has begun when the read fails.
        await cluster.fetch(0)
    await cluster.until(lambda: cluster.safeguards(1) == {"segment-damaged"}, 20)
    assert [await cluster.fetch(each) for each in (0, 4, 6)] == [(0, [0, 1, 2, 3]), STORAGE_ERROR, (0, [6])]
    assert (await cluster.write([b"later"])).base_offset == 7


@on_cluster(1)
async def test_an_unreadable_unsynced_end_is_no_torn_write(cluster):
    await cluster.fill()
    await cluster.damage("killed", lambda: make_unreadable(cluster.folder(1), -1))
    for state in ("running", "killed", "stopped"):
        await cluster.damage(state, lambda: None)
        assert await cluster.put(None, b"later") == ErrorCode.KAFKA_STORAGE_ERROR
        await cluster.until(lambda: cluster.safeguards(1) == {"segment-damaged"}, 10)
    await cluster.damage("stopped", lambda: fsck(cluster))
    await cluster.write([b"later"])
    assert await cluster.read() == [*VALUES[:24], b"later"]


@pytest.mark.extended
@pytest.mark.parametrize("state", ["running", "killed", "stopped"])
@pytest.mark.parametrize("number", [0, -1])
@on_cluster()
async def test_other_replicas_replace_unreadable_batches(cluster, state, number):
    await cluster.fill()
    await cluster.damage(state, lambda: make_unreadable(cluster.folder(1), number))
    await cluster.scrub()
    await cluster.until(lambda: not cluster.log(1).needs_repair)
    assert cluster.folder(1).content() == cluster.folder(2).content()
    assert await cluster.read() == VALUES


@pytest.mark.parametrize("state", ["killed", pytest.param("stopped", marks=pytest.mark.extended)])
@on_cluster(1)
async def test_unreadable_indexes_and_checkpoints_are_rebuilt(cluster, state):
    await cluster.fill()
    disk = cluster.nodes[1].disk

    def break_files(ending):
        for path in disk.file_paths("/data"):
            if path.endswith(ending) and ("/events-0/" in path or "-0/" not in path):
                disk.make_unreadable(path, 0)

    for ending in ("index", ".snapshot", ".metadata", "epoch-checkpoint", "offset-checkpoint", "segments", "shutdown"):
        await cluster.damage(state, lambda ending=ending: break_files(ending))
        await cluster.scrub()
        assert await cluster.read() == VALUES and not cluster.safeguards(1), ending


@pytest.mark.parametrize("size", [1, pytest.param(3, marks=pytest.mark.extended)])
def test_an_unreadable_end_of_the_metadata_is_never_cut(size):
    @on_cluster(size)
    async def test(cluster):
        await cluster.fill()
        await cluster.crash(1, loses_power=False)
        machine = cluster.nodes[1]
        folder = cluster.folder(1, METADATA)
        folder.delete_all("committed")
        make_unreadable(folder, -1, position=len(folder.content()) - 1)
        if size == 1:
            machine.start()
            await cluster.until(lambda: machine.start_failures)
            assert "fsck --repair" in machine.start_failures[0]
            fsck(cluster)
        await cluster.boot(1)
        await cluster.until_healthy()
        assert await cluster.read() == VALUES

    test()


@on_cluster(1)
async def test_a_disk_that_reads_nothing_goes_offline(cluster):
    await cluster.fill()
    cluster.nodes[1].disk.fail("read", times=None)
    cluster.nodes[1].scrub()
    await restart_after_failure(cluster)
    assert await cluster.read() == VALUES


@on_cluster(1)
async def test_the_scrubber_continues_after_a_file_that_it_cannot_open(cluster):
    await cluster.fill()
    folder = cluster.folder(1)
    folder.flip(2)
    folder.disk.fail("open", errno.EACCES, times=None, path=folder.files()[0])
    await cluster.scrub()
    for state in ("running", "stopped"):
        await cluster.damage(state, lambda: None)
        await cluster.until(lambda: cluster.safeguards(1) == {"scrub-incomplete", "segment-damaged"}, 10)
    await cluster.scrub()
    assert cluster.safeguards(1) == {"segment-damaged"}


@pytest.mark.parametrize("runs_fsck_first", [False, pytest.param(True, marks=pytest.mark.extended)])
@on_cluster(1)
async def test_with_any_small_file_unreadable_a_node_starts_at_once_or_after_fsck(cluster, runs_fsck_first):
    await cluster.fill()
    machine = cluster.nodes[1]
    disk = machine.disk
    await cluster.stop(machine)
    paths = [each for each in disk.file_paths("/data") if METADATA in each or each.count("/") == 2]
    refused = set()
    for path in paths:
        if path.endswith(".log") or not disk.exists(path) or not disk.file_size(path):
            continue
        disk.make_unreadable(path, 0)
        if runs_fsck_first:
            fsck(cluster)
        machine.start()
        await cluster.until(lambda: machine.start_failures or cluster.running)
        if machine.start_failures:
            machine.start_failures.clear()
            refused.add(path.rpartition("/")[2])
            fsck(cluster)
            await cluster.boot(1)
        await cluster.until_healthy()
        assert await cluster.read() == VALUES, path
        await cluster.stop(machine)
    needed = {"meta.properties", "quorum-state", "00000000000000000000-0000000000.checkpoint"}
    assert refused == (set() if runs_fsck_first else needed)
