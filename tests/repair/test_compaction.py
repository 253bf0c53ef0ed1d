"""Neither an absent replica nor a repair brings a deleted key back."""

import asyncio
from unittest.mock import patch

import pytest

from tests.repair.cluster import VALUES, on_cluster
from tests.simulation.power_cluster import LEDGER
from tests.simulation.transactional_producer import NEWER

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


@on_cluster(1)
async def test_nothing_is_compacted_across_a_hole(cluster):
    await cluster.set({})
    await overwrite(cluster, 2)
    cluster.folder(1).flip(1, 7, 64)
    damaged = cluster.folder(1).content()
    await cluster.set(COMPACTED)
    await asyncio.sleep(70)
    assert cluster.folder(1).content() == damaged and cluster.safeguards(1) == {"segment-damaged"}
