"""A damaged replica gets its batches back, and the others lose none."""

import asyncio
import random

import pytest

from broker.repair.history import FAULTS_PER_SEGMENT_MAX
from protocol.errors import ErrorCode
from protocol.records.batch import iter_batches
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import DURABLE, LEDGER, try_commit
from tests.faults.simulation.repair import run_fsck
from tests.faults.simulation.transactional_producer import NEWER
from tests.support.files_check import damage_in

BATCH = 250
DAMAGE = {
    "bit": lambda folder: folder.flip(1),
    "bit in the active segment": lambda folder: folder.flip(-1),
    "bit in the last batch": lambda folder: folder.flip(-1, -5),
    "higher offset": lambda folder: folder.flip(1, BATCH + 7, 64),
    "lower offset": lambda folder: folder.flip(1, BATCH + 7, 1),
    "last offset": lambda folder: folder.flip(-1, -BATCH + 7, 64),
    "epoch": lambda folder: folder.flip(1, BATCH + 15, 4),
    "epoch of a last batch": lambda folder: folder.flip(1, -BATCH + 15, 4),
    "length": lambda folder: folder.flip(1, BATCH + 9),
    "zeros": lambda folder: folder.change(1, lambda data: bytes(700) + data[700:]),
    "cut within a batch": lambda folder: folder.change(1, lambda data: data[:700]),
    "cut after a batch": lambda folder: folder.change(1, lambda data: data[:-BATCH]),
    "cut end": lambda folder: folder.change(-1, lambda data: data[:700]),
    "first segment": lambda folder: folder.delete(0),
    "middle segment": lambda folder: folder.delete(1),
    "last segment": lambda folder: folder.delete(-1),
    "all segments": lambda folder: folder.delete_all(".log"),
    "offset index": lambda folder: folder.flip(1, 7, 64, ".index"),
    "time index": lambda folder: folder.flip(0, -10, 1, ".timeindex"),
}
STATES = [pytest.param(each, marks=pytest.mark.extended) for each in ("running", "killed")]


async def check_repair(cluster, state, kind):
    await cluster.fill()
    whole = cluster.folder(2).content()
    assert len(whole) == BATCH * len(VALUES)
    await cluster.damage(state, lambda: DAMAGE[kind](cluster.folder(1)))
    await cluster.scrub()
    await cluster.until(lambda: cluster.folder(1).content() == whole, 10)
    assert await cluster.read() == VALUES
    assert cluster.folder(2).content() == cluster.folder(3).content() == whole
    await cluster.write([b"later"])
    assert not cluster.safeguards(1) and not cluster.adjustments
    await cluster.stop(cluster.nodes[1])
    assert not damage_in(cluster.nodes[1].disk, ["/data"])


@pytest.mark.parametrize("state", [*STATES, "stopped"])
@pytest.mark.parametrize("kind", DAMAGE)
@on_cluster()
async def test_damage_is_repaired(cluster, state, kind):
    await check_repair(cluster, state, kind)


@pytest.mark.extended
@pytest.mark.parametrize("kind", [each for each in DAMAGE if "last" in each or "active" in each or "end" in each])
@on_cluster(settings=DURABLE)
async def test_recovery_keeps_synced_batches_after_damage(cluster, kind):
    await check_repair(cluster, "killed", kind)


@on_cluster()
async def test_replicas_with_different_damage_repair_each_other_without_an_election(cluster):
    await cluster.fill()
    whole, before = cluster.folder(1).content(), cluster.partition(TOPIC)
    cluster.folder(1).delete(1)
    cluster.folder(2).flip(1, 100)
    cluster.folder(3).flip(1, 900)
    await cluster.scrub()
    await cluster.until(lambda: all(cluster.folder(each).content() == whole for each in cluster.nodes), 10)
    assert cluster.partition(TOPIC) == before


@on_cluster()
async def test_a_new_replica_makes_the_leader_check_its_segment(cluster):
    await cluster.fill()
    whole = cluster.folder(1).content()
    cluster.folder(1).flip(0)
    await cluster.damage("killed", lambda: cluster.nodes[2].disk.remove_tree("/data/events-0"), node=2)
    assert cluster.folder(1).content() == cluster.folder(2).content() == whole


@pytest.mark.parametrize(("segment", "offset"), [(1, 8), (-1, 24)])
@on_cluster()
async def test_a_consumer_that_stops_at_a_wrong_checksum_causes_a_repair(cluster, segment, offset):
    await cluster.fill()
    await asyncio.sleep(6)
    whole = cluster.folder(1).content()
    cluster.folder(1).flip(segment)
    await cluster.fetch(offset)
    await cluster.until(lambda: cluster.folder(1).content() == whole, 10)


@pytest.mark.parametrize("state", ["killed", "stopped"])
@on_cluster()
async def test_fsck_leaves_a_segment_that_only_the_manifest_knows_to_the_other_replicas(cluster, state):
    def change():
        cluster.folder(1).delete(0)
        cluster.folder(1).delete_all(".index")
        cluster.folder(1).change(-1, lambda data: data[:-10])
        cluster.nodes[1].disk.write_atomically("/data/cleaner-offset-checkpoint", b"gives fsck something to repair")
        assert "the node had synced it" in str(damage_in(cluster.nodes[1].disk, ["/data"]))
        run_fsck(cluster.nodes[1], random.Random(0), 0)

    await cluster.fill()
    await asyncio.sleep(5)
    await cluster.damage(state, change)
    assert await cluster.read() == VALUES


@on_cluster()
async def test_a_coordinator_repairs_its_log_before_it_loads(cluster):
    await cluster.write([b"one"])
    group = cluster.group()
    while not await try_commit(group, 1):
        await asyncio.sleep(0.5)
    await cluster.damage("stopped", lambda: cluster.folder(2, "__consumer_offsets").flip(0, 80), node=2)
    await cluster.until(lambda: cluster.partition("__consumer_offsets").leader == 2)
    assert await cluster.group().awaited_offsets([0], is_stable=True) == {0: 1}


@pytest.mark.parametrize("node", [1, 2, 3])
@on_cluster()
async def test_a_folder_that_is_copied_again_after_a_crash_of_all_is_not_reported(cluster, node):
    await cluster.fill()
    await cluster.crash(loses_power=False)
    cluster.nodes[node].disk.remove_tree("/data/events-0")
    await cluster.boot(*(each for each in cluster.nodes if each != node), node, pause_s=2)
    await cluster.until_healthy()
    await asyncio.sleep(6)
    assert await cluster.read() == VALUES and not cluster.safeguards(node)


@pytest.mark.parametrize(("state", "content"), [("killed", bytes(8)), ("stopped", b"0\n1\n8 0\n")])
@on_cluster(1)
async def test_damaged_leader_epochs_are_written_again_at_the_start(cluster, state, content):
    await cluster.fill()
    await cluster.damage(state, lambda: cluster.folder(1).change(0, lambda _: content, "-checkpoint"))
    assert cluster.nodes[1].disk.read_bytes("/data/events-0/leader-epoch-checkpoint") == b"0\n1\n0 0\n"


@on_cluster()
async def test_the_last_replica_to_stop_has_lost_its_folder(cluster):
    await cluster.fill()
    await cluster.set({"min.insync.replicas": 3})
    for node in (2, 3, 1):
        await cluster.stop(cluster.nodes[node])
    cluster.nodes[1].disk.remove_tree("/data/events-0")
    await cluster.boot()
    await cluster.until_healthy()
    assert await cluster.read() == VALUES
    assert not cluster.safeguards(1)


@pytest.mark.parametrize("state", [*STATES, "stopped"])
@pytest.mark.parametrize("kind", ["marker", "wrong index", "no index", "no indexes"])
@on_cluster(settings=DURABLE)
async def test_transactions_keep_their_outcomes(cluster, state, kind):
    await cluster.set({}, LEDGER)
    producer, folder = await cluster.transactional_producer(NEWER), cluster.folder(1, LEDGER)
    for number, value in enumerate(VALUES[:10]):
        await producer.send(0, [value])
        await producer.end(is_commit=number % 2 == 1)
    await asyncio.sleep(2)
    changes = {
        "marker": lambda: folder.flip(-1, BATCH + 70),
        "wrong index": lambda: folder.flip(0, 34 + 17, 4, ".txnindex"),
        "no index": lambda: folder.delete_all(".txnindex"),
        "no indexes": lambda: folder.delete_all("index"),
    }
    await cluster.damage(state, changes[kind])
    if state == "running" or not kind.startswith("no"):
        await cluster.scrub()
    assert await cluster.read(LEDGER) == VALUES[1:10:2]
    await cluster.stop(cluster.nodes[1])
    assert not damage_in(cluster.nodes[1].disk, ["/data"])


@pytest.mark.parametrize("cause", ["full", "failing"])
@on_cluster(settings={"barnabas.disk.reserved.bytes": "262144"})
async def test_a_leader_that_cannot_repair_hands_over(cluster, cause):
    await cluster.fill()
    disk = cluster.nodes[1].disk
    if cause == "full":
        disk.capacity_bytes = disk.used_bytes() + 1_000_000
    for _ in range(1 if cause == "full" else FAULTS_PER_SEGMENT_MAX + 1):
        cluster.folder(1).flip(1)
        await cluster.scrub()
    await asyncio.sleep(10)
    assert cluster.partition(TOPIC).leader != 1 and await cluster.read() == VALUES
    assert cluster.safeguards(1) == {"segment-damaged", *["disk-failing"] * (cause == "failing")}
    if cause == "full":
        disk.capacity_bytes = None
        await cluster.until(lambda: cluster.partition(TOPIC).leader == 1)
        assert await cluster.read() == VALUES and not cluster.safeguards(1)


@pytest.mark.long
@pytest.mark.parametrize("step", range(45))
@on_cluster()
async def test_a_power_failure_during_a_repair_loses_nothing(cluster, step):
    await cluster.fill()
    whole, machine = cluster.folder(1).content(), cluster.nodes[1]
    cluster.folder(1).delete(0)
    machine.disk.crash_at_step = machine.disk.steps + step + 1
    machine.scrub()
    await cluster.until(lambda: not machine.is_alive)
    await asyncio.sleep(0.1)
    machine.disk.power_cut()
    await cluster.boot(1)
    await cluster.until(lambda: all(cluster.folder(each).content() == whole for each in cluster.nodes), 30)


@on_cluster()
async def test_a_consumer_that_repeats_a_large_fetch_causes_a_repair(cluster, monkeypatch):
    monkeypatch.setattr("storage.readable_log.CHUNK_BYTES", 300)
    await cluster.fill()
    await asyncio.sleep(6)
    whole = cluster.folder(1).content()
    cluster.folder(1).flip(1)
    for _ in range(12):
        await cluster.fetch(8)
        await asyncio.sleep(1)
    assert cluster.folder(1).content() == whole


@on_cluster()
async def test_a_new_replica_of_a_formerly_compacted_topic_reports_no_gap(cluster, caplog):
    await cluster.set({"cleanup.policy": "compact"})
    for number, value in enumerate(VALUES * 2):
        await cluster.put(b"%d" % number if number % 2 else b"overwritten", value)
    await asyncio.sleep(5)
    await cluster.set({"cleanup.policy": "delete"})
    await cluster.damage("stopped", lambda: cluster.nodes[1].disk.remove_tree("/data/events-0"))
    for offset in list(range(60)) * 2:
        await cluster.fetch(offset)
        await asyncio.sleep(0.3)
    assert cluster.log(1).damage.shared_gaps and "records-missing" not in caplog.text


@pytest.mark.parametrize("place", ["checkpoint", "last batch"])
@on_cluster()
async def test_a_follower_with_an_epoch_beyond_the_leaders_gets_in_sync_after_a_crash(cluster, place):
    def change():
        folder = cluster.folder(2)
        if place == "checkpoint":
            folder.change(0, lambda _: b"0\n1\n8 0\n", "-checkpoint")
            folder.change(-1, lambda _: b"")
        else:
            *_, last = iter_batches(folder.disk.read_bytes(folder.files()[-1]))
            folder.flip(-1, last.position + 15, mask=8)

    await cluster.fill()
    await cluster.damage("killed", change, node=2)
    await cluster.write([b"later"])
    await cluster.until(lambda: cluster.folder(2).content() == cluster.folder(1).content(), 20)


@on_cluster()
async def test_a_gap_without_other_evidence_is_filled_by_the_scrubber(cluster):
    def change():
        cluster.folder(1).delete(1)
        cluster.nodes[1].disk.remove("/data/barnabas-segments")

    await cluster.fill()
    await cluster.damage("stopped", change)
    await cluster.scrub()
    assert await cluster.read() == VALUES


@pytest.mark.parametrize("segment", [1, -1], ids=["closed", "active"])
@pytest.mark.parametrize("position", [-9, -8, -6, -1])
@on_cluster()
async def test_a_replica_serves_with_a_damaged_index_before_the_scrubber_arrives(cluster, segment, position):
    await cluster.fill()
    await cluster.damage("stopped", lambda: cluster.folder(1).flip(segment, position, 4, ".index"))
    for _ in range(6):
        assert not await cluster.put(None, b"later" * 8)
    for offset in range(len(VALUES)):
        error, offsets = await cluster.fetch(offset)
        assert offsets[:1] == [offset] or error == ErrorCode.KAFKA_STORAGE_ERROR
    await cluster.scrub()
    assert await cluster.read() == VALUES + [b"later" * 8] * 6
    await cluster.stop(cluster.nodes[1])
    assert not damage_in(cluster.nodes[1].disk, ["/data"])


@pytest.mark.parametrize("mask", [1, 2])
@on_cluster()
async def test_recovery_does_not_keep_an_unsynced_batch_under_another_offset(cluster, mask):
    await cluster.fill()
    await cluster.damage("killed", lambda: cluster.folder(1).flip(-1, 7, mask))
    assert await cluster.read() == VALUES


@pytest.mark.parametrize(
    "change",
    [
        pytest.param(lambda folder: folder.change(-1, lambda data: b"", ".timeindex"), id="no timestamps"),
        pytest.param(lambda folder: folder.flip(-1, -2, 1, ".timeindex"), id="offset of a timestamp"),
        pytest.param(lambda folder: folder.flip(-1, -6, 1, ".index"), id="offset of a position"),
    ],
)
@on_cluster()
async def test_the_last_index_entries_of_an_idle_log_are_repaired(cluster, change):
    await cluster.fill()
    await cluster.damage("stopped", lambda: change(cluster.folder(1)))
    await cluster.scrub()
    await cluster.stop(cluster.nodes[1])
    assert not damage_in(cluster.nodes[1].disk, ["/data"])
