"""A tiered log keeps its records if a file, an object, a setting or the clock is wrong."""

from __future__ import annotations

import asyncio
import random
import struct
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

import pytest

from broker.tiering.local_retention import CHECKED_AT_ONCE, COPIES_MAX, DamagedCopyError, LocalRetention
from protocol.errors import ErrorCode
from protocol.internal_topics import REMOTE_LOG_METADATA_TOPIC
from storage.remote.errors import StoreError
from storage.remote.partition_state import Lineage
from tests.faults.simulation.object_store import SimulatedStore
from tests.support import requests_in_memory as requests
from tests.support.virtual_cluster import DATA
from tests.unit.broker.tiering.tiered_cluster import TOPIC, TieredCluster, on_cluster, values

EPOCHS_FILE = f"{DATA}/{TOPIC}-0/leader-epoch-checkpoint"
STARTS_FILE = f"{DATA}/log-start-offset-checkpoint"
KEEP_LOCAL = {"local.retention.bytes": "-2", "retention.ms": "-1"}
UNREADABLE = [("remote-copy-unreadable", f"{TOPIC}-0")]
BROKER_RESOURCE = 4
MAX_TIMESTAMP = -3


def without_protection():
    """The controllers of Apache Kafka and of earlier releases do not protect the list of remote segments."""
    return patch("broker.controller.protection._refuse_while_tiered")


async def restart(cluster, files):
    await cluster.stop(*cluster.machines)
    for path, data in files.items():
        cluster.machines[0].disk.write_bytes(path, data)
    await cluster.start(*cluster.machines)
    await asyncio.sleep(5)


async def copy_and_keep(cluster, count, replicas=None):
    await cluster.create(KEEP_LOCAL, replicas)
    await cluster.write_segments(count)
    await cluster.until(lambda: cluster.log.tiered_end_offset == 3 * count)


async def release_local(cluster):
    assert await cluster.configure({"local.retention.bytes": "1"}) == ErrorCode.NONE


def replace_with_first(cluster, suffixes):
    for suffix in suffixes:
        (source,), (target,) = cluster.objects_of(0, suffix), cluster.objects_of(3, suffix)
        cluster.store.objects[target] = cluster.store.objects[source]


@on_cluster()
async def test_lost_leader_epochs_are_rebuilt_from_the_remote_metadata(cluster):
    await cluster.create()
    for _ in range(3):
        await cluster.write_remote(1)
        await restart(cluster, {})
    epochs = cluster.log.leader_epochs.entries[:-1]
    await restart(cluster, {EPOCHS_FILE: b""})
    assert cluster.log.leader_epochs.entries[:-1] == epochs
    assert cluster.stored_offsets() == [0, 3, 6]
    assert await cluster.read() == values(0, 10)
    assert cluster.safeguards() == []


@pytest.mark.parametrize("is_tiered", [True, False])
@pytest.mark.parametrize("wrong_start", [5, 900])
def test_a_wrong_checkpoint_of_the_start_deletes_nothing(is_tiered, wrong_start):
    cluster = TieredCluster()

    async def test():
        await cluster.create({} if is_tiered else {"remote.storage.enable": "", "local.retention.bytes": ""})
        await cluster.write_segments(2)
        assert await cluster.delete_records(1) == ErrorCode.NONE
        await restart(cluster, {STARTS_FILE: f"0\n1\n{TOPIC} 0 {wrong_start}\n".encode()})
        assert await cluster.list_offset(-2) == 1
        assert await cluster.read(1) == values(1, 7)

    cluster.run(test)


@on_cluster()
async def test_a_trim_survives_a_crash_and_then_a_clean_restart(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    assert await cluster.delete_records(1) == ErrorCode.NONE
    cluster.machines[0].end(with_power=True)
    await asyncio.sleep(1)
    await cluster.start(*cluster.machines)
    await restart(cluster, {})
    assert await cluster.list_offset(-2) == 1


@on_cluster()
async def test_a_lost_checkpoint_of_the_start_is_no_gap(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    await cluster.delete_records(3)
    await cluster.until(lambda: cluster.stored_offsets() == [3])
    await restart(cluster, {STARTS_FILE: b"0\n0\n", EPOCHS_FILE: b"0\n1\n0 0\n"})
    assert (await cluster.list_offset(-2), cluster.safeguards()) == (3, [])


@on_cluster()
async def test_lost_remote_metadata_never_raises_the_start(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    with without_protection():
        await requests.delete(await cluster.connect(cluster.machines[0]), REMOTE_LOG_METADATA_TOPIC)
    await cluster.until(cluster.safeguards)
    assert cluster.safeguards() == [("remote-segments-missing", f"{TOPIC}-0@6")]
    assert (await cluster.list_offset(-2), cluster.stored_offsets()) == (0, [0, 3])
    assert (await cluster.fetch(0)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert await cluster.delete_records(6) == ErrorCode.NONE
    await cluster.until(lambda: not cluster.safeguards())


@on_cluster()
async def test_local_segments_stay_while_the_store_cannot_be_read(cluster):
    await copy_and_keep(cluster, 2)
    cluster.store.begin_outage(30)
    await release_local(cluster)
    await asyncio.sleep(25)
    assert (cluster.log.local_start_offset, cluster.safeguards()) == (0, UNREADABLE)
    await cluster.until(lambda: cluster.log.local_start_offset == 6)
    assert (cluster.stored_offsets(), cluster.safeguards()) == ([0, 3], [])


DAMAGE = {
    "no manifest": lambda cluster: cluster.store.objects.pop(cluster.objects_of(3, ".rsm-manifest")[0]),
    "no indexes": lambda cluster: cluster.store.objects.pop(cluster.objects_of(3, ".indexes")[0]),
    "a short segment": lambda cluster: cluster.store.change(
        name := cluster.objects_of(3, ".log")[0], cluster.store.objects[name][:-1]
    ),
    "a manifest of another size": lambda cluster: cluster.store.change(
        name := cluster.objects_of(3, ".rsm-manifest")[0], cluster.store.objects[name].replace(b":510", b":340")
    ),
    "another segment": lambda cluster: replace_with_first(cluster, [".log"]),
    "another manifest": lambda cluster: replace_with_first(cluster, [".rsm-manifest"]),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_copy_is_made_again_before_the_local_segment_goes(damage):
    cluster = TieredCluster()

    async def test():
        await cluster.create(KEEP_LOCAL)
        await cluster.write_segments(3, range(100, 110))
        await cluster.until(lambda: cluster.log.tiered_end_offset == 9)
        DAMAGE[damage](cluster)
        await release_local(cluster)
        await cluster.until(lambda: cluster.log.local_start_offset == 9)
        assert cluster.stored_offsets() == [0, 3, 3, 6]
        assert await cluster.read() == values(0, 10)
        assert (await cluster.list_offset(104), cluster.safeguards()) == (4, [])

    cluster.run(test)


@on_cluster()
async def test_a_store_that_loses_every_object_gets_few_copies(cluster):
    await cluster.create()
    await asyncio.sleep(5)
    cluster.store.loses_writes = True
    await cluster.write_segments(1)
    await asyncio.sleep(60)
    assert len(cluster.tiering.metadata.segments_of(cluster.replica()).finished) == COPIES_MAX
    assert (cluster.log.local_start_offset, cluster.safeguards()) == (0, UNREADABLE)


def test_a_follower_with_another_store_keeps_its_segments():
    cluster = TieredCluster(2)
    leader, follower = cluster.machines
    follower.store = SimulatedStore(cluster.loop, random.Random(1))

    async def test():
        await cluster.create()
        await cluster.write_remote(2)
        await asyncio.sleep(20)
        assert cluster.replica(follower).log.local_start_offset == 0
        assert (cluster.safeguards(leader), cluster.safeguards(follower)) == ([], UNREADABLE)
        assert not any(TOPIC in name for name in follower.store.objects)

    cluster.run(test)


@on_cluster()
async def test_a_long_backlog_leaves_the_disk_in_one_retention_check(cluster):
    count = 2 * CHECKED_AT_ONCE + 1
    await copy_and_keep(cluster, count)
    await release_local(cluster)
    await cluster.until(lambda: cluster.log.local_start_offset == 3 * count)
    assert await cluster.read(3 * count - 2) == values(3 * count - 2, 3 * count + 1)


@pytest.mark.parametrize("suffixes", [[".log"], [".log", ".indexes", ".rsm-manifest"]])
def test_the_objects_of_another_segment_skip_no_records(suffixes):
    cluster = TieredCluster()

    async def test():
        await cluster.create({"retention.ms": "-1"})
        await cluster.write_remote(3, range(100, 110))
        replace_with_first(cluster, suffixes)
        assert (await cluster.fetch(3)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
        assert await cluster.list_offset(104) == "KAFKA_STORAGE_ERROR"

    cluster.run(test)


@on_cluster(3, {"replica.lag.time.max.ms": "2000", "unclean.leader.election.interval.ms": "1000"})
async def test_discarded_segments_stay_and_are_listed_until_they_expire(cluster):
    first, second, _ = cluster.machines
    await cluster.create({"unclean.leader.election.enable": "true", "retention.ms": "-1"}, replicas=[1, 2])
    await cluster.stop(second)
    await cluster.write_remote(2)
    await cluster.stop(first)
    await cluster.start(second)
    await cluster.until(lambda: cluster.leader() is second and cluster.safeguards())
    await asyncio.sleep(10)
    assert cluster.safeguards() == [("remote-segments-unreferenced", f"{TOPIC}-0@6")]
    assert cluster.stored_offsets() == [0, 3]
    assert await cluster.configure({"retention.ms": "1000"}) == ErrorCode.NONE
    await cluster.until(lambda: not cluster.stored_offsets() and not cluster.safeguards())


@on_cluster()
async def test_paused_retention_keeps_records_and_the_objects_of_deleted_topics(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    assert await cluster.configure({"barnabas.retention.paused": "true"}, BROKER_RESOURCE, "") == ErrorCode.NONE
    assert await cluster.configure({"retention.ms": "1", "retention.bytes": "1"}) == ErrorCode.NONE
    await asyncio.sleep(10)
    assert await cluster.read() == values(0, 7)
    assert cluster.safeguards() == [("retention-paused", "barnabas.retention.paused")]
    await requests.create(client := await cluster.connect(cluster.machines[0]), "other", {})
    await requests.delete(client, TOPIC)
    await asyncio.sleep(10)
    assert cluster.stored_offsets() == [0, 3]
    cluster.leader = lambda: cluster.machines[0]
    assert await cluster.configure({"barnabas.retention.paused": "false"}, BROKER_RESOURCE, "") == ErrorCode.NONE
    await cluster.until(lambda: not cluster.stored_offsets())


@pytest.mark.parametrize("is_tiered", [True, False])
def test_a_step_of_the_clock_expires_nothing(is_tiered):
    cluster = TieredCluster()

    async def test():
        await cluster.create({} if is_tiered else {"remote.storage.enable": "", "local.retention.bytes": ""})
        await cluster.write_segments(2)
        await asyncio.sleep(5)
        cluster.machines[0].life.skew_ms += 30 * 86_400_000
        await asyncio.sleep(20)
        assert await cluster.read() == values(0, 7)
        assert cluster.safeguards() == [("clock-stepped", "the wall clock")]

    cluster.run(test)


@on_cluster()
async def test_nothing_is_copied_from_the_start_of_an_open_transaction_on(cluster):
    await cluster.create(KEEP_LOCAL)
    await cluster.write_segments(1)
    await cluster.configure({"transaction.partition.verification.enable": "false"}, BROKER_RESOURCE, "")
    await cluster.produce(b"open", producer_id=7, producer_epoch=0, base_sequence=0, is_transactional=True)
    await cluster.write_segments(2)
    await asyncio.sleep(10)
    assert cluster.log.last_stable_offset == 4
    assert cluster.stored_offsets() == [0]


@on_cluster(settings={"rsm.config.compression.enabled": "true"})
async def test_a_compressed_copy_passes_the_check(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    assert (cluster.stored_offsets(), await cluster.read()) == ([0], values(0, 4))


@on_cluster()
async def test_the_index_of_another_segment_skips_no_records(cluster):
    await cluster.create({"index.interval.bytes": "1"})
    await cluster.write_remote(1)
    (name,) = cluster.objects_of(0, ".indexes")
    data = cluster.store.objects[name]
    assert data[:16] == struct.pack(">4i", 1, 170, 2, 340)
    cluster.store.change(name, struct.pack(">4i", 0, 170, 1, 340) + data[16:])
    assert await cluster.read(1) == values(1, 4)


@on_cluster()
async def test_a_search_by_time_does_not_skip_a_gap(cluster):
    await cluster.create({"retention.ms": "-1"})
    await cluster.write_remote(2, range(100, 120))
    with without_protection():
        await requests.delete(await cluster.connect(cluster.machines[0]), REMOTE_LOG_METADATA_TOPIC)
    await cluster.until(cluster.safeguards)
    await cluster.write_remote(1, range(100, 120))
    for timestamp in (101, 107, 109, MAX_TIMESTAMP):
        assert await cluster.list_offset(timestamp) == "KAFKA_STORAGE_ERROR"
    assert await cluster.delete_records(6) == ErrorCode.NONE
    assert [await cluster.list_offset(each) for each in (101, 107, MAX_TIMESTAMP)] == [6, 7, 9]


@on_cluster()
async def test_a_wrong_time_index_skips_no_records(cluster):
    await cluster.create({"index.interval.bytes": "1", "retention.ms": "-1"})
    await cluster.write_remote(1, range(100, 104))
    (name,) = cluster.objects_of(0, ".indexes")
    right, wrong = struct.pack(">qiqi", 101, 1, 102, 2), struct.pack(">qiqi", 37, 1, 38, 2)
    assert right in cluster.store.objects[name]
    cluster.store.change(name, cluster.store.objects[name].replace(right, wrong))
    assert await cluster.list_offset(101) == 1


@on_cluster()
async def test_a_tiered_topic_does_not_inherit_compaction(cluster):
    await cluster.create()
    assert await cluster.configure({"log.cleanup.policy": "compact,delete"}, BROKER_RESOURCE, "") == ErrorCode.NONE
    await cluster.until(cluster.safeguards)
    assert cluster.safeguards() == [("setting-unusable", f"topic {TOPIC} log.cleanup.policy")]
    assert not cluster.log.config.is_compacted
    await cluster.write_remote(1)  # A compacted topic would reject these records, which have no keys.
    assert await cluster.configure({"cleanup.policy": "delete"}) == ErrorCode.NONE
    await cluster.until(lambda: not cluster.safeguards())


@on_cluster()
async def test_a_missing_folder_of_the_only_replica_is_not_created_empty(cluster):
    (machine,) = cluster.machines
    folder = f"{DATA}/{TOPIC}-0"

    async def restart_after_rename(source, target):
        await cluster.stop(machine)
        machine.disk.rename(source, target)
        await cluster.start(machine)
        await asyncio.sleep(5)

    await cluster.create()
    await cluster.write_remote(1)
    await restart_after_rename(folder, f"{DATA}/elsewhere")
    assert cluster.safeguards(machine) == [("log-missing", f"{TOPIC}-0")]
    await restart(cluster, {})
    assert cluster.safeguards(machine) == [("log-missing", f"{TOPIC}-0")]
    await restart_after_rename(f"{DATA}/elsewhere", folder)
    assert (await cluster.read(), cluster.safeguards()) == (values(0, 4), [])
    await restart_after_rename(folder, f"{DATA}/elsewhere")
    await requests.delete(await cluster.connect(machine), TOPIC)
    await cluster.create()
    assert (await cluster.produce(b"new"), cluster.safeguards()) == (0, [])


@on_cluster()
async def test_a_copy_that_leaves_the_logs_history_lets_no_local_segment_go(cluster):
    await copy_and_keep(cluster, 1)
    check = cluster.tiering._local_retention._check_copy
    assert await check(cluster.replica(), 0) == 3
    with patch.object(Lineage, "includes", lambda *_: False):
        assert "no remote segment has offset 0" in (await check(cluster.replica(), 0)).detail


@pytest.mark.parametrize(("error", "is_replaced"), [(StoreError, False), (DamagedCopyError, True)])
def test_a_copy_is_replaced_only_if_the_store_shows_that_it_is_damaged(error, is_replaced):
    cluster = TieredCluster()

    async def test():
        await copy_and_keep(cluster, 1)
        retention = cluster.tiering._local_retention
        with patch.object(type(retention._storage), "verify_segment", AsyncMock(side_effect=error("a test"))):
            assert bool((await retention._check_copy(cluster.replica(), 0)).damaged) == is_replaced

    cluster.run(test)


@pytest.mark.parametrize(("segment_size", "checked_end"), [(1, CHECKED_AT_ONCE), (500, 500)])
async def test_one_check_covers_a_batch_of_copies_and_at_least_one_local_segment(segment_size, checked_end):
    segments = [SimpleNamespace(base_offset=offset) for offset in range(0, 1000, segment_size)]
    replica = SimpleNamespace(log=SimpleNamespace(local_start_offset=0, log_start_offset=0, segments=segments))
    retention = SimpleNamespace(_check_copy=AsyncMock(side_effect=lambda _, offset: offset + 1))
    assert await LocalRetention._check_copies(retention, replica, 1000) == (checked_end, None)


@on_cluster()
async def test_a_failed_read_is_reported_until_it_succeeds_or_a_minute_has_passed(cluster):
    def read_error():
        return cluster.tiering.status.describe(cluster.replica()).read_error

    await cluster.create()
    await cluster.write_remote(4)
    (first,), (last,) = cluster.objects_of(0, ".log"), cluster.objects_of(9, ".log")
    data = cluster.store.objects.pop(first)
    del cluster.store.objects[last]
    assert (await cluster.fetch(0)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert (await cluster.fetch(3)).records
    assert first.rpartition("/")[2] in read_error()
    cluster.store.objects[first] = data
    assert (await cluster.fetch(0)).records
    assert read_error() == ""
    assert (await cluster.fetch(9)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert read_error()
    await asyncio.sleep(61)
    assert read_error() == ""


@on_cluster()
async def test_copying_continues_if_the_list_of_segments_is_set_to_compact(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    with without_protection():
        assert await cluster.configure({"cleanup.policy": "compact"}, name=REMOTE_LOG_METADATA_TOPIC) == ErrorCode.NONE
    await cluster.write_remote(1)
    assert cluster.stored_offsets() == [0, 3]
