"""A leader deletes remote segments only by settings and metadata that it knows to be current."""

import asyncio
from itertools import product
from types import SimpleNamespace
from unittest.mock import AsyncMock, patch

import pytest
from msgspec.structs import replace

from broker.replication.replica import Replica
from broker.tiering.metadata_topic import key_of
from protocol.errors import ErrorCode
from tests.faults.simulation.object_store import StoreFaults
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
    await cluster.until(lambda: not cluster.segment_objects())


@on_cluster()
async def test_a_check_of_the_metadata_that_began_earlier_permits_no_deletion(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    freshness, answered = cluster.leader().node.broker._current_metadata, asyncio.Event()
    with patch.object(freshness, "_request_block", answered.wait):
        earlier = asyncio.create_task(freshness.is_known())
        await asyncio.sleep(0)
    with patch.object(freshness, "_request_block", AsyncMock(return_value=False)):
        await requests.delete(await cluster.connect(cluster.machines[0]), TOPIC)
        await asyncio.sleep(5)
        answered.set()
        assert await earlier
        await asyncio.sleep(5)
        assert cluster.stored_offsets() == [0]
    await cluster.until(lambda: not cluster.segment_objects())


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


@pytest.mark.parametrize("doubt", [None, "not current", "deposed", "writing", "deleted meanwhile"])
def test_a_discarded_segment_goes_only_if_the_leader_has_no_doubt(doubt, monkeypatch):
    cluster = TieredCluster()

    async def test():
        await cluster.create({"retention.ms": "-1"})
        await cluster.write_remote(1)
        replica, tiering = cluster.replica(), cluster.tiering
        (segment,) = tiering.metadata.segments_of(replica).finished
        found = replace(segment) if doubt == "deleted meanwhile" else segment
        tiering.context.is_metadata_current = AsyncMock(return_value=doubt != "not current")
        with monkeypatch.context() as patches:
            patches.setattr("broker.tiering.deletion.expired_unreferenced", lambda *_: [found])
            patches.setattr(Replica, "is_certainly_leader", lambda _: False)
            patches.setattr(Replica, "leads_in", lambda *_: doubt != "deposed")
            patches.setattr(Replica, "is_writing", doubt == "writing")
            assert await tiering.deleter._expired(replica) == ([] if doubt else [segment])

    cluster.run(test)


@on_cluster()
async def test_only_a_running_leader_gives_up_the_objects_of_a_topic_that_is_no_longer_tiered(cluster):
    await cluster.create()
    key, deleter = key_of(cluster.replica()), cluster.tiering.deleter
    with patch.object(type(deleter), "_is_disabled", lambda *_: True):
        assert not deleter._is_abandoned(key, None)
        for is_leader, is_stopped in product((True, False), repeat=2):
            replica = SimpleNamespace(state=SimpleNamespace(is_leader=is_leader), is_stopped=is_stopped)
            assert deleter._is_abandoned(key, replica) == (is_leader and not is_stopped)


@on_cluster()
async def test_nothing_is_copied_before_the_remote_metadata_is_loaded_or_right_after_a_failure(cluster):
    await cluster.create()
    await cluster.write_remote(1)
    copier, replica = cluster.tiering.copier, cluster.replica()
    assert not copier._has_candidate(replica)
    with patch.object(type(copier), "_next_end_offset", lambda *_: 1):
        assert copier._has_candidate(replica)
        with patch.object(type(cluster.tiering.metadata), "is_loaded", lambda *_: False):
            assert not copier._has_candidate(replica)
        with patch.object(replica.log.segments[-1], "holes", ("a hole",)):
            assert not copier._has_candidate(replica)
        with patch.dict(copier.failures, {replica: SimpleNamespace(may_try=lambda _: False)}):
            assert not copier._has_candidate(replica)
