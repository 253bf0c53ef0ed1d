"""Deleted records leave the store within two windows, and little else is uploaded for that."""

import asyncio

import pytest

from broker.backup import rewriting
from protocol.messages.delete_records import DeleteRecordsRequest, DeleteRecordsResponse
from tests.support import requests_in_memory as requests
from tests.unit.broker.backup.cluster import run
from tests.unit.broker.backup.test_points import CLEANER, COMPACTED, check_intact

WINDOW_S = 40
SETTINGS = {"barnabas_backup_window_ms": 1000 * WINDOW_S, "barnabas_backup_interval_ms": 1000}
LARGE = bytes(600_000)
"""Two of them keep consolidation away from an object."""


def is_stored(cluster, value):
    return any(value in each for each in cluster.store.objects.values())


async def trim(cluster, topic, offset):
    partitions = [DeleteRecordsRequest.DeleteRecordsPartition(offset=offset)]
    topics = [DeleteRecordsRequest.DeleteRecordsTopic(name=topic, partitions=partitions)]
    request = DeleteRecordsRequest(topics=topics, timeout_ms=5000)
    await cluster.ask(cluster.machines[0], request, 2, DeleteRecordsResponse)


async def produce_large(cluster, topic):
    for _ in range(4):
        await cluster.produce(topic, LARGE)
    await cluster.until_backed_up()


@run(**SETTINGS)
async def test_deleted_records_leave_objects_that_others_keep_alive(cluster):
    for topic in ("apart", "kept", "trimmed", "deleted"):
        await cluster.create(topic)
    await produce_large(cluster, "apart")
    apart = cluster.backup_of("apart").ranges
    for topic, value in (("trimmed", b"first secret"), ("trimmed", b"second secret"), ("deleted", b"third secret")):
        await cluster.produce(topic, value)
    await produce_large(cluster, "trimmed")
    await produce_large(cluster, "kept")
    await trim(cluster, "trimmed", 1)
    await requests.delete(await cluster.connect(cluster.machines[0]), "deleted")
    await asyncio.sleep(5)
    rewritten = cluster.backup_of("trimmed").ranges
    await trim(cluster, "trimmed", 2)
    await cluster.stop(*cluster.machines)
    await cluster.start(*cluster.machines)
    await asyncio.sleep(WINDOW_S - 10)
    assert cluster.backup_of("trimmed").ranges == rewritten, "at most once per window"
    await asyncio.sleep(WINDOW_S + 10)
    assert not is_stored(cluster, b" secret")
    assert cluster.backup_of("apart").ranges == apart
    assert cluster.values("trimmed") == cluster.values("kept") == [LARGE] * 4
    check_intact(cluster)


@pytest.mark.extended
def test_a_compacted_value_leaves_the_backup_of_a_large_log_which_is_then_left_alone(monkeypatch):
    monkeypatch.setattr(rewriting, "COMPACTED_BYTES_MAX", 1000)

    @run(**SETTINGS, **CLEANER)
    async def scenario(cluster):
        await cluster.create("table", config=COMPACTED | {"max.compaction.lag.ms": "1000"})
        await cluster.produce("table", b"secret", key=b"erased")
        for key in (b"a", b"b"):
            await cluster.produce("table", LARGE, key=key)
        await cluster.until_backed_up()
        await cluster.produce("table", None, key=b"erased")
        await asyncio.sleep(2)
        await cluster.produce("table", b"value", key=b"c")
        await asyncio.sleep(2 * WINDOW_S)
        assert not is_stored(cluster, b"secret")
        uploaded_bytes = cluster.machines[0].node.broker.backup.uploaded_bytes
        await asyncio.sleep(2 * WINDOW_S)
        assert cluster.machines[0].node.broker.backup.uploaded_bytes == uploaded_bytes
        assert [each for each in cluster.values("table") if each] == [LARGE, LARGE, b"value"]

    scenario()
