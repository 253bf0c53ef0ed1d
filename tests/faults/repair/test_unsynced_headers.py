"""After a crash, the offset or leader epoch of an unsynced batch has changed. No checksum covers them."""

import asyncio
from unittest.mock import patch

import pytest

from broker.replication.follower.replica_fetcher import ReplicaFetcher
from protocol.records.batch import iter_batches
from tests.faults.repair.cluster import on_cluster
from tests.faults.simulation.clients import TOPIC

OFFSET, EPOCH = 7, 15
"""The positions of their lowest bytes in a batch."""
POLICIES = pytest.mark.parametrize("policy", ["delete", "compact"])


async def put_batches(cluster, prefix, count, records=1):
    for number in range(count):
        first, *further = [(b"%s-%d-%d" % (prefix, number, each), b"value") for each in range(records)]
        assert not await cluster.put(*first, *further)


async def begin(cluster, policy):
    await cluster.set({"cleanup.policy": policy, "internal.segment.bytes": 1 << 20})
    await put_batches(cluster, b"early", 6)


async def kill(cluster, node):
    await cluster.crash(node, loses_power=False)
    await cluster.until(lambda: node not in cluster.partition(TOPIC).isr)
    await asyncio.sleep(1)


def add_to_header(folder, field, amount, number=-1):
    data = bytearray(folder.disk.read_bytes(folder.files()[-1]))
    data[list(iter_batches(bytes(data)))[number].position + field] += amount
    folder.change(-1, lambda _: data)


async def assert_all_have(cluster, content):
    await cluster.until_healthy()
    await asyncio.sleep(6)
    assert not [each for each in (1, 2, 3) if cluster.folder(each).content() != content]
    assert len({cluster.log(each).high_watermark for each in (1, 2, 3)}) == 1
    assert not any(map(cluster.safeguards, (1, 2, 3)))


@POLICIES
@pytest.mark.parametrize(("amount", "records"), [(1, 1), (2, 2), (2, 4), (4, 1), (64, 1)])
@on_cluster()
async def test_a_follower_fetches_a_moved_last_batch_again(cluster, policy, amount, records):
    await begin(cluster, policy)
    await kill(cluster, 2)
    await put_batches(cluster, b"late", 4, records)
    add_to_header(cluster.folder(2), OFFSET, amount)
    await cluster.boot(2)
    await assert_all_have(cluster, cluster.folder(1).content())


@POLICIES
@on_cluster()
async def test_a_last_batch_with_the_epoch_of_the_next_leader_is_fetched_again(cluster, policy):
    await begin(cluster, policy)
    await kill(cluster, 1)
    await put_batches(cluster, b"late", 4)
    add_to_header(cluster.folder(1), EPOCH, cluster.partition(TOPIC).leader_epoch)
    await cluster.boot(1)
    await assert_all_have(cluster, cluster.folder(2).content())


@POLICIES
@pytest.mark.parametrize("node", [1, 2], ids=["leader", "follower"])
@pytest.mark.parametrize(("field", "amount"), [(OFFSET, 1), (OFFSET, 64), (EPOCH, 64)])
@on_cluster()
async def test_a_damaged_header_does_not_make_a_log_the_longest(cluster, policy, node, field, amount):
    await begin(cluster, policy)
    size = len(cluster.folder(node).content())
    await put_batches(cluster, b"late", 1)
    content = cluster.folder(node).content()
    await cluster.crash(1, 2, 3, loses_power=False)
    cluster.folder(node).change(-1, lambda data: data[:size])
    add_to_header(cluster.folder(node), field, amount)
    await cluster.boot(1, 2, 3)
    await assert_all_have(cluster, content)


@POLICIES
@pytest.mark.parametrize(("number", "amount"), [(-4, 1), (-3, -2), (-3, 1), (-2, -1), (-2, 64), (-1, -1), (-1, 64)])
@pytest.mark.parametrize("nodes", [(1,), (1, 2, 3)], ids=["one crashes", "all crash"])
@on_cluster()
async def test_an_epoch_that_is_out_of_order_is_repaired(cluster, policy, number, amount, nodes):
    """The log ends with four batches of epoch 2."""
    await begin(cluster, policy)
    await cluster.damage("stopped", lambda: None)
    await asyncio.sleep(1)
    await put_batches(cluster, b"late", 4)
    content = cluster.folder(1).content()
    await cluster.crash(*nodes, loses_power=False)
    add_to_header(cluster.folder(1), EPOCH, amount, number)
    await cluster.boot(*nodes)
    await cluster.until_healthy()
    await asyncio.sleep(3)
    await cluster.scrub()
    await assert_all_have(cluster, content)
    assert cluster.log(1).leader_epochs.entries[:2] == [(0, 0), (2, 6)]


@on_cluster()
async def test_an_intact_first_batch_of_an_epoch_is_not_truncated(cluster):
    await begin(cluster, "compact")
    await cluster.damage("stopped", lambda: None)
    await asyncio.sleep(1)
    await put_batches(cluster, b"late", 1)
    await cluster.damage("killed", lambda: None, node=2)
    await assert_all_have(cluster, cluster.folder(1).content())
    assert (cluster.log(2).truncations, cluster.log(2).unconfirmed_tail) == (0, None)


@on_cluster()
async def test_a_clean_restart_before_the_comparison_does_not_confirm_the_batch(cluster):
    await begin(cluster, "compact")
    await kill(cluster, 2)
    await put_batches(cluster, b"late", 4)
    add_to_header(cluster.folder(2), OFFSET, 2)
    with patch.object(ReplicaFetcher, "add"):
        await cluster.boot(2)
        await asyncio.sleep(3)
        await cluster.stop(cluster.nodes[2])
    await cluster.boot(2)
    await assert_all_have(cluster, cluster.folder(1).content())


@pytest.mark.parametrize("nodes", [(1,), (1, 2, 3)], ids=["one crashes", "all crash"])
@pytest.mark.parametrize(
    ("counts", "number", "field", "amount"),
    [
        pytest.param((2, 3), 0, EPOCH, 2, id="either of two batches"),
        pytest.param((2, 3), -2, EPOCH, 1, id="next to last"),
        pytest.param((8, 0), 3, EPOCH, 1, id="one epoch"),
        pytest.param((0, 1), 0, EPOCH, 64, id="only batch, too high"),
        pytest.param((0, 1), 0, EPOCH - 3, 128, id="only batch, negative"),
    ],
)
@on_cluster()
async def test_a_log_without_a_checkpoint_of_its_epochs_does_not_spread_one(
    cluster, nodes, counts, number, field, amount
):
    await put_batches(cluster, b"early", counts[0])
    await cluster.damage("killed", lambda: None)
    await asyncio.sleep(1)
    await put_batches(cluster, b"late", counts[1])
    content = cluster.folder(1).content()
    await cluster.crash(*nodes, loses_power=False)
    assert not cluster.folder(1).files("leader-epoch-checkpoint")
    add_to_header(cluster.folder(1), field, amount, number)
    await cluster.boot(*nodes)
    await assert_all_have(cluster, content)
    assert cluster.log(2).truncations == cluster.log(3).truncations == 0


@POLICIES
@pytest.mark.parametrize(("number", "amount"), [(-4, 1), (-3, -2), (-2, 1)])
@on_cluster()
async def test_the_longest_log_leads_with_a_damaged_epoch_and_is_repaired_in_place(cluster, policy, number, amount):
    await begin(cluster, policy)
    await cluster.damage("stopped", lambda: None)
    await asyncio.sleep(1)
    await put_batches(cluster, b"late", 4)
    size = len(cluster.folder(1).content())
    await put_batches(cluster, b"last", 1)
    await asyncio.sleep(6)  # The high watermark's checkpoint then shows the others' loss.
    content = cluster.folder(1).content()
    await cluster.crash(1, 2, 3, loses_power=False)
    for each in (2, 3):
        cluster.folder(each).change(-1, lambda data: data[:size])
    add_to_header(cluster.folder(1), EPOCH, amount, number - 1)
    await cluster.boot(1, 2, 3)
    await cluster.until_healthy()
    await asyncio.sleep(3)
    await cluster.scrub()
    await assert_all_have(cluster, content)
    assert cluster.log(1).leader_epochs.entries[:2] == [(0, 0), (2, 6)]
