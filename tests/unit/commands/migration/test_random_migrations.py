"""Random sources are copied while the command is killed, leaders change and the power fails."""

import asyncio

import pytest

from config.migration import SOURCE_KEY
from protocol.ids import TopicPartition
from tests.support.virtual_commands import run_command
from tests.unit.commands.migration.migration_cluster import MigrationCluster
from tests.unit.commands.migration.random_source import Log

SEEDS = [
    0,
    pytest.param(1, marks=pytest.mark.extended),
    *(pytest.param(n, marks=pytest.mark.long) for n in range(2, 40)),
]


@pytest.mark.parametrize("seed", SEEDS)
def test_every_committed_record_keeps_its_offset(seed):
    cluster = MigrationCluster(1 if seed % 4 == 3 else 3, {"log.segment.bytes": "1048576"}, seed=seed)
    source, rng = cluster.source, cluster.rng
    source.add("orders", 2, start=rng.choice((0, 7, 5 * 10**9)))
    source.add("table", 2, cleanup_policy=rng.choice(("compact", "compact,delete")))
    source.add("was-compacted", start=rng.choice((2**31 - 20, 2**45)), has_gaps=True)
    for _ in range(400):
        source.change()
    source.topics["was-compacted"].has_gaps = False
    source.is_busy, source.failure_rate = True, 0.05

    async def inject_fault():
        await asyncio.sleep(rng.uniform(0, 2))
        node = rng.choice(list(cluster.nodes))
        match rng.randrange(3):
            case 0:
                await cluster.crash(keeps_some=rng.random() < 0.5)
                await cluster.boot()
            case 1:
                await cluster.crash(node, loses_power=rng.random() < 0.5)
                await asyncio.sleep(rng.uniform(0, 12))
                await cluster.boot(node)
            case 2:
                await cluster.stop(cluster.nodes[node])
                await cluster.boot(node)

    async def test():
        for _ in range(3):
            fault = asyncio.ensure_future(inject_fault())
            done = await cluster.migrate(killed_after=rng.choice((None, rng.randrange(60))))
            # The only excuse is that the cluster was down at the first contact.
            assert done is None or done.code == 0 or "Not done within 10 s" in done.stderr, done.stderr
            await fault
            await cluster.until_healthy()
            await asyncio.sleep(rng.choice((0, 25)))
            for _ in range(rng.choice((0, 150))):
                source.change()
        source.topics["orders"].logs.append(Log(rng))
        await cluster.succeed()
        await cluster.succeed("--check")
        assert "still in use" in await cluster.fail("--finish")
        source.stop()
        source.groups["billing"] = {TopicPartition("orders", 0): source.topics["orders"].logs[0].end}
        await cluster.migrate("--finish", killed_after=rng.randrange(60))
        await cluster.succeed("--finish")
        await cluster.succeed("--check")
        await asyncio.sleep(1)
        source.topics["was-compacted"].has_gaps = True
        for name in source.topics:
            cluster.assert_copied(name)
            assert SOURCE_KEY not in cluster.settings_of(name)
        (row,) = (await run_command(cluster, "group", "describe", "billing")).rows[:1]
        assert str(source.topics["orders"].logs[0].end) in str(row)
        assert not [each for node in cluster.running for each in node.broker.replicas.safeguards.listed()]

    cluster.run(test)
