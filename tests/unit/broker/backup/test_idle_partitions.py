"""A point leaves out the partitions that have not changed, and still equals one that goes through all of them."""

import asyncio
import random
import sys
from types import SimpleNamespace
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from broker.backup import position_table, uploader, writer
from broker.backup.coordinator import Coordinator
from broker.backup.log_snapshot import LogSnapshot
from broker.backup.position_table import PositionTable
from broker.backup.status import RetryError
from broker.environment.time_slicing import run_to_completion
from protocol.records.batch import iter_batches
from restore.verification import verify
from storage.log_config import LogConfig
from tests.support import requests_in_memory as requests
from tests.support.work import calls_of
from tests.unit.broker.backup.cluster import BackupCluster

KEY = bytes(16), 0
TOPICS = {
    "plain": {},
    "short": {"segment.ms": "2000", "retention.ms": "6000"},
    "table": {"cleanup.policy": "compact", "segment.ms": "1000", "delete.retention.ms": "1000"},
}
SETTINGS = {
    "barnabas.backup.interval.ms": "1000",
    "barnabas.backup.window.ms": "60000",
    "log.cleaner.backoff.ms": "500",
    "log.cleaner.min.cleanable.ratio": "0.01",
    "log.retention.check.interval.ms": "1000",
    "log.initial.task.delay.ms": "0",
}


def make_replica():
    log = SimpleNamespace(
        high_watermark=5,
        log_start_offset=0,
        log_end_offset=9,
        tiered_end_offset=0,
        first_dirty_offset=None,
        truncations=0,
        config=LogConfig(),
        segments=[SimpleNamespace(base_offset=0)],
    )
    state = SimpleNamespace(is_leader=True, leader_epoch=3, leader_epoch_start_offset=0)
    return SimpleNamespace(topic_id=KEY[0], topic_partition=SimpleNamespace(partition=0), log=log, state=state)


def take_cut(table, replicas, known_digest=b""):
    table.take_snapshots(replicas)
    return table.report(run_to_completion(table.read_positions()), bytes(16), known_digest)


@pytest.mark.parametrize("field", LogSnapshot.__struct_fields__)
def test_every_field_of_a_snapshot_is_compared(field):
    replicas = {KEY: make_replica()}
    known = position_table._find_changed(replicas.items(), {})[1]
    assert position_table._find_changed(replicas.items(), known) == (1, {})
    assert position_table._find_changed(replicas.items(), {KEY: replace(known[KEY], **{field: object()})}) == (1, known)


@pytest.mark.parametrize(
    ("is_leader", "epoch_start", "is_in_cut"),
    [(True, 5, True), (True, None, True), (True, 6, False), (False, 5, False)],
)
def test_a_new_leader_is_in_no_cut_before_it_knows_all_committed_records(is_leader, epoch_start, is_in_cut):
    replica = make_replica()
    replica.state.is_leader, replica.state.leader_epoch_start_offset = is_leader, epoch_start
    assert len(take_cut(PositionTable(), {KEY: replica}).positions) == is_in_cut


def test_only_a_caller_with_the_previous_positions_gets_changes():
    table, replicas = PositionTable(), {KEY: make_replica()}
    first = take_cut(table, replicas)
    assert (len(first.positions), first.has_only_changes) == (1, False)
    replicas[KEY].log.log_end_offset += 1
    assert run_to_completion(table.read_digest(replicas)) == first.digest
    assert take_cut(table, replicas, first.digest) == replace(first, positions=[], has_only_changes=True)

    replicas[KEY].log.high_watermark += 1
    assert run_to_completion(table.read_digest(replicas)) != first.digest
    table.take_snapshots(replicas)  # A cut that is dropped.
    assert run_to_completion(table.read_digest(replicas)) != first.digest
    lost = take_cut(table, replicas, first.digest)
    assert [each.end_offset for each in lost.positions] == [6]
    assert take_cut(table, replicas, first.digest) == replace(lost, has_only_changes=False)

    assert run_to_completion(table.read_digest({})) != lost.digest
    assert take_cut(table, {}, lost.digest).removed == [KEY]


def test_idle_partitions_add_no_calls_to_a_point(monkeypatch):
    monkeypatch.setattr(position_table, "COMPARED_AT_ONCE", 1000)

    def count_calls(idle_count):
        cluster, calls = BackupCluster(1, is_compared=False), []

        def count(frame, event, _):
            if event in ("call", "c_call") and "/backup/" in (name := frame.f_code.co_filename):
                calls.append(name)

        async def write_points():
            for _ in range(3):
                await cluster.produce("orders", b"value")
                await cluster.until_backed_up()

        async def scenario():
            await cluster.create("orders")
            await cluster.create("idle", idle_count)
            await cluster.produce("idle", b"value", range(idle_count))
            await write_points()
            await cluster.until(lambda: cluster.status().proven_point)
            await write_points()
            number, before = cluster.chain.latest().number, sys.getprofile()
            sys.setprofile(count)
            try:
                for _ in range(3):
                    await cluster.produce("orders", b"value")
                    await asyncio.sleep(10)  # A point, and a poll that finds no change.
            finally:
                sys.setprofile(before)
            assert cluster.chain.latest().number == number + 3

        cluster.run(scenario)
        return len(calls)

    assert count_calls(100) == count_calls(10) > 0


def test_a_poll_finds_an_active_partition_without_going_through_the_idle_ones():
    def count_calls(idle_count):
        table, replicas = PositionTable(), {(KEY[0], each): make_replica() for each in range(idle_count + 1)}
        for (_, number), replica in replicas.items():
            replica.topic_partition.partition = number
        take_cut(table, replicas)
        replicas[KEY[0], idle_count].log.high_watermark += 1
        digest = take_cut(table, replicas).digest
        assert run_to_completion(table.read_digest(replicas)) == digest
        replicas[KEY[0], idle_count].log.high_watermark += 1
        assert run_to_completion(table.read_digest(replicas)) == b""
        return calls_of(lambda: run_to_completion(table.read_digest(replicas)))

    assert count_calls(2000) == count_calls(10)


@pytest.mark.parametrize(("deleted_count", "is_moved"), [(0, False), (50, True)])
def test_consolidation_leaves_idle_partitions_alone_until_their_object_is_mostly_unused(
    deleted_count, is_moved, monkeypatch
):
    monkeypatch.setattr(writer, "POINTS_PER_FULL", 3)
    cluster, idle = BackupCluster(1), range(uploader.SCARCE_FILES_MAX)

    async def scenario():
        await cluster.create("orders")
        await cluster.create("idle", len(idle) + deleted_count)
        await cluster.produce("idle", b"value", range(len(idle) + deleted_count))
        await cluster.until_backed_up()
        before = [cluster.backup_of("idle", each).ranges for each in idle]
        with patch.object(Coordinator, "_is_erasure_due", return_value=False):
            for each in range(deleted_count):
                cluster.log("idle", len(idle) + each).advance_log_start_offset(1)
            for _ in range(2 * writer.POINTS_PER_FULL + 1):
                await cluster.produce("orders", b"value")
                await cluster.until_backed_up()
        assert ([cluster.backup_of("idle", each).ranges for each in idle] != before) == is_moved
        assert all(cluster.values("idle", each) == [b"value"] for each in idle)

    cluster.run(scenario)


def committed_values(log):
    found = []
    for segment in log.segments:
        for batch in iter_batches(segment.file().pread(segment.size, 0)):
            found += [each for each in batch.records() if log.log_start_offset <= each.offset < log.high_watermark]
    return [(each.key, each.value) for each in found]


async def change_at_random(cluster, rng):
    name, partition = rng.choice(list(TOPICS)), rng.randrange(3)
    await cluster.until(lambda: all(cluster.leader(topic, each) for topic in TOPICS for each in range(3)))
    match rng.choices(["write", "wait", "trim", "settings", "fail", "again", "restart"], [40, 9, 4, 2, 2, 1, 1])[0]:
        case "write":
            await cluster.produce(name, rng.randbytes(50), (partition,), key=b"%d" % rng.randrange(3))
        case "wait":
            await asyncio.sleep(rng.uniform(1, 5))
        case "trim":
            log = cluster.log("plain", partition)
            log.advance_log_start_offset(rng.randint(0, log.high_watermark))
        case "settings":
            log = cluster.log("plain", partition)
            log.update_config(replace(log.config, is_compacted=not log.config.is_compacted))
        case "fail":
            step = rng.choice([(Coordinator, "_upload"), (Coordinator, "_differs"), (writer.PointWriter, "_header")])
            with patch.object(*step, side_effect=RetryError("planted")):
                await cluster.produce(name, b"unwritten", (partition,), key=b"0")
                await asyncio.sleep(1.5)
        case "again":
            client = await cluster.connect(cluster.running[0])
            assert not await requests.delete(client, name)
            client.close()
            await cluster.until(lambda: not any(cluster.leader(name, each) for each in range(3)))
            await cluster.create(name, 3, TOPICS[name])
        case "restart":
            await cluster.stop(machine := rng.choice(cluster.machines))
            await cluster.start(machine)
    await asyncio.sleep(rng.uniform(0, 1))


@pytest.mark.parametrize(
    ("size", "seed"),
    [
        (1, 0),
        pytest.param(3, 1, marks=pytest.mark.extended),
        *(pytest.param(1 + seed % 2 * 2, seed, marks=pytest.mark.long) for seed in range(2, 13)),
    ],
)
def test_points_of_the_changes_equal_points_of_all_partitions(size, seed, monkeypatch):
    """`BackupCluster` compares each step."""
    monkeypatch.setattr(writer, "POINTS_PER_FULL", 15)
    cluster, rng = BackupCluster(size, SETTINGS), random.Random(seed)

    async def scenario():
        for name, config in TOPICS.items():
            await cluster.create(name, 3, config)
        for _ in range(100):
            await change_at_random(cluster, rng)
        await asyncio.sleep(15)
        await cluster.until_backed_up()
        for name in TOPICS:
            for partition in range(3):
                found = [(each.key, each.value) for each in cluster.records(name, partition)]
                expected = committed_values(log := cluster.log(name, partition))
                assert dict(found) == dict(expected) if log.may_have_gaps else found == expected
        assert not verify(cluster.view, cluster.chain.latest(), None).problems

    cluster.run(scenario)
    assert cluster.comparisons["point"] > 20
