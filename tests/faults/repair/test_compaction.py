"""Neither an absent replica nor a repair brings a deleted key back."""

import asyncio
import random
import re
from unittest.mock import patch

import pytest

from protocol.records.batch import iter_batches
from storage.log_folders import foreign_names
from tests.faults.repair.cluster import VALUES, on_cluster
from tests.faults.simulation.power_cluster import LEDGER
from tests.faults.simulation.repair import run_fsck
from tests.faults.simulation.transactional_producer import NEWER

COMPACTED = {"cleanup.policy": "compact", "delete.retention.ms": 1000}


async def overwrite(cluster, rounds=4):
    """Lets the cleaner make several passes."""
    for _ in range(rounds):
        for value in VALUES[:9]:
            assert not await cluster.put(b"other", value)
        await asyncio.sleep(2)


@on_cluster()
async def test_a_tombstone_stays_until_every_replica_has_it(cluster):
    await cluster.set(COMPACTED)
    await cluster.put(b"customer", b"address")
    await cluster.stop(cluster.nodes[3])
    await cluster.put(b"customer", None)
    await overwrite(cluster)
    assert not cluster.safeguards(1)
    with patch("broker.replication.compaction.kept_tombstones.SHORTEST_WAIT_S", 3):
        await cluster.until(lambda: cluster.safeguards(1) == {"tombstones-kept"}, 5)
    assert all(b"customer" in cluster.folder(each).content() for each in (1, 2))
    await cluster.boot(3)
    await overwrite(cluster)
    assert not any(b"customer" in cluster.folder(each).content() for each in cluster.nodes)
    assert not cluster.safeguards(1)


@on_cluster()
async def test_an_abort_marker_stays_until_every_replica_has_it(cluster):
    await cluster.set({"delete.retention.ms": 1000}, LEDGER)
    producer = await cluster.transactional_producer(NEWER)
    await producer.send(0, [b"aborted"])
    await cluster.stop(cluster.nodes[3])
    await producer.end(is_commit=False)
    for _ in range(4):
        await cluster.set({"cleanup.policy": "delete"}, LEDGER)
        await producer.send(0, VALUES[:10])
        await producer.end(is_commit=True)
        await cluster.set(COMPACTED, LEDGER)
        await asyncio.sleep(2)
    content = cluster.folder(1, LEDGER).content()
    assert b"aborted" not in content and int.from_bytes(content[:8]) == 1


@pytest.mark.parametrize("uncompacted", [(1,), (2, 3)])
@on_cluster()
async def test_a_repair_does_not_undo_compaction(cluster, uncompacted):
    """The hole has the tombstone, or the value that a removed tombstone has deleted."""
    for node in uncompacted:
        cluster.nodes[node].reconfigure({"log.cleaner.enable": "false"})
        await cluster.damage("stopped", lambda: None, node)
    await cluster.set(COMPACTED)
    for value in (b"address", None):
        await cluster.put(b"customer", value)
        for number in range(8):
            await cluster.put(b"%d %r" % (number, value is None), VALUES[number])
    await overwrite(cluster)
    expected = cluster.folder(2).table()
    await cluster.damage("stopped", lambda: cluster.folder(1).delete(1 if uncompacted == (1,) else 0))
    await cluster.until(lambda: not cluster.log(1).needs_repair)
    assert cluster.folder(1).table() == expected and len(expected) == 17


@on_cluster()
async def test_a_repair_that_removes_intact_records_waits_while_the_replicas_differ(cluster):
    cluster.nodes[1].reconfigure({"log.cleaner.enable": "false"})
    await cluster.damage("stopped", lambda: None)
    await cluster.set(COMPACTED)
    await overwrite(cluster)
    folder = cluster.folder(1)
    first = folder.disk.read_bytes(folder.files()[0])
    with patch("broker.repair.comparison.service.ComparisonService.find_difference", return_value=1):
        await cluster.damage("stopped", lambda: folder.delete(1))
        await asyncio.sleep(10)
        assert cluster.log(1).needs_repair and folder.content().startswith(first)
    await cluster.until(lambda: not cluster.log(1).needs_repair)
    assert not folder.content().startswith(first)


@on_cluster(1)
async def test_nothing_is_compacted_across_a_hole(cluster):
    await cluster.set({})
    await overwrite(cluster, 2)
    cluster.folder(1).flip(1, 7, 64)
    damaged = cluster.folder(1).content()
    await cluster.set(COMPACTED)
    await asyncio.sleep(70)
    assert cluster.folder(1).content() == damaged and cluster.safeguards(1) == {"segment-damaged"}


async def fill_table(cluster, settings=None):
    """Leaves three compacted segments with gaps, and returns the table."""
    await cluster.set(COMPACTED | (settings or {}))
    for number, value in enumerate(VALUES):
        await cluster.put(b"%d" % (number if number % 8 != 1 else 1), value)
    await cluster.until(lambda: all((cluster.log(each).first_dirty_offset or 0) >= 24 for each in cluster.nodes))
    await asyncio.sleep(2)
    return cluster.folder(1).table()


@pytest.mark.parametrize("state", ["killed", "stopped"])
@on_cluster()
async def test_the_old_file_of_a_compacted_segment_does_not_explain_its_loss(cluster, state):
    table = await fill_table(cluster, {"file.delete.delay.ms": 600_000})
    assert cluster.folder(1).files(".deleted")
    await cluster.damage(state, lambda: cluster.nodes[1].disk.tamper(cluster.folder(1).files()[0], None))
    await cluster.until(lambda: all(cluster.folder(each).table() == table for each in cluster.nodes), 10)


@on_cluster()
async def test_a_shortened_compacted_segment_is_noticed_after_a_crash(cluster):
    table, folder = await fill_table(cluster), cluster.folder(1)
    await cluster.damage("killed", lambda: folder.change(1, lambda data: data[: next(iter_batches(data)).size]))
    await cluster.until(lambda: folder.table() == table, 10)


def cut_last_batch(folder):
    folder.change(1, lambda data: data[: list(iter_batches(data))[-1].position])


@pytest.mark.parametrize("state", ["running", "killed", "stopped"])
@pytest.mark.parametrize("evidence", ["manifest", "time index"])
@on_cluster()
async def test_a_compacted_segment_gets_a_batch_back_that_its_offset_index_lacks(cluster, evidence, state):
    """After a crash, the manifest does not count for a segment whose old file is still there."""

    def damage():
        cut_last_batch(folder)
        if evidence == "manifest":
            folder.change(1, lambda _: b"", ".timeindex")

    settings = {"index.interval.bytes": 4096, "file.delete.delay.ms": 0 if evidence == "manifest" else 600_000}
    table, folder = await fill_table(cluster, settings), cluster.folder(1)
    await cluster.until(lambda: evidence != "manifest" or not folder.files(".deleted"))
    await cluster.damage(state, damage)
    await cluster.scrub()
    await cluster.until(lambda: folder.table() == table, 10)


@on_cluster()
async def test_fsck_keeps_the_evidence_of_a_lost_last_batch(cluster):
    def damage():
        cut_last_batch(folder)
        folder.change(1, lambda _: b"", ".timeindex")
        run_fsck(cluster.nodes[1], random.Random(0), 0, is_only_replica=False)

    table, folder = await fill_table(cluster, {"index.interval.bytes": 4096}), cluster.folder(1)
    await cluster.damage("stopped", damage)
    await cluster.until(lambda: folder.table() == table, 10)


@on_cluster(1)
async def test_each_replaced_file_has_its_own_name_and_goes_with_its_topic(cluster):
    await cluster.set(COMPACTED | {"file.delete.delay.ms": 600_000})
    await overwrite(cluster)
    folder = cluster.folder(1)
    names = [each.rpartition("/")[2] for each in folder.files("replaced.deleted")]
    assert sum(each.startswith(f"{0:020}") for each in names) > 1
    assert all(re.fullmatch(r"\d{20}\.[a-z]+\.deleted", each) for each in names), "a start would not delete it"
    assert foreign_names(folder.disk.list_dir(folder.path)) == []
    await cluster.damage("killed", lambda: None)
    assert not cluster.log(1).holes and len(folder.files("replaced.deleted")) < len(names)


@pytest.mark.parametrize(("accepted", "lost"), [(1, 2), (2, 0), (1, 1)])
@on_cluster()
async def test_a_loss_that_one_replica_has_accepted_does_not_spread(cluster, accepted, lost):
    def accept():
        cluster.folder(1).delete(accepted)
        run_fsck(cluster.nodes[1], random.Random(0), 0, is_only_replica=True)

    table = await fill_table(cluster)
    await cluster.damage("stopped", accept)
    if accepted != lost:
        await cluster.stop(cluster.nodes[2])
    cluster.folder(3).delete(lost)
    await cluster.scrub()
    await cluster.until(lambda: not cluster.log(3).needs_repair, 10)
    assert cluster.folder(3).table() == table != cluster.folder(1).table()


@on_cluster()
async def test_compacted_replicas_that_all_have_holes_repair_each_other(cluster):
    table = await fill_table(cluster)
    for node in cluster.nodes:
        await cluster.stop(cluster.nodes[node])
        cluster.folder(node).delete(node - 1)
    await cluster.boot()
    await cluster.until(lambda: all(cluster.folder(each).table() == table for each in cluster.nodes), 30)


@pytest.mark.parametrize("beside_tombstone", [(), ((b"kept", b"value"),)], ids=["own batch", "shared batch"])
@on_cluster()
async def test_a_new_replica_of_a_formerly_compacted_topic_keeps_the_gaps(cluster, beside_tombstone):
    cluster.nodes[3].reconfigure({"log.cleaner.enable": "false"})
    await cluster.damage("stopped", lambda: None, node=3)
    await cluster.set({"cleanup.policy": "compact", "delete.retention.ms": 500})
    await cluster.put(b"first", b"value")
    await cluster.put(b"deleted", b"value")
    await cluster.put(b"deleted", None, *beside_tombstone)
    for value in VALUES:
        await cluster.put(value[:3], value)
        await asyncio.sleep(0.5)
    await cluster.set({"cleanup.policy": "delete"})
    await cluster.damage("stopped", lambda: cluster.nodes[2].disk.remove_tree("/data/events-0"), node=2)
    await cluster.scrub()
    assert [b"deleted" in cluster.folder(node).content() for node in (1, 2, 3)] == [False, False, True]


@pytest.mark.parametrize("damaged", [(1,), (1, 2, 3)])
@on_cluster()
async def test_a_changed_epoch_in_the_last_batch_is_replaced_only_by_the_right_one(cluster, damaged):
    await cluster.set(COMPACTED)
    await cluster.put(b"customer", b"address")
    await asyncio.sleep(2)
    for node in damaged:
        cluster.folder(node).flip(0, 13)
    expected, segment = cluster.folder(3).content(), cluster.log(3).segments[0]
    await cluster.scrub()
    await asyncio.sleep(5)
    assert all(cluster.folder(each).content() == expected for each in cluster.nodes)
    assert cluster.log(3).segments == [segment]


@pytest.mark.parametrize("mask", [1, 64])
@on_cluster()
async def test_an_unsynced_batch_that_has_moved_beyond_the_leaders_end_is_fetched_again(cluster, mask):
    await cluster.set(COMPACTED)
    for key in (b"first", b"second", b"third"):
        await cluster.put(key, b"value")
    folder, whole = cluster.folder(1), cluster.folder(1).content()
    await cluster.damage("killed", lambda: folder.flip(0, list(iter_batches(whole))[-1].position + 7, mask))
    assert folder.content() == whole
