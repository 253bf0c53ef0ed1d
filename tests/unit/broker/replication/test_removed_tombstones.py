"""A replica that returns from behind removed tombstones or markers copies its log again, and no other one does."""

import asyncio
from unittest.mock import patch

import pytest

from broker.repair.peers import Peers
from broker.replication.publisher import ReplicaPublisher
from protocol.extensions.files import REMOVED_TOMBSTONES
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.records.record import Record
from storage.failures import DiskFullError
from tests.faults.repair.cluster import VALUES, Folder, on_cluster
from tests.faults.repair.test_compaction import COMPACTED, overwrite
from tests.faults.simulation.clients import TOPIC
from tests.faults.simulation.power_cluster import LEDGER
from tests.faults.simulation.transactional_producer import NEWER
from tests.support import requests_in_memory as requests

COPIES = "It copies the log again"
TABLE = {b"kept": b"value", b"other": VALUES[8]}
SMALL_FETCHES = {"replica.fetch.max.bytes": "1"}


async def delete_key(cluster, *, is_deleted=True):
    """Returns a snapshot of node 3 from before."""
    await cluster.set(COMPACTED)
    await cluster.put(b"kept", b"value")
    await cluster.put(b"erased", b"value")
    saved = cluster.save_disk(3)
    await cluster.put(b"erased", None if is_deleted else b"new")
    await overwrite(cluster, 3)
    assert (b"erased" not in cluster.folder(1).content()) == is_deleted
    return saved


async def go_back(cluster, saved):
    if cluster.nodes[3].is_alive:
        await cluster.stop(cluster.nodes[3])
    cluster.restore_disk(3, saved)
    await cluster.boot(3)


def removed_end(cluster, node):
    replicas = cluster.nodes[node].node.broker.replicas
    return replicas.removed_tombstones.end_offset(replicas.find(TOPIC, 0))


def folders(cluster):
    return [each for each in cluster.nodes[3].disk.list_dir("/data") if each.startswith(TOPIC)]


def before_each_copy_fetch(action):
    """Makes the copy fetch one batch at a time."""
    fetch = Peers.fetch_partition

    async def fetch_later(peers, broker_id, offset, _, leader_epoch):
        await action(offset)
        return await fetch(peers, broker_id, offset, 1, leader_epoch)

    return patch.object(Peers, "fetch_partition", fetch_later)


@on_cluster()
async def test_a_deleted_key_stays_deleted(cluster, caplog):
    saved = await delete_key(cluster) | {f"/data/{TOPIC}-0/notes.txt": b"mine"}
    await cluster.restart(loses_power=False)
    await go_back(cluster, saved)
    await cluster.until_healthy()
    assert cluster.folder(3).table() == TABLE
    assert [removed_end(cluster, each) for each in cluster.nodes] == [3, 3, 3]
    await cluster.until(lambda: folders(cluster) == [f"{TOPIC}-0"])
    await cluster.restart()
    await cluster.scrub()
    assert cluster.folder(3).table() == TABLE and cluster.folder(3).files("notes.txt")
    assert not cluster.safeguards(3) and caplog.text.count(COPIES) == 1


@on_cluster()
async def test_an_outdated_log_that_is_a_side_of_a_difference_is_set_aside(cluster):
    saved = await delete_key(cluster)
    with patch("broker.repair.comparison.service.ComparisonService.find_difference", return_value=1):
        await go_back(cluster, saved)
        await cluster.until_healthy()
    [stray] = [each for each in folders(cluster) if each.endswith("-stray")]
    assert cluster.folder(3).table() == TABLE and b"erased" in Folder(cluster.nodes[3].disk, f"/data/{stray}").table()


@on_cluster()
async def test_a_transaction_whose_marker_is_gone_does_not_stay_open(cluster):
    await cluster.set(COMPACTED, LEDGER)
    producer = await cluster.transactional_producer(NEWER)
    await producer.send_records(0, [Record(0, cluster.clock.wall_ms(), b"aborted", b"value")])
    saved = cluster.save_disk(3)
    await producer.end(is_commit=False)
    for _ in range(6):
        await producer.send_records(0, [Record(0, cluster.clock.wall_ms(), b"other", bytes(1500))])
        await producer.end(is_commit=True)
        await asyncio.sleep(2)
    assert int.from_bytes(cluster.folder(1, LEDGER).content()[:8]) > 1
    await go_back(cluster, saved)
    await cluster.until_healthy()
    assert b"aborted" not in cluster.folder(3, LEDGER).content()


@pytest.mark.parametrize(
    "case",
    ["a new log", *(pytest.param(each, marks=pytest.mark.extended) for each in ("no tombstone", "no stored offset"))],
)
@on_cluster(settings=SMALL_FETCHES)
async def test_other_followers_just_catch_up(cluster, caplog, case):
    saved = await delete_key(cluster, is_deleted=case != "no tombstone")
    if case == "no stored offset":
        for machine in cluster.machines:
            machine.disk.tamper(f"/data/{REMOVED_TOMBSTONES}", b"damaged")
        await cluster.restart(loses_power=False)
    elif case == "a new log":
        saved = {path: data for path, data in saved.items() if TOPIC not in path}
    await go_back(cluster, saved)
    await cluster.until_healthy()
    assert COPIES not in caplog.text


@on_cluster()
async def test_only_the_folder_goes_back_twice(cluster):
    old = {path: data for path, data in (await delete_key(cluster)).items() if TOPIC in path}
    for _ in range(2):
        await cluster.crash(3)
        others = {path: data for path, data in cluster.save_disk(3).items() if TOPIC not in path}
        del others["/data/barnabas-segments"]
        await go_back(cluster, others | old)
        await cluster.until_healthy()
        await asyncio.sleep(2)
        assert cluster.folder(3).table() == TABLE


@on_cluster()
async def test_the_old_log_stays_until_the_copy_is_complete(cluster):
    """The leader stops just before the end, and the copy begins again with the next one."""
    saved = await delete_key(cluster)
    last_offset = cluster.log(1).log_end_offset - 1
    with before_each_copy_fetch(lambda offset: asyncio.sleep(20 * (offset == last_offset))):
        await go_back(cluster, saved)
        await asyncio.sleep(5)
        assert 3 not in cluster.partition(TOPIC).isr and len(folders(cluster)) == 2
        assert cluster.folder(3).table() == {b"kept": b"value", b"erased": b"value"}
        await cluster.stop(cluster.nodes[1])
    await cluster.until_healthy()
    assert cluster.folder(3).table() == TABLE
    await cluster.until(lambda: folders(cluster) == [f"{TOPIC}-0"])


@on_cluster()
async def test_a_power_failure_at_any_step_of_the_exchange_keeps_one_log(cluster):
    saved = await delete_key(cluster)
    machine = cluster.nodes[3]
    replace_log = ReplicaPublisher.replace_log
    finished = []
    step = 0

    async def crash_meanwhile(*arguments):
        machine.disk.crash_at_step = machine.disk.steps + step
        finished.append(await replace_log(*arguments))
        return finished[-1]

    while not finished:
        step += 1
        with patch.object(ReplicaPublisher, "replace_log", crash_meanwhile):
            await go_back(cluster, saved)
            await cluster.until(lambda: not machine.is_alive)
        await asyncio.sleep(0.1)
        machine.disk.power_cut()
        assert any(b"kept" in data for path, data in cluster.save_disk(3).items() if "-delete" not in path), step
        await cluster.boot(3)
        await cluster.until_healthy()
        assert cluster.folder(3).table() == TABLE and not cluster.log(3).holes, step
    assert step > 5


@on_cluster()
async def test_a_copy_is_given_up_when_its_topic_is_deleted(cluster):
    saved = await delete_key(cluster)
    with before_each_copy_fetch(lambda _: asyncio.sleep(5)):
        await go_back(cluster, saved)
        await cluster.until(lambda: len(folders(cluster)) == 2)
        await requests.delete(await cluster.connect(cluster.nodes[1]), TOPIC)
        await cluster.until(lambda: not folders(cluster))


@on_cluster()
async def test_a_copy_starts_where_the_leader_does_and_waits_for_space(cluster, caplog):
    await cluster.put(b"trimmed", b"value")
    await cluster.put(b"trimmed too", b"value", (b"first", b"value"))
    saved = await delete_key(cluster)
    cluster.log(1).advance_log_start_offset(2)
    with patch("broker.repair.recopy.check_space_for_copy", side_effect=DiskFullError("/data", "no space")):
        await go_back(cluster, saved)
        await asyncio.sleep(10)
        assert "stays out of sync" in caplog.text and b"erased" in cluster.folder(3).table()
    await cluster.until_healthy()
    assert cluster.log(3).log_start_offset == 2
    assert cluster.folder(3).table().keys() == {b"trimmed too", b"first", *TABLE}


@pytest.mark.parametrize("change", ["election", "offline"])
@on_cluster()
async def test_a_complete_copy_replaces_no_log_whose_role_has_changed(cluster, change):
    replace_log = ReplicaPublisher.replace_log
    results = []

    async def change_first(publisher, replica, *arguments):
        if change == "election":
            cluster.nodes[1].ask_to_stop()
        else:
            cluster.nodes[3].node.broker.replicas.replica_failed(replica, RuntimeError("injected"))
        await asyncio.sleep(3)
        results.append(await replace_log(publisher, replica, *arguments))
        return results[-1]

    with patch.object(ReplicaPublisher, "replace_log", change_first):
        await go_back(cluster, await delete_key(cluster))
        await cluster.until(lambda: results)
    assert results == [False] and b"erased" in cluster.folder(3).table()


@on_cluster(1)
async def test_the_stored_offset_only_rises_and_ends_where_a_later_epoch_begins(cluster):
    replicas = cluster.nodes[1].node.broker.replicas
    removed = replicas.removed_tombstones
    replica = replicas.find(TOPIC, 0)
    await cluster.write([b"a", b"b"])
    for offset in (9, 5):
        await removed.record_compaction(replica, offset)
    assert removed.end_offset(replica) == 9

    wanted = FetchRequest.FetchTopic(topic=TOPIC, partitions=[FetchRequest.FetchPartition(partition_max_bytes=999)])
    without_tags = await cluster.ask(FetchRequest(replica_id=-2, topics=[wanted]), 11, FetchResponse)
    assert without_tags.responses[0].partitions[0].records

    removed.record_copy(replica, 9)
    assert [removed.admit_records(replica, each) for each in (9, 10)] == [True, False]
    removed.outdated.clear()
    await cluster.restart(loses_power=False)
    assert removed_end(cluster, 1) == 2
