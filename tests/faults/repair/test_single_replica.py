"""The only replica of a partition continues without its first or last segments."""

import asyncio

import pytest

from protocol.errors import ErrorCode
from protocol.extensions.safeguards import Blockage
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.power_cluster import DURABLE, LEDGER
from tests.faults.simulation.transaction_history import Outcome
from tests.faults.simulation.transactional_producer import NEWER

JOURNAL_VOID_S = 20
"""After this time, the journal no longer has the records, so a start cannot restore them."""


async def read_report(cluster):
    await cluster.until(lambda: cluster.safeguards(1), 10)
    (report,) = cluster.running[0].broker.replicas.safeguards.listed()
    return report


@pytest.mark.parametrize("state", ["running", "killed", "stopped"])
@on_cluster(1)
async def test_it_starts_after_lost_first_segments_until_they_return(cluster, state):
    await cluster.fill()
    folder = cluster.folder(1)
    lost = {path: folder.disk.read_bytes(path) for path in folder.files()[:2]}
    await cluster.damage(state, lambda: [folder.delete(0) for _ in lost])
    await cluster.scrub()
    assert await cluster.read() == VALUES[16:]
    report = await read_report(cluster)
    assert "without the offsets 0 to 15" in report.detail and report.blockage is None
    await cluster.damage("stopped", lambda: None)
    assert await cluster.read() == VALUES[16:] and not cluster.adjustments
    await cluster.damage("stopped", lambda: [folder.disk.write_bytes(*each) for each in lost.items()])
    await cluster.scrub()
    assert await cluster.read() == VALUES and not cluster.safeguards(1)


@pytest.mark.parametrize("state", ["killed", "stopped"])
@pytest.mark.parametrize("first", [0, 1])
@on_cluster(1)
async def test_first_segments_return_in_any_order_and_stay_trimmed(cluster, state, first):
    await cluster.fill()
    cluster.log(1).advance_log_start_offset(4)
    folder = cluster.folder(1)
    lost = [(path, folder.disk.read_bytes(path)) for path in folder.files()[:2]]
    for _ in lost:
        await cluster.damage("stopped", lambda: folder.delete(0))
        await cluster.scrub()
    await cluster.damage(state, lambda: folder.disk.write_bytes(*lost[first]))
    if first == 0:
        assert await cluster.fetch(8) == (ErrorCode.KAFKA_STORAGE_ERROR, [])
        assert (await read_report(cluster)).blockage is not None
    else:
        assert await cluster.read() == VALUES[8:]
    await cluster.damage(state, lambda: folder.disk.write_bytes(*lost[1 - first]))
    await cluster.scrub()
    assert await cluster.read() == VALUES[4:] and not cluster.safeguards(1)


LOST_ENDS = {
    "one segment": (lambda folder: folder.delete(-1), 24),
    "all segments": (lambda folder: [folder.delete(-1) for _ in folder.files()], 0),
    "whole batches": (lambda folder: folder.change(-1, lambda data: data[:500]), 26),
    "within a batch": (lambda folder: folder.change(-1, lambda data: data[:700]), 26),
}


@pytest.mark.parametrize("state", ["killed", "stopped"])
@pytest.mark.parametrize("lost", LOST_ENDS)
@on_cluster(1, DURABLE)
async def test_it_continues_at_its_recorded_end(cluster, state, lost):
    change, kept = LOST_ENDS[lost]
    await cluster.fill()
    await asyncio.sleep(JOURNAL_VOID_S)
    await cluster.damage(state, lambda: change(cluster.folder(1)))
    assert f"without the offsets {kept} to 29" in (await read_report(cluster)).detail
    assert cluster.adjustments.endswith(": 1 (events-0 continues at 30)")
    assert await cluster.read() == VALUES[:kept]
    await cluster.restart()
    assert (await cluster.write([b"later"])).base_offset == len(VALUES)
    await cluster.scrub()
    assert await cluster.read() == [*VALUES[:kept], b"later"]
    assert not cluster.safeguards(1) and not cluster.running[0].broker.repairs.repairs


@on_cluster(1)
async def test_the_high_watermark_shows_the_end_of_a_lost_unsynced_segment(cluster):
    await cluster.fill()
    await asyncio.sleep(6)
    await cluster.damage("killed", lambda: cluster.folder(1).delete(-1))
    assert (await cluster.write([b"later"])).base_offset == len(VALUES)


@pytest.mark.parametrize("state", ["killed", "stopped"])
@pytest.mark.parametrize("lost", ["marker", "record"])
@on_cluster(1, DURABLE)
async def test_transactions_are_adjusted(cluster, state, lost):
    producer = await cluster.transactional_producer(NEWER)
    for partition in (0, 1):
        await producer.send(partition, [b"paid"])
    folder = cluster.folder(1, LEDGER)
    size = len(folder.content())
    if lost == "marker":
        assert await producer.end(is_commit=True) is Outcome.OK
    else:
        await producer.send(0, [b"lost"])
    await asyncio.sleep(JOURNAL_VOID_S)
    await cluster.damage(state, lambda: folder.change(-1, lambda data: data[:size]))
    assert await cluster.read_ledger() == [[b"paid"] if lost == "marker" else []] * 2


@pytest.mark.parametrize(("topic", "number", "trim"), [("events", 1, 2), ("_schemas", 0, None), ("_schemas", -1, None)])
@on_cluster(1)
async def test_other_losses_need_consent(cluster, topic, number, trim):
    await cluster.create("_schemas", [1])
    await cluster.set({"cleanup.policy": "delete"}, topic)
    for _ in range(3):
        assert await cluster.produce(topic, size=1500) == ErrorCode.NONE
    await cluster.damage("stopped", lambda: cluster.folder(1, topic).delete(number))
    assert (await read_report(cluster)).blockage == Blockage(is_only_replica=True, trim_offset=trim)


@pytest.mark.extended
@pytest.mark.parametrize("number", [0, -1])
@on_cluster(3, {"min.insync.replicas": "1"})
async def test_the_last_replica_in_sync_waits_for_the_other_assigned_one(cluster, number):
    await cluster.create("pair", [1, 2])
    await cluster.set({}, "pair")
    for _ in range(3):
        await cluster.produce("pair", size=1500)
    await cluster.stop(cluster.nodes[2])
    await cluster.stop(cluster.nodes[1])
    cluster.folder(1, "pair").delete(number)
    await cluster.boot(1)
    assert not (await read_report(cluster)).blockage.is_only_replica
    await cluster.boot(2)
    await cluster.until(lambda: not cluster.log(1, "pair").holes, 60)
    assert len(await cluster.read("pair")) == 3


@pytest.mark.parametrize("suffix", [".log", (".log", "index")], ids=["alone", "with indexes"])
@pytest.mark.parametrize(("state", "lost"), [("killed", "one segment"), *(("stopped", each) for each in LOST_ENDS)])
@on_cluster(1)
async def test_a_lost_end_that_is_put_back_overwrites_no_later_record(cluster, state, lost, suffix):
    await cluster.fill()
    await asyncio.sleep(6)
    folder = cluster.folder(1)
    saved = {}

    def read_files():
        paths = folder.disk.file_paths("/data/events-0")
        return {(each, folder.disk.read_bytes(each)) for each in paths if each.endswith(suffix)}

    def lose():
        before = read_files()
        LOST_ENDS[lost][0](folder)
        saved.update(sorted(before - read_files()))

    await cluster.damage(state, lose)
    await cluster.write([b"later"])
    await cluster.damage("stopped", lambda: [folder.disk.write_bytes(*each) for each in saved.items()])
    await cluster.scrub()
    assert await cluster.read() == [*VALUES, b"later"]
    assert not cluster.safeguards(1)


@on_cluster(1, {"log.retention.check.interval.ms": "3600000"})
async def test_a_hole_that_is_trimmed_away_is_not_called_repaired(cluster):
    await cluster.fill()
    await cluster.damage("stopped", lambda: cluster.folder(1).delete(1))
    cluster.log(1).advance_log_start_offset((await read_report(cluster)).blockage.trim_offset)
    await cluster.scrub()
    await cluster.until(lambda: not cluster.safeguards(1))
    assert await cluster.read() == VALUES[16:] and not cluster.running[0].broker.repairs.repairs
