"""Segments are neither copied to nor deleted from a store that is not the cluster's."""

import asyncio

import pytest

from protocol.errors import ErrorCode
from protocol.extensions.files import TIERED_STORE, TIERED_STORE_ID_PREFIX
from tests.support.virtual_cluster import DATA
from tests.unit.broker.tiering.test_missing_evidence import BROKER_RESOURCE, copy_and_keep, restart
from tests.unit.broker.tiering.tiered_cluster import PREFIX, TOPIC, on_cluster, values

REPLACED = "tiered-store-replaced"
MISSING = "remote-segments-missing"
FORGOTTEN = {f"{DATA}/{TIERED_STORE}": b""}


def objects_below(cluster, prefix):
    return [each for each in cluster.store.objects if each.startswith(prefix)]


async def until_reported(cluster):
    await cluster.until(lambda: REPLACED in dict(cluster.safeguards()))
    return dict(cluster.safeguards())[REPLACED].removeprefix("store ")


@pytest.mark.parametrize("files", [None, {}, FORGOTTEN], ids=["running", "restarted", "upgraded"])
def test_copies_and_deletions_wait_until_the_right_store_is_back(files):
    @on_cluster()
    async def scenario(cluster):
        await cluster.create()
        await cluster.write_remote(2)
        cluster.store.swap(PREFIX, "empty/")
        if files is not None:
            await restart(cluster, files)
            await until_reported(cluster)
        assert await cluster.delete_records(3) == ErrorCode.NONE
        await cluster.write_segments(1)
        await until_reported(cluster)
        await asyncio.sleep(10)
        failed = cluster.tiering.context.counters[TOPIC].copy_errors
        await asyncio.sleep(10)
        assert cluster.tiering.context.counters[TOPIC].copy_errors == failed, "copies are tried on the wrong store"
        assert (objects_below(cluster, "empty/"), cluster.log.local_start_offset) == ([], 6)
        cluster.store.swap(PREFIX, None)
        await cluster.until(lambda: cluster.stored_offsets() == [3, 6] and not cluster.safeguards())
        assert await cluster.read(3) == values(3, 10)

    scenario()


@on_cluster(2)
async def test_one_command_accepts_one_store_on_all_brokers(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    await asyncio.sleep(5)
    cluster.store.swap(PREFIX, "new/")
    await cluster.write_segments(1)
    accepted = {"barnabas.tiered.accept.store": await until_reported(cluster)}
    assert await cluster.configure(accepted, BROKER_RESOURCE, "") == ErrorCode.NONE
    await cluster.until(lambda: all(cluster.replica(each).log.local_start_offset == 6 for each in cluster.machines))
    await cluster.until(lambda: MISSING in dict(cluster.safeguards()))
    assert await cluster.delete_records(3) == ErrorCode.NONE
    await cluster.until(lambda: not any(map(cluster.safeguards, cluster.machines)))
    for other in ("third/", None):
        cluster.store.swap(PREFIX, other)
        await restart(cluster, {})
        await cluster.until(lambda: all(REPLACED in dict(cluster.safeguards(each)) for each in cluster.machines))


@pytest.mark.parametrize("files", [{}, FORGOTTEN], ids=["lost id", "earlier release"])
def test_a_store_without_an_id_is_adopted_if_it_has_recorded_segments(files, caplog):
    @on_cluster()
    async def scenario(cluster):
        await cluster.create()
        await cluster.write_remote(1)
        (name,) = objects_below(cluster, PREFIX + TIERED_STORE_ID_PREFIX)
        del cluster.store.objects[name]
        await restart(cluster, files)
        await cluster.write_remote(1)
        assert name in cluster.store.objects

    scenario()
    assert REPLACED not in caplog.text


@on_cluster()
async def test_a_copy_that_verify_finds_lost_is_made_again_from_the_disk(cluster):
    await copy_and_keep(cluster, 3)
    del cluster.store.objects[cluster.objects_of(3, ".log")[0]]
    assert (await cluster.tiering.status.verify(cluster.replica(), 0)).unreadable
    await asyncio.sleep(10)
    assert cluster.stored_offsets() == [0, 3, 6]
    assert not (await cluster.tiering.status.verify(cluster.replica(), 0)).unreadable


@pytest.mark.parametrize("remedy", ["trim", "copy"])
def test_the_records_of_the_old_store_are_reported_until_consumers_get_past_them(remedy):
    @on_cluster()
    async def scenario(cluster):
        await cluster.create()
        await cluster.write_remote(10)
        old = {name: cluster.store.objects.pop(name) for name in objects_below(cluster, PREFIX)}
        await cluster.write_segments(1)
        await cluster.configure({"barnabas.tiered.accept.store": await until_reported(cluster)}, BROKER_RESOURCE, "")
        for _ in range(2):
            await cluster.until(lambda: MISSING in dict(cluster.safeguards()))
            assert dict(cluster.safeguards())[MISSING].endswith("@30")
            await restart(cluster, {})
        await cluster.until(lambda: MISSING in dict(cluster.safeguards()))
        start_offset = 30 if remedy == "trim" else 0
        if remedy == "trim":
            await cluster.delete_records(start_offset)
        else:
            cluster.store.objects.update(old | cluster.store.objects)
        await cluster.until(lambda: not cluster.safeguards())
        assert await cluster.read(start_offset) == values(start_offset, 34)

    scenario()
