"""Tiered topics on one node: copies, reads, retention and deletion, also while the store fails."""

from __future__ import annotations

import asyncio
from unittest.mock import patch

import pytest

from broker.tiering.deletion import SegmentDeleter
from config.dynamic import ConfigLayers
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.batch import iter_batches
from storage.producer_snapshot import decode_snapshot
from tests.faults.simulation.object_store import StoreFaults
from tests.support import requests_in_memory as requests
from tests.support.files_check import damage_in
from tests.support.virtual_cluster import DATA
from tests.unit.broker.tiering.tiered_cluster import (
    FAILED_COPY_DELAY_S,
    TOPIC,
    TieredCluster,
    on_cluster,
    value_at,
    values,
)

pytestmark = pytest.mark.extended

BATCH_BYTES = 170
SEGMENT_BYTES = 3 * BATCH_BYTES


@on_cluster()
async def test_records_are_read_from_remote_storage_also_after_a_restart(cluster):
    await cluster.create()
    await cluster.write_remote(3)
    assert cluster.stored_offsets() == [0, 3, 6]
    assert await cluster.read(4) == values(4, 10)
    assert len((await cluster.fetch(0, max_bytes=1)).records) == BATCH_BYTES
    await cluster.stop(*cluster.machines)
    assert damage_in(cluster.machines[0].disk, [DATA]) == []
    await cluster.start(*cluster.machines)
    assert await cluster.read() == values(0, 10)
    await asyncio.sleep(5)
    assert cluster.stored_offsets() == [0, 3, 6]


@on_cluster()
async def test_list_offsets(cluster):
    await cluster.create({"retention.ms": "-1"})
    assert await cluster.list_offset(-2) == 0
    await cluster.until(lambda: cluster.tiering.metadata.is_complete)
    assert [await cluster.list_offset(each) for each in (-5, -6)] == [-1, 0]
    await cluster.write_remote(3, [10, 20, 30, 15, 90, 50, 60, 90, 70, 80])
    assert [await cluster.list_offset(each) for each in (-1, -2, -3, -4, -5, -6)] == [10, 0, 4, 9, 8, 9]
    assert [await cluster.list_offset(each) for each in (0, 15, 31, 90, 91)] == [0, 1, 4, 4, -1]
    await cluster.produce(b"latest", 95)
    assert [await cluster.list_offset(each) for each in (91, -3)] == [10, 10]
    assert await cluster.delete_records(5) == ErrorCode.NONE
    assert [await cluster.list_offset(each) for each in (-2, 0, 61)] == [5, 5, 7]


@on_cluster()
async def test_the_largest_timestamp_is_never_that_of_a_trimmed_record(cluster):
    await cluster.create({"retention.ms": "-1"})
    await cluster.write_remote(2, [99, 20, 30, 15, 90, 50, 60, 40])
    await cluster.produce(b"local", 40)
    for start, expected in ((1, 4), (5, 6), (7, 7)):
        assert await cluster.delete_records(start) == ErrorCode.NONE
        assert await cluster.list_offset(-3) == expected


@on_cluster()
async def test_a_timestamp_in_the_future_keeps_no_copied_segment_on_the_disk(cluster):
    await cluster.create({"local.retention.bytes": "-2", "local.retention.ms": "20000", "retention.ms": "40000"})
    await cluster.produce(value_at(0), cluster.clock.wall_ms() + 3_000_000)
    await cluster.write_segments(2)
    await asyncio.sleep(10)
    assert cluster.log.local_start_offset == 0
    await cluster.until(lambda: cluster.log.local_start_offset == 7, 60)
    await asyncio.sleep(60)
    assert await cluster.read() == values(0, 7)


@on_cluster()
async def test_a_copy_lag_never_extends_the_retention(cluster):
    await cluster.create({"local.retention.bytes": "-2", "retention.ms": "20000"})
    long_lag = {"remote.copy.lag.ms": "86400000"}
    assert await cluster.configure(long_lag) == ErrorCode.INVALID_CONFIG
    with patch.object(ConfigLayers, "check_topic"):  # As an earlier release did.
        assert await cluster.configure(long_lag) == ErrorCode.NONE
    assert await cluster.configure({"segment.ms": "3600000"}) == ErrorCode.NONE
    await cluster.write_segments(2)
    await cluster.until(lambda: cluster.log.log_start_offset == 7, 40)


@on_cluster()
async def test_an_empty_segment_is_copied_as_an_empty_batch(cluster):
    await cluster.create({"retention.ms": "-1"})
    cluster.log.skip_to(3, cluster.clock.wall_ms())
    cluster.end_offset = 3
    await cluster.write_remote(1)
    (name,) = cluster.objects_of(0, ".log")
    assert [(each.next_offset, list(each.records())) for each in iter_batches(cluster.store.objects[name])] == [(3, [])]
    assert await cluster.read() == values(3, 7)


@on_cluster(settings={"rsm.config.fetch.chunk.cache.size": "8192"})
async def test_a_slow_store_delays_only_remote_reads(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    cluster.store.faults = StoreFaults(latency_s=8.0)
    assert await cluster.list_offset(0, timeout_ms=100) == "REQUEST_TIMED_OUT"
    started_s = cluster.loop.now
    pending = await cluster.fetch(0)
    assert (pending.error_code, pending.records, pending.high_watermark) == (0, b"", 7)
    await cluster.produce(value_at(7))
    assert await cluster.read(6) == values(6, 8)
    assert cluster.loop.now - started_s < 1
    assert await cluster.read() == values(0, 8)


@on_cluster()
async def test_a_fetch_that_would_not_wait_gets_remote_records(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    assert len((await cluster.fetch(0, max_wait_ms=0)).records) == SEGMENT_BYTES
    assert len((await cluster.fetch(1, max_wait_ms=0, min_bytes=0)).records) == 2 * BATCH_BYTES


@on_cluster()
async def test_a_partition_that_waits_for_the_disk_does_not_starve_a_remote_one(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    client = await cluster.connect(cluster.machines[0])
    await requests.create(client, "local", {})
    await requests.produce(client, "local", 0, requests.Batch(0, [b"cold"]))
    local = cluster.machines[0].node.broker.replicas.find("local", 0).log
    partitions = [FetchRequest.FetchPartition(partition_max_bytes=10_000)]
    topics = [FetchRequest.FetchTopic(topic=name, partitions=partitions) for name in (TOPIC, "local")]
    sizes = []
    for _ in range(2):
        local.active.close_file()
        sizes.append(len((await cluster.fetch(0, topics=topics)).records))
        await asyncio.sleep(0.5)
    assert sizes == [0, SEGMENT_BYTES]


@on_cluster()
async def test_a_topic_that_lost_its_settings_keeps_its_objects(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    with patch.object(ConfigLayers, "check_topic"), patch.object(SegmentDeleter, "on_configs"):
        assert await cluster.configure({"remote.storage.enable": "false"}) == ErrorCode.NONE
        await asyncio.sleep(10)
    assert (cluster.stored_offsets(), cluster.safeguards()) == ([0, 3], [("tiering-off-unconfirmed", TOPIC)])
    assert await cluster.configure({"remote.log.delete.on.disable": "true"}) == ErrorCode.NONE
    await cluster.until(lambda: not cluster.stored_offsets() and not cluster.safeguards())


@on_cluster()
async def test_objects_are_removed_although_the_confirmation_is_reset_at_once(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    cluster.tiering.guards.may_write = lambda: False
    await cluster.configure({"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
    await cluster.configure({"remote.log.delete.on.disable": "false"})
    cluster.tiering.guards.may_write = lambda: True
    await cluster.until(lambda: not cluster.stored_offsets())


@on_cluster()
async def test_an_outage_keeps_local_segments_and_leaves_no_objects(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    cluster.store.faults = StoreFaults(late=1.0)
    await cluster.write_segments(2)
    await asyncio.sleep(10)
    copier = cluster.tiering.copier
    assert cluster.log.local_start_offset == 3
    assert copier.lag(cluster.replica()) == (2, 2 * SEGMENT_BYTES)
    assert copier.stalled_s(cluster.replica()) > 8
    assert 3 in cluster.stored_offsets()
    cluster.store.begin_outage(5)
    assert (await cluster.fetch(0)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    cluster.store.end_faults()
    await cluster.until(lambda: cluster.log.local_start_offset == 9)
    await cluster.until(lambda: cluster.stored_offsets() == [0, 3, 6], 3 * FAILED_COPY_DELAY_S)
    assert copier.stalled_s(cluster.replica()) == 0
    assert await cluster.read() == values(0, 10)


@on_cluster()
async def test_a_missing_object_is_an_error_that_skips_no_records(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    cluster.store.objects.clear()
    assert (await cluster.fetch(0)).error_code == ErrorCode.KAFKA_STORAGE_ERROR
    assert await cluster.list_offset(0) == "KAFKA_STORAGE_ERROR"
    assert await cluster.list_offset(-2) == 0


@on_cluster()
async def test_retention_by_size_by_time_and_by_delete_records(cluster):
    await cluster.create({"retention.ms": "60000"})
    await cluster.write_remote(4)
    assert await cluster.delete_records(4) == ErrorCode.NONE
    await cluster.until(lambda: cluster.stored_offsets() == [3, 6, 9])
    assert (await cluster.fetch(3)).error_code == ErrorCode.OFFSET_OUT_OF_RANGE
    assert await cluster.configure({"retention.bytes": str(SEGMENT_BYTES + BATCH_BYTES + 1)}) == ErrorCode.NONE
    await cluster.until(lambda: cluster.stored_offsets() == [6, 9])
    await asyncio.sleep(3)
    assert await cluster.list_offset(-2) == 6
    assert await cluster.read(6) == values(6, 13)
    # The active segment is rolled and copied, and then expires too.
    await cluster.until(lambda: cluster.log.log_start_offset == 13 and not cluster.segment_objects())


@pytest.mark.parametrize("keeps_power", [True, False])
def test_retention_after_a_crash_before_the_checkpoint(keeps_power):
    """Without power, the deleted local segments come back."""
    cluster = TieredCluster()

    async def test():
        await cluster.create({"retention.bytes": str(SEGMENT_BYTES), "flush.messages": "1"})
        await cluster.write_segments(3)
        await cluster.until(lambda: cluster.stored_offsets() == [6] and cluster.log.local_start_offset == 9)
        cluster.machines[0].end(with_power=keeps_power)
        await asyncio.sleep(1)
        await cluster.start(*cluster.machines)
        await asyncio.sleep(10)
        assert await cluster.list_offset(-2) == 6
        assert await cluster.read(6) == values(6, 10)

    cluster.run(test)


@on_cluster()
async def test_deleted_topic_is_removed_after_an_outage_and_a_restart(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    cluster.store.begin_outage(15)
    assert await requests.delete(await cluster.connect(cluster.machines[0]), TOPIC) == ErrorCode.NONE
    await asyncio.sleep(3)
    await cluster.stop(*cluster.machines)
    await cluster.start(*cluster.machines)
    assert cluster.stored_offsets() == [0, 3]
    await cluster.until(lambda: not cluster.stored_offsets())


def test_another_cluster_on_the_same_prefix_keeps_its_objects():
    first, second = TieredCluster(), TieredCluster()
    second.store.objects, second.store.modified_ms = first.store.objects, first.store.modified_ms
    second.machines[0]._rng.seed(2)

    async def write():
        await first.create()
        await first.write_remote(2)

    async def write_and_delete():
        await second.create()
        await second.write_remote(2)
        assert second.stored_offsets() == [0, 0, 3, 3]
        await requests.delete(await second.connect(second.machines[0]), TOPIC)
        await second.until(lambda: len(second.stored_offsets()) == 2)
        await asyncio.sleep(3 * FAILED_COPY_DELAY_S)

    first.run(write)
    objects = dict(first.store.objects)
    second.run(write_and_delete)
    assert second.store.objects == objects


@on_cluster()
async def test_guards_postpone_deletions_and_stop_copies(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    guards = cluster.tiering.guards
    guards.may_delete = lambda segment: False
    await cluster.delete_records(3)
    await asyncio.sleep(5)
    assert cluster.stored_offsets() == [0, 3]
    guards.may_delete, guards.may_write = lambda segment: True, lambda: False
    await cluster.write_segments(1)
    await asyncio.sleep(5)
    assert cluster.stored_offsets() == [0, 3]
    guards.may_write = lambda: True
    await cluster.until(lambda: cluster.stored_offsets() == [3, 6])


@on_cluster()
async def test_disabling_and_enabling_again(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    assert await cluster.configure({"remote.storage.enable": "false"}) == ErrorCode.INVALID_CONFIG
    assert await cluster.configure({"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}) == 0
    await cluster.until(lambda: not cluster.stored_offsets())
    assert await cluster.list_offset(-2) == 6
    assert await cluster.configure({"remote.storage.enable": "true"}) == ErrorCode.NONE
    await cluster.write_remote(1)
    assert await cluster.read(6) == values(6, 10)


@on_cluster()
async def test_disabled_copying_keeps_reads_and_retention(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    assert await cluster.configure({"remote.log.copy.disable": "true"}) == ErrorCode.INVALID_CONFIG
    assert await cluster.configure({"remote.log.copy.disable": "true", "local.retention.bytes": "-2"}) == 0
    await cluster.write_segments(2)
    await asyncio.sleep(5)
    assert cluster.stored_offsets() == [0, 3]
    assert await cluster.read() == values(0, 13)
    assert await cluster.configure({"retention.bytes": str(SEGMENT_BYTES)}) == ErrorCode.NONE
    await cluster.until(lambda: cluster.log.log_start_offset == 9 and not cluster.stored_offsets())


@on_cluster()
async def test_copy_lag_by_size_and_by_time(cluster):
    lag = {"remote.copy.lag.ms": "30000", "remote.copy.lag.bytes": str(2 * SEGMENT_BYTES)}
    await cluster.create({**lag, "local.retention.bytes": "-2"})
    await cluster.write_segments(4)
    await asyncio.sleep(10)
    assert cluster.stored_offsets() == [0, 3]
    assert cluster.tiering.copier.stalled_s(cluster.replica()) < 2
    await cluster.until(lambda: cluster.stored_offsets() == [0, 3, 6, 9], 30)
    assert cluster.log.local_start_offset == 0


@on_cluster()
async def test_missing_producer_snapshots_are_rebuilt(cluster):
    await cluster.create()
    cluster.store.begin_outage(5)
    for sequence in range(3):
        await cluster.produce(value_at(sequence), producer_id=7, producer_epoch=0, base_sequence=sequence)
        cluster.roll()
    disk = cluster.machines[0].disk
    disk.remove(f"{DATA}/{TOPIC}-0/{1:020d}.snapshot")
    disk.write_bytes(f"{DATA}/{TOPIC}-0/{2:020d}.snapshot", b"torn")
    await cluster.until(lambda: cluster.log.tiered_end_offset == 3)
    tiering = cluster.tiering
    for segment in tiering.metadata.segments_of(cluster.replica()).finished:
        (producer,) = decode_snapshot((await tiering.storage.fetch_indexes(segment)).producer_snapshot)
        assert (producer.producer_id, producer.last_sequence) == (7, segment.end_offset)


@on_cluster(settings={"log.dirs": f"{DATA},/other"})
async def test_a_move_between_directories_keeps_the_remote_part(cluster):
    await cluster.create()
    await cluster.produce(value_at(0), producer_id=7, producer_epoch=0, base_sequence=0)
    await cluster.write_remote(2)
    target = DATA if cluster.log.log_dir != DATA else "/other"
    cluster.machines[0].node.broker.replicas.moves.move(TopicPartition(TOPIC, 0), target)
    await cluster.until(lambda: cluster.log.log_dir == target)
    await asyncio.sleep(1)
    cluster.machines[0].end(with_power=False)
    await asyncio.sleep(1)
    await cluster.start(*cluster.machines)
    assert await cluster.read() == values(0, 7)
    assert await cluster.produce(value_at(0), producer_id=7, producer_epoch=0, base_sequence=0) == 0
    assert cluster.stored_offsets() == [0, 3]


@pytest.mark.parametrize("skips_copied", [False, True])
def test_a_new_replica_starts_after_the_remote_part_and_can_lead(skips_copied):
    cluster = TieredCluster(3, {"follower.fetch.last.tiered.offset.enable": str(skips_copied)})
    new = cluster.machines[1]

    async def test():
        await cluster.create({"local.retention.bytes": str(SEGMENT_BYTES)}, replicas=[1])
        await cluster.produce(value_at(0), producer_id=7, producer_epoch=0, base_sequence=0)
        await cluster.write_segments(3)
        await cluster.until(lambda: cluster.log.local_start_offset == 6 and cluster.log.tiered_end_offset == 9)
        await cluster.reassign([2])
        await cluster.until(lambda: cluster.leader() is new)
        assert (cluster.log.log_start_offset, cluster.log.local_start_offset) == (0, 9 if skips_copied else 6)
        assert await cluster.read() == values(0, 10)
        assert await cluster.produce(value_at(0), producer_id=7, producer_epoch=0, base_sequence=0) == 0
        await asyncio.sleep(3)
        assert cluster.stored_offsets() == [0, 3, 6]

    cluster.run(test)


@on_cluster(3, {"replica.lag.time.max.ms": "2000", "unclean.leader.election.interval.ms": "1000"})
async def test_records_that_an_unclean_election_discarded_are_never_read(cluster):
    first, second, _ = cluster.machines
    await cluster.create({"unclean.leader.election.enable": "true"}, replicas=[1, 2])
    await cluster.write_remote(1)
    await cluster.stop(second)
    await cluster.write_remote(2)
    await cluster.stop(first)
    await cluster.start(second)
    await cluster.until(lambda: cluster.leader() is second)
    assert [await cluster.produce(b"new") for _ in range(2)] == [4, 5]
    cluster.roll()
    await cluster.produce(b"new")
    cluster.end_offset, expected = 7, [*values(0, 4), b"new", b"new", b"new"]
    await cluster.until(lambda: cluster.log.local_start_offset == 6)
    assert await cluster.read() == expected
    await cluster.start(first)
    await cluster.until(lambda: len(cluster.replica().state.isr) == 2)
    await cluster.stop(second)
    await cluster.until(lambda: cluster.leader() is first)
    assert await cluster.read() == expected
    assert [batch.base_offset for batch in iter_batches((await cluster.fetch(3)).records)] in ([3], [3, 4, 5])


@on_cluster(settings={"remote.log.reader.threads": "1", "remote.log.reader.max.pending.tasks": "3"})
async def test_a_consumer_of_more_partitions_than_concurrent_reads_starves_nobody(cluster):
    count, machine = 12, cluster.machines[0]
    await cluster.create()
    await cluster.write_remote(1)
    client = await cluster.connect(machine)
    await requests.create(client, "wide", {"remote.storage.enable": "true", "retention.ms": "-1"}, count)
    logs = []
    for index in range(count):
        replica = machine.node.broker.replicas.find("wide", index)
        logs.append(replica.log)
        for offset in range(10):
            await requests.produce(client, "wide", index, requests.Batch(0, [value_at(offset)]))
            replica.log.roll(cluster.clock.wall_ms())
            machine.node.broker.replicas.maybe_flush(replica)
    assert await cluster.configure({"local.retention.bytes": "0"}, name="wide") == ErrorCode.NONE
    await cluster.until(lambda: all(log.local_start_offset == 10 for log in logs))
    cluster.store.faults = StoreFaults(latency_s=0.25)
    offsets = [0] * count

    async def consume():
        while min(offsets) < 10:
            partitions = [
                FetchRequest.FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=BATCH_BYTES)
                for index, offset in enumerate(offsets)
            ]
            topics = [FetchRequest.FetchTopic(topic="wide", partitions=partitions)]
            response = await client.ask(FetchRequest(min_bytes=1, max_wait_ms=500, topics=topics), 12, FetchResponse)
            for each in response.responses[0].partitions:
                offsets[each.partition_index] += len(each.records) // BATCH_BYTES

    wide = asyncio.create_task(consume())
    await cluster.until(lambda: any(offsets))
    assert await cluster.read() == values(0, 4)
    assert sum(offsets) < 5 * count
    await cluster.until(wide.done)
    assert offsets == [10] * count


@on_cluster(settings={"rsm.config.fetch.chunk.cache.size": "0"})
async def test_without_a_cache_a_segment_takes_few_requests(cluster):
    await cluster.create()
    await cluster.write_remote(2)
    cluster.store.faults = StoreFaults(latency_s=1.0)
    started_s = cluster.loop.now
    assert await cluster.read() == values(0, 7)
    assert cluster.loop.now - started_s < 10
