"""Neither damage nor another history makes a voter give up committed metadata silently."""

import asyncio

import pytest

from broker.metadata.committed_end import NO_BOUND, CommittedEndFile, read_committed_end
from broker.metadata.log_damage import set_damage_aside
from broker.metadata.raft_log import KafkaMetadataLog, MetadataLogConfig
from protocol.extensions.files import COMMITTED_METADATA_END
from protocol.ids import OffsetAndEpoch
from protocol.records.batch import iter_batches
from tests.faults.repair.cluster import RepairCluster, on_cluster
from tests.faults.repair.test_second_quorum import DYNAMIC, format_new_disk
from tests.faults.simulation.repair import run_fsck
from tests.support.memory_files import MemoryFiles
from tests.support.snapshot_cluster import keep_history, refusal

METADATA = "__cluster_metadata"
FOLDER = f"/data/{METADATA}-0"
IDLE_RECORDS = {"metadata.max.idle.interval.ms": "500"}
BOUND = f"{FOLDER}/{COMMITTED_METADATA_END}"


def topics(cluster, node):
    return cluster.nodes[node].node.quorum.cache.image.topics.by_name


def position_of(data, name):
    return next(each.position for each in iter_batches(data) if name in bytes(each.buffer))


def zero_topic(data):
    at = data.index(b"orders")
    return data[:at] + bytes(50) + data[at + 50 :]


def cut_topic(data):
    return data[: position_of(data, b"orders")]


def zero_end(data):
    return cut_topic(data).ljust(len(data), b"\0")


@pytest.mark.parametrize("damage", [zero_topic, cut_topic, zero_end])
@pytest.mark.parametrize("is_clean", [pytest.param(True, marks=pytest.mark.extended), False])
@on_cluster(1)
async def test_the_only_voter_takes_no_committed_record_for_torn(cluster, damage, is_clean):
    folder = cluster.folder(1, METADATA)
    await cluster.create("orders", [1])
    await cluster.produce("orders")
    if is_clean:
        await cluster.stop(cluster.nodes[1])
        folder.disk.power_cut()
    else:
        await cluster.crash(loses_power=False)
    folder.change(0, damage)
    damaged = folder.content()
    for _ in range(2):
        assert "fsck --repair" in await refusal(cluster, 1)
        assert folder.content() == damaged
    plan, failed = run_fsck(cluster.nodes[1], cluster.rng, cluster.clock.wall_ms())
    assert not (plan.left or failed)
    await cluster.boot()
    await cluster.until_healthy()
    assert len(await cluster.read("orders")) == 1


@pytest.mark.parametrize("has_old_bound", [True, False])
@on_cluster(1)
async def test_changes_that_span_seconds_are_torn_only_by_a_bound_of_their_run(cluster, has_old_bound):
    folder = cluster.folder(1, METADATA)
    old = folder.disk.read_bytes(BOUND)
    for name in ("orders", "second", "third", "fourth"):
        await cluster.create(name, [1])
    await cluster.crash(loses_power=False)
    folder.change(0, zero_topic)
    folder.disk.tamper(BOUND, old if has_old_bound else None)
    if has_old_bound:
        await cluster.boot()
    else:
        assert "fsck --repair" in await refusal(cluster, 1)


@pytest.mark.parametrize("later_topics", [0, 1])
@on_cluster(1, IDLE_RECORDS)
async def test_without_a_bound_a_write_among_idle_records_can_be_torn(cluster, later_topics):
    folder = cluster.folder(1, METADATA)
    size = len(folder.content())
    await asyncio.sleep(4)
    if later_topics:
        await cluster.create("orders", [1])
    await cluster.crash(loses_power=False)
    folder.change(0, lambda data: data[:size] + bytes(50) + data[size + 50 :])
    if later_topics:
        folder.change(0, lambda data: data[: data.index(b"orders") + 200])
    folder.disk.tamper(BOUND, None)
    await cluster.boot()
    assert "events" in topics(cluster, 1)


@on_cluster(1, IDLE_RECORDS)
async def test_a_copy_that_lacks_only_idle_records_starts(cluster):
    folder = cluster.folder(1, METADATA)
    copied = folder.content()
    await asyncio.sleep(30)
    await cluster.crash(loses_power=False)
    assert folder.content() != copied
    folder.change(0, lambda _: copied)
    await cluster.boot()


@on_cluster()
async def test_a_voter_without_its_committed_end_elects_no_shorter_log(cluster):
    await cluster.stop(cluster.nodes[2])
    await cluster.create("orders", [1, 3])
    await cluster.crash(1, 3, loses_power=False)
    cluster.folder(3, METADATA).change(0, cut_topic)
    for node in (2, 3):
        cluster.nodes[node].start()
    await asyncio.sleep(10)
    assert not any(cluster.nodes[each].node.quorum.raft.is_leader for each in (2, 3))
    assert b"events" in cluster.folder(3, METADATA).content()
    await cluster.boot(1)
    await cluster.until(lambda: all("orders" in topics(cluster, each) for each in (1, 2, 3)))


@pytest.mark.parametrize("beyond_end", [0, 100])
@on_cluster(1)
async def test_a_bound_is_ignored_once_another_program_has_replaced_its_record(cluster, beyond_end):
    disk = cluster.nodes[1].disk
    await cluster.restart()
    await cluster.stop(cluster.nodes[1])
    offset, epoch = read_committed_end(disk, FOLDER)
    CommittedEndFile(disk, FOLDER).write(OffsetAndEpoch(offset + beyond_end, epoch - 1))
    set_damage_aside(disk, "/data", 1, has_other_voters=False, names_other_controllers=False)
    assert disk.exists(BOUND) == (not beyond_end)
    await cluster.boot()
    assert cluster.nodes[1].node.quorum.raft.config.stored_committed_offset == 0
    assert read_committed_end(disk, FOLDER).epoch > epoch


@pytest.mark.parametrize(("span_s", "is_torn"), [(0, True), (4, False)])
@on_cluster(1, IDLE_RECORDS)
async def test_with_other_voters_only_a_brief_end_can_be_torn(cluster, span_s, is_torn):
    folder = cluster.folder(1, METADATA)
    size = len(folder.content())
    await cluster.until(lambda: len(list(iter_batches(folder.content()[size:]))) > 1)
    await asyncio.sleep(span_s)
    await cluster.crash(loses_power=False)
    folder.change(0, lambda data: data[:size] + bytes(50) + data[size + 50 :])
    lost_end = set_damage_aside(folder.disk, "/data", 1, has_other_voters=True, names_other_controllers=True)
    assert (lost_end is None) == folder.disk.exists(BOUND) == is_torn


@on_cluster(1)
async def test_a_bound_beyond_the_end_of_the_opened_log_is_not_used(cluster):
    folder = cluster.folder(1, METADATA)
    await cluster.create("orders", [1])
    await cluster.stop(cluster.nodes[1])
    folder.change(0, cut_topic)
    log = KafkaMetadataLog.open(folder.disk, "/data", MetadataLogConfig(), now_ms=cluster.clock.wall_ms)
    assert log.stored_committed_offset == 0


def test_a_damaged_file_is_no_bound():
    disk = MemoryFiles()
    disk.make_dirs(FOLDER)
    CommittedEndFile(disk, FOLDER).write(OffsetAndEpoch(7, 2))
    data = disk.read_bytes(BOUND)
    assert read_committed_end(disk, FOLDER) == (7, 2)
    for damaged in (b"", data[:5], b"\1" + data[1:], None):
        disk.tamper(BOUND, damaged)
        assert read_committed_end(disk, FOLDER) == NO_BOUND


@pytest.mark.parametrize("kept", ["own", pytest.param("leader's", marks=pytest.mark.extended)])
@pytest.mark.parametrize("has_snapshot", [False, pytest.param(True, marks=pytest.mark.extended)])
@on_cluster()
async def test_a_voter_stops_before_another_history_and_either_can_be_kept(cluster, kept, has_snapshot):
    await keep_one_history(cluster, kept, has_snapshot)


@pytest.mark.parametrize("kept", ["own", "leader's"])
def test_either_history_of_a_dynamic_quorum_can_be_kept(kept):
    cluster = RepairCluster(3)
    for machine in cluster.machines:
        machine.reconfigure(DYNAMIC)
        format_new_disk(machine, b"1" * 16 if machine.id == 1 else None)

    async def test():
        await cluster.until(lambda: all(len(each.quorum.raft.voters) == 3 for each in cluster.running))
        await keep_one_history(cluster, kept, has_snapshot=False)

    cluster.run(test)


async def keep_one_history(cluster, kept, has_snapshot):
    """Two of three machines go back to snapshots of their disks."""
    others = cluster.machines[1:]
    saved = [cluster.save_disk(each.id) for each in others]
    await cluster.create("orders", *[[1]] * (200 if has_snapshot else 1))
    await cluster.produce("orders")
    await cluster.crash(loses_power=False)
    for machine, files in zip(others, saved, strict=True):
        cluster.restore_disk(machine.id, files)
    await cluster.boot(2, 3)
    await cluster.create("other", [2])
    if has_snapshot:
        cluster.folder(cluster.controller.id, METADATA).flip(0)  # The scrubber replaces the log by a snapshot.
        await cluster.scrub()
    before = [cluster.folder(1, each).content() for each in (METADATA, "orders")]
    for _ in range(2):
        assert "lacks committed metadata" in await refusal(cluster, 1)
        assert [cluster.folder(1, each).content() for each in (METADATA, "orders")] == before
    await cluster.stop(*others)
    keep_history(cluster, [1] if kept == "own" else [2, 3])
    await cluster.boot(*(each.id for each in cluster.machines if not each.is_alive), pause_s=10)
    for node in cluster.nodes:
        assert topics(cluster, node).keys() & {"orders", "other"} == {"orders" if kept == "own" else "other"}


@on_cluster(1)
async def test_a_node_refuses_two_added_voters_and_starts_with_its_old_file(cluster):
    machine = cluster.nodes[1]
    old = dict(machine.properties)
    await cluster.write([b"kept"])
    await cluster.stop(machine)
    machine.reconfigure({"controller.quorum.voters": "1@10.0.0.1:9093,2@10.0.0.2:9093,3@10.0.0.3:9093"})
    for _ in range(2):
        assert "From one node to three" in await refusal(cluster, 1)
    machine.reconfigure(old)
    await cluster.boot()
    assert await cluster.read() == [b"kept"]
    assert not cluster.adjustments


@on_cluster()
async def test_a_voter_that_ran_alone_by_mistake_is_told_how_to_rejoin(cluster):
    machine = cluster.nodes[1]
    old = dict(machine.properties)
    await cluster.write([b"kept"])
    await cluster.stop(*cluster.machines)
    machine.reconfigure({"controller.quorum.voters": old["controller.quorum.voters"].split(",")[0]})
    await cluster.boot(1)
    await cluster.stop(machine)
    await cluster.boot(2, 3)
    machine.reconfigure(old)
    assert f"leave them as they are, and move {FOLDER} out" in await refusal(cluster, 1)
    machine.disk.remove_tree(FOLDER)
    await cluster.boot(1)
    await cluster.until_healthy()
    assert await cluster.read() == [b"kept"]


@on_cluster()
async def test_voters_stop_if_the_leader_began_their_epoch_after_their_end(cluster):
    saved = {each: cluster.save_disk(each) for each in (2, 3)}
    await cluster.create("orders", *[[1]] * 100)
    for _ in range(3):
        await cluster.restart()
    await cluster.crash(loses_power=False)
    for node_id, files in saved.items():
        cluster.restore_disk(node_id, files)
    await cluster.boot(2, 3)
    await cluster.create("other", [2])
    await cluster.crash(2, 3, loses_power=False)
    cluster.nodes[1].start()
    assert "lacks committed metadata" in await refusal(cluster, 2)
