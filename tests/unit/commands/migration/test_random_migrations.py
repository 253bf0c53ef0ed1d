"""Random sources are copied while the command is killed, leaders change and the power fails.

Other runs and users act while a run is suspended at a random request.
"""

import asyncio

import pytest

from config.migration import SOURCE_KEY
from protocol.ids import TopicPartition
from tests.support.virtual_commands import run_command
from tests.unit.commands.migration.migration_cluster import MigrationCluster, fill, read_records, write_key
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
        """Returns the errors that this fault excuses."""
        excuses = [" within 10 s"]  # The cluster was down at the first contact.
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
                # As on Apache Kafka, a broker that is shutting down gets no replicas of a new topic.
                excuses.append("is more than the 2 broker(s)")
        return excuses

    async def test():
        for _ in range(3):
            fault = asyncio.ensure_future(inject_fault())
            done = await cluster.migrate(killed_after=rng.choice((None, rng.randrange(60))))
            excuses = await fault
            assert done is None or done.code == 0 or any(each in done.stderr for each in excuses), done.stderr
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


@pytest.mark.parametrize("seed", SEEDS)
def test_no_finished_topic_becomes_read_only_or_gets_old_records(seed):
    cluster = MigrationCluster(3 if seed % 4 == 1 else 1, seed=seed)
    source, rng = cluster.source, cluster.rng
    names = [f"topic{number}" for number in range(6)]
    live = {}
    """Each finished topic's settings and records, or None while it is deleted."""

    def verify():
        for name, state in live.items():
            if state is None:
                assert name not in cluster.controller.node.quorum.cache.image.topics.by_name, name
            else:
                # The image replaces the mapping at each change, so even a marker that came and went would show.
                settings = cluster.settings_of(name)
                assert (settings is state[0] or not settings) and SOURCE_KEY not in settings, name
                assert read_records(cluster.leader_log(name)) == state[1], name

    async def go_live(name):
        await cluster.until_healthy()
        await asyncio.sleep(1)
        cluster.assert_copied(name)
        await write_key(cluster, name)
        live[name] = cluster.settings_of(name), read_records(cluster.leader_log(name))

    async def run(depth, *options, patterns=("*",)):
        """Another action may interrupt the run, and it may be killed."""
        point = rng.randrange(60)
        meanwhile = (point, lambda: act(depth + 1)) if depth < 2 and rng.random() < 0.7 else None
        killed_after = rng.choice((None, None, point + rng.randrange(30)))
        done = await cluster.migrate(*options, patterns=patterns, killed_after=killed_after, meanwhile=meanwhile)
        assert done is None or "first delete the copy" not in done.stderr, done.stderr
        verify()
        return done

    async def act(depth):
        name, choice = rng.choice(names), rng.random()
        if choice < 0.3:
            await run(depth)
        elif name not in live:
            done = await run(depth, "--finish", *rng.choice(((), ("--force",))), patterns=[name])
            if done is not None and done.code == 0 and name not in live:
                await go_live(name)
        elif live[name] is not None:
            await cluster.command("topic", "delete", name, "--yes")
            live[name] = None
        else:
            await cluster.create(name, list(cluster.nodes))
            live[name] = cluster.settings_of(name), []

    async def test():
        for name in names:
            fill(cluster, source.add(name, cleanup_policy=rng.choice(("delete", "compact")))[0], 5)
            if rng.random() < 0.4:
                await cluster.create(name, list(cluster.nodes))
        for _ in range(10):
            await act(0)
            for name in names:
                if SOURCE_KEY in cluster.settings_of(name):
                    fill(cluster, source.topics[name].logs[0], rng.randrange(3))
        for name in sorted({*names} - live.keys()):
            await cluster.succeed("--finish", patterns=[name])
            cluster.assert_copied(name)
        await cluster.migrate()
        verify()

    cluster.run(test)
