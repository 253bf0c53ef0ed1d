"""A node with a tiered topic is backed up and restored, in virtual time."""

from __future__ import annotations

import asyncio

import pytest

from protocol.errors import ErrorCode
from restore.plan import Mode
from restore.planning import RestoreOptions
from restore.restoring import restore
from storage.remote.location import parse_url
from tests.support.controller import SeededRandom
from tests.support.requests_in_memory import delete, read_all
from tests.support.virtual_cluster import DATA
from tests.unit.broker.backup.cluster import BackupCluster
from tests.unit.restore.backups import contents

SETTINGS = {
    "barnabas.tiered.url": "s3://bucket/tiered",
    "barnabas.backup.window.ms": "10000",
    "remote.log.manager.task.interval.ms": "1000",
    "log.retention.check.interval.ms": "1000",
    "log.initial.task.delay.ms": "0",
    "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
}
TOPIC = {"remote.storage.enable": "true", "internal.segment.bytes": "200", "local.retention.ms": "1"}
VALUES = [b"value %d" % number for number in range(9)]


@pytest.mark.parametrize("mode", list(Mode))
def test_only_the_cluster_that_replaces_the_original_changes_its_objects(mode):
    """The copies even start with the settings of the original."""
    cluster = BackupCluster(1, SETTINGS)
    (machine,) = cluster.machines
    bucket = cluster.store.view(parse_url("s3://bucket"))

    async def test():
        await cluster.create("events", config=TOPIC)
        for value in VALUES:
            await cluster.produce("events", value)
        await cluster.until(lambda: cluster.log("events").local_start_offset >= 6)
        await cluster.until_backed_up()
        assert cluster.backup_of("events").tiered_end_offset >= 6
        machine.end(with_power=True)
        await asyncio.sleep(1)
        machine.disk.remove_tree(DATA)
        before = contents(bucket)

        restore(
            cluster.view,
            [(machine._config, machine.disk)],
            RestoreOptions(mode, force=True),
            SeededRandom(1),
            cluster.clock.wall_ms(),
            open_tiered_store=lambda location, _: cluster.store.view(location),
        )
        await cluster.start(machine)
        await cluster.until(lambda: cluster.leader("events"))
        await asyncio.sleep(3)
        assert (cluster.log("events").local_start_offset == 0) == (mode is Mode.FORK)
        client = await cluster.connect(machine)
        assert await read_all(client, "events", 0) == VALUES
        if mode is not Mode.READ_ONLY:
            for value in VALUES:
                await cluster.produce("events", value)
            await asyncio.sleep(5)
            assert await read_all(client, "events", 0) == VALUES * 2
        expected = ErrorCode.POLICY_VIOLATION if mode is Mode.READ_ONLY else ErrorCode.NONE
        assert await delete(client, "events") == expected
        if mode is Mode.REPLACE:
            await cluster.until(lambda: not list(bucket.list("tiered/events")), 7200)
        else:
            await asyncio.sleep(60)
            await cluster.stop(machine)
            assert contents(bucket) == before

    cluster.run(test)
