"""Sources that end in a gap or only seem to, and destinations with small disks, in virtual time."""

from itertools import count

import pytest

from protocol.errors import ErrorCode
from tests.unit.commands.migration.migration_cluster import ORDERS, MigrationCluster, add_orders, fill, read_records


def end_in_gap(cluster, log, size):
    """Adds offsets for which the source serves nothing."""
    hidden = range(log.end, log.end + size)
    log.write(cluster.clock.wall_ms(), producer=1, pairs=[(b"k", b"aborted")] * max(size - 1, 1))
    log.end_transaction(1, False, cluster.clock.wall_ms())
    cluster.source.is_served = lambda batch: batch.base < hidden.start or batch.base >= hidden.stop


def make_slow(source, mode):
    fetches = count(1)
    name, number = mode
    if name == "slow-reads":
        source.serves_fetch = lambda wanted: wanted.partition_max_bytes <= number
    else:
        source.serves_fetch = lambda wanted: next(fetches) % number == 0


MODES = [("empty-fetches", 1), ("empty-fetches", 2), ("empty-fetches", 3), ("slow-reads", 2000)]


@pytest.mark.parametrize(("size", "mode"), [(2, each) for each in MODES] + [(500, MODES[0])])
def test_a_gap_at_the_end_of_a_compacted_topic_is_skipped_and_named(cluster, size, mode):
    async def test():
        log = add_orders(cluster, cleanup_policy="compact")
        end_in_gap(cluster, log, size)
        make_slow(cluster.source, mode)
        cluster.source.groups["billing"] = {ORDERS: log.end}
        for options in ((), ("--check",), ("--finish",), ("--check",)):
            assert f"at the offsets 30 to {log.end - 1}, at the end" in (await cluster.succeed(*options)).stderr
        cluster.assert_copied("orders")
        assert await cluster.read_offsets("billing") == {ORDERS: log.end}

    cluster.run(test)


def test_many_partitions_may_end_in_a_gap(cluster):
    async def test():
        for log in cluster.source.add("orders", 40, cleanup_policy="compact"):
            end_in_gap(cluster, fill(cluster, log, 3), 2)
        began_s = cluster.loop.now
        assert (await cluster.succeed()).stderr.count("They were skipped") == 40
        assert cluster.loop.now < began_s + 60
        cluster.assert_copied("orders")

    cluster.run(test)


@pytest.mark.parametrize("doubt", ["not compacted", "throttled", "last record not served", "later batch served"])
def test_a_gap_that_may_be_a_slow_read_is_not_skipped(cluster, doubt):
    async def test():
        source = cluster.source
        log = add_orders(cluster, cleanup_policy="delete" if doubt == "not compacted" else "compact")
        await cluster.succeed()
        end_in_gap(cluster, log, 5)
        if doubt == "throttled":
            source.throttle_ms = 1
        elif doubt == "last record not served":
            source.serves_fetch = lambda wanted: wanted.fetch_offset < 29
        elif doubt == "later batch served":
            source.is_served = lambda batch: batch.base < 30 or is_asked_for_end[-1]
            is_asked_for_end = []
            source.serves_fetch = lambda wanted: is_asked_for_end.append(wanted.fetch_offset == log.end - 1) or True
        assert "No progress" in await cluster.fail()
        assert cluster.leader_log("orders").log_end_offset == 30

    cluster.run(test)


@pytest.mark.parametrize("mode", [*MODES[1:], ("empty-fetches", 7), ("empty-fetches", 12), ("slow-reads", 200_000)])
def test_a_slow_source_loses_nothing(cluster, mode):
    async def test():
        log = add_orders(cluster, cleanup_policy="compact")
        make_slow(cluster.source, mode)
        cluster.source.batches_per_fetch = (1,)  # As if each were in another segment.
        assert "skipped" not in (await cluster.succeed("--finish")).stderr
        assert len(read_records(cluster.leader_log("orders"))) == log.end

    cluster.run(test)


def test_a_copy_stops_before_the_disk_of_any_replica_is_full_and_continues_later():
    cluster = MigrationCluster(3)

    async def test():
        (log,) = cluster.source.add("orders")
        for _ in range(8):
            log.write(cluster.clock.wall_ms(), pairs=[(b"k", cluster.rng.randbytes(100_000))])
        cluster.source.batches_per_fetch = (1,)
        await cluster.create("orders", [1, 2, 3])
        disk = cluster.nodes[3].disk
        disk.capacity_bytes = (disk.used_bytes() + 400_000) * 5 // 4
        done = await cluster.succeed("--dry-run")
        assert done.rows[0]["bytes"] > 800_000 and "may not fit" in done.stderr
        errors = await cluster.fail()
        assert "has stopped before it fills a disk" in errors and "of broker 3" in errors
        assert 0 < cluster.leader_log("orders").log_end_offset < 5
        assert await cluster.produce("events") == ErrorCode.NONE
        disk.capacity_bytes = disk.used_bytes() * 9 // 8
        assert "would stop at once" in await cluster.fail("--dry-run")
        disk.capacity_bytes = None
        await cluster.succeed()
        cluster.assert_copied("orders")

    cluster.run(test)
