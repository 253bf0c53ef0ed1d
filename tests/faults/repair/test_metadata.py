"""A damaged metadata log comes back from the other voters, and its node helps to elect no shorter one."""

import asyncio
import json

import pytest

from protocol.errors import ErrorCode
from protocol.records.batch import iter_batches
from tests.faults.repair.cluster import on_cluster

METADATA = "__cluster_metadata"
SNAPSHOTS = {"metadata.log.max.record.bytes.between.snapshots": "1500", "metadata.max.retention.bytes": "1"}


def flip_name(folder, name):
    folder.flip(0, folder.content().index(name))


@pytest.mark.parametrize("kind", ["bit", "zeros"])
@on_cluster()
async def test_a_damaged_voter_waits_for_the_voter_that_has_its_records(cluster, kind):
    await cluster.stop(cluster.nodes[2])
    for name in ("orders", "second", "third", "fourth"):
        await cluster.create(name, [1, 3])
    await cluster.crash(1, 3, loses_power=False)
    folder = cluster.folder(3, METADATA)
    at = folder.content().index(b"orders")
    folder.flip(0, at) if kind == "bit" else folder.change(0, lambda data: data[:at] + bytes(50) + data[at + 50 :])
    for _ in range(2):
        for node in (2, 3):
            cluster.nodes[node].start()
        await asyncio.sleep(10)
        assert not any(cluster.nodes[each].node.quorum.raft.is_leader for each in (2, 3))
        await cluster.crash(2, 3)
    await cluster.boot()
    assert all("orders" in each.quorum.cache.image.topics.by_name for each in cluster.running)
    await cluster.until(lambda: not folder.disk.exists("/data/lost-metadata-end"), 5)
    await cluster.crash(1)
    await cluster.until(lambda: any(each.quorum.raft.is_leader for each in cluster.running), 20)


@pytest.mark.parametrize("wait_s", [5, 65], ids=["beside older files", "the only one"])
@on_cluster(settings=SNAPSHOTS)
async def test_a_damaged_snapshot_is_replaced(cluster, wait_s):
    await asyncio.sleep(wait_s)
    await cluster.damage("stopped", lambda: cluster.folder(1, METADATA).flip(-1, suffix=".checkpoint"))
    assert await cluster.put(None, b"later") == ErrorCode.NONE


@on_cluster(1)
async def test_a_running_node_writes_its_metadata_again(cluster):
    flip_name(cluster.folder(1, METADATA), b"events")
    await cluster.scrub()
    await cluster.damage("stopped", lambda: None)
    assert await cluster.put(None, b"later") == ErrorCode.NONE


@on_cluster()
async def test_a_voter_that_gets_damaged_records_makes_the_leader_check(cluster):
    leader = cluster.controller.id
    away = cluster.nodes[leader % 3 + 1]
    await cluster.stop(away)
    await cluster.create("orders", [leader])
    flip_name(cluster.folder(leader, METADATA), b"orders")
    await cluster.boot(away.id)
    assert "orders" in away.node.quorum.cache.image.topics.by_name


@on_cluster(1)
async def test_the_only_voter_does_not_cut_off_its_topics(cluster):
    machine, folder = cluster.nodes[1], cluster.folder(1, METADATA)
    await cluster.stop(machine)
    flip_name(folder, b"events")
    damaged = folder.content()
    machine.is_damaged = True
    machine.start()
    await cluster.until(lambda: machine.start_failures, 5)
    assert "fsck --repair" in machine.start_failures[0] and folder.content() == damaged


@on_cluster()
async def test_a_changed_epoch_in_the_last_batch_does_not_reach_the_quorum(cluster):
    def change():
        folder = cluster.folder(1, METADATA)
        folder.flip(0, list(iter_batches(folder.content()))[-1].position + 14, mask=4)

    await cluster.damage("stopped", change)
    assert all(each.quorum.raft.leader_and_epoch.epoch < 1024 for each in cluster.running)


@on_cluster(1, {"metadata.log.max.record.bytes.between.snapshots": "1500"})
async def test_a_node_starts_with_a_damaged_older_snapshot(cluster):
    for number in range(20):
        await cluster.create(f"topic-{number}", [1])
    folder = cluster.folder(1, METADATA)

    def change():
        for number in range(len(folder.files(".checkpoint")) - 1):
            folder.change(number, lambda data: bytes(len(data)), suffix=".checkpoint")

    assert len(folder.files(".checkpoint")) > 2
    await cluster.damage("stopped", change)
    await asyncio.sleep(70)
    assert await cluster.put(None, b"later") == ErrorCode.NONE


@pytest.mark.parametrize("position", [1, 8, 11, 16], ids=["offset", "negative length", "length", "magic"])
@on_cluster()
async def test_a_leader_survives_a_damaged_header_that_a_voter_asks_for(cluster, position):
    leader = cluster.controller.id
    away, folder = cluster.nodes[leader % 3 + 1], cluster.folder(leader, METADATA)
    await cluster.stop(away)
    await cluster.create("orders", [leader])
    folder.flip(0, list(iter_batches(folder.content()))[-1].position + position, mask=128)
    await cluster.boot(away.id)
    assert "orders" in away.node.quorum.cache.image.topics.by_name
    assert len(cluster.running) == 3


@pytest.mark.parametrize("number", [0, -1], ids=["first of its epoch", "last of its epoch"])
@on_cluster()
async def test_a_voter_does_not_copy_a_batch_with_an_epoch_that_had_no_leader(cluster, number):
    await cluster.stop(cluster.nodes[3])
    for _ in range(2):
        await cluster.crash(1, 2, loses_power=False)
        for each in (1, 2):
            cluster.folder(each, METADATA).change(0, skip_epochs, "quorum-state")
        await cluster.boot(1, 2)
    folder = cluster.folder(cluster.controller.id, METADATA)
    batches = list(iter_batches(folder.content()))
    epoch = sorted({each.partition_leader_epoch for each in batches})[-2]
    batch = [each for each in batches if each.partition_leader_epoch == epoch][number]
    folder.flip(0, batch.position + 15, mask=epoch ^ (epoch + 1))
    await cluster.boot(3)
    await cluster.create("orders", [1, 2, 3])
    assert len(cluster.running) == 3
    assert epoch + 1 not in {
        each.partition_leader_epoch for each in iter_batches(cluster.folder(3, METADATA).content())
    }


def skip_epochs(data):
    """As elections without a winner do."""
    state = json.loads(data)
    return json.dumps(state | {"leaderEpoch": state["leaderEpoch"] + 2, "leaderId": -1}).encode()
