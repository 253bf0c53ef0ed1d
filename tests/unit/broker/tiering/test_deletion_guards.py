"""A leader deletes remote segments only by settings and metadata that it knows to be current."""

import asyncio
from unittest.mock import AsyncMock, patch

import pytest

from broker.replication.replica import Replica
from protocol.errors import ErrorCode
from tests.simulation.object_store import StoreFaults
from tests.support import requests_in_memory as requests
from tests.unit.broker.tiering.tiered_cluster import FAILED_COPY_DELAY_S, TOPIC, TieredCluster, on_cluster

EXPIRE = {"retention.ms": "1"}


@pytest.mark.parametrize(("is_certain", "is_current"), [(False, False), (False, True), (True, False)])
def test_a_leader_that_may_be_deposed_expires_nothing(is_certain, is_current):
    cluster = TieredCluster()

    async def test():
        await cluster.create()
        await cluster.write_remote(1)
        cluster.tiering.context.is_metadata_current = AsyncMock(return_value=is_current)
        with patch.object(Replica, "is_certainly_leader", lambda _: is_certain):
            await cluster.configure(EXPIRE)
            await asyncio.sleep(5)
        assert (cluster.log.log_start_offset > 0) == (is_certain or is_current)

    cluster.run(test)


@on_cluster()
async def test_a_retention_that_was_raised_meanwhile_applies(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    asked, answered = asyncio.Event(), asyncio.Event()

    async def is_current():
        asked.set()
        return await answered.wait()

    cluster.tiering.context.is_metadata_current = is_current
    with patch.object(Replica, "is_certainly_leader", lambda _: False):
        await cluster.configure(EXPIRE)
        await asked.wait()
        await cluster.configure({"retention.ms": "-1"})
        answered.set()
        await asyncio.sleep(5)
    assert cluster.log.log_start_offset == 0


@on_cluster()
async def test_a_deleted_topic_keeps_its_objects_until_the_metadata_is_current(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    is_current = cluster.tiering.context.is_metadata_current = AsyncMock(return_value=False)
    await requests.delete(await cluster.connect(cluster.machines[0]), TOPIC)
    await asyncio.sleep(5)
    assert cluster.stored_offsets() == [0]
    is_current.return_value = True
    await cluster.until(lambda: not cluster.store.objects)


@on_cluster()
async def test_tiering_that_is_on_again_in_the_current_metadata_keeps_its_objects(cluster):
    await cluster.create({"local.retention.bytes": "-2", "remote.log.delete.on.disable": "true"})
    await cluster.write_segments(1)
    await cluster.until(lambda: cluster.log.tiered_end_offset == 3)
    objects, answered = set(cluster.store.objects), asyncio.Event()
    cluster.tiering.context.is_metadata_current = answered.wait
    for value in ("false", "true"):
        assert await cluster.configure({"remote.storage.enable": value}) == ErrorCode.NONE
        await asyncio.sleep(3)
    answered.set()
    await asyncio.sleep(5)
    assert set(cluster.store.objects) == objects


@on_cluster()
async def test_a_failed_copy_is_removed_only_after_its_writes_have_landed(cluster):
    await cluster.create()
    await cluster.until(lambda: cluster.tiering.metadata.is_complete)
    cluster.store.faults = StoreFaults(late=1.0)
    await cluster.write_segments(1)
    await cluster.until(lambda: cluster.store.late_writes)
    await requests.delete(await cluster.connect(cluster.machines[0]), TOPIC)
    cluster.store.end_faults()
    await asyncio.sleep(FAILED_COPY_DELAY_S - 5)
    assert cluster.stored_offsets()
    await cluster.until(lambda: not cluster.stored_offsets())


@on_cluster()
async def test_a_finished_copy_is_removed_without_that_delay(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    await cluster.delete_records(3)
    await cluster.until(lambda: not cluster.stored_offsets(), FAILED_COPY_DELAY_S / 2)
