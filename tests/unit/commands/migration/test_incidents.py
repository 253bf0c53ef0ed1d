"""What the command does about each thing that can happen to a source or a copy, in virtual time."""

import asyncio
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from config.migration import SOURCE_KEY
from protocol.errors import ErrorCode
from protocol.extensions.migration_call import CopyAppend
from protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.messages.fetch import FetchRequest
from protocol.messages.produce import ProduceResponse
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.virtual_commands import run_command
from tests.unit.broker.mini_node import produce_request
from tests.unit.commands.migration.migration_cluster import (
    ORDERS,
    KilledError,
    MigrationCluster,
    add_orders,
    fill,
    latest_values,
    read_records,
)


def test_nothing_but_the_command_changes_an_unfinished_copy(cluster):
    async def test():
        log = add_orders(cluster, age_ms=3_600_000, retention_ms=60_000, **{"confluent.tier.enable": "true"})
        cluster.source.groups["billing"] = {ORDERS: 5}
        assert "does not get the source's settings confluent.tier.enable=true" in (await cluster.succeed()).stderr
        assert await cluster.produce("orders") == ErrorCode.POLICY_VIOLATION
        topic = WriteTxnMarkersRequest.WritableTxnMarkerTopic(name="orders", partition_indexes=[0])
        marker = WriteTxnMarkersRequest.WritableTxnMarker(producer_id=4, topics=[topic])
        response = await cluster.ask(WriteTxnMarkersRequest(markers=[marker]), 1, WriteTxnMarkersResponse)
        assert not response.markers[0].topics[0].partitions[0].error_code

        for words in (
            ("config", "unset", "topic", "orders", SOURCE_KEY),
            ("config", "set", "topic", "events", f"{SOURCE_KEY}=x"),
            ("topic", "create", "other", "-c", f"{SOURCE_KEY}=x"),
        ):
            done = await run_command(cluster, *words)
            assert done.code == 1 and "Only `barnabas migrate topics`" in done.stderr + str(done.rows), done
        setting = AlterConfigsRequest.AlterableConfig(name="retention.ms", value="50000")
        resource = AlterConfigsRequest.AlterConfigsResource(resource_type=2, resource_name="orders", configs=[setting])
        await cluster.ask(AlterConfigsRequest(resources=[resource]), 2, AlterConfigsResponse)
        assert cluster.settings_of("orders").keys() == {"retention.ms", SOURCE_KEY}
        wanted = DescribeConfigsRequest.DescribeConfigsResource(
            resource_type=2, resource_name="orders", configuration_keys=[SOURCE_KEY]
        )
        (result,) = (await cluster.ask(DescribeConfigsRequest(resources=[wanted]), 4, DescribeConfigsResponse)).results
        assert [each.read_only for each in result.configs] == [True], "or MirrorMaker would copy it"

        await asyncio.sleep(120)
        cluster.assert_copied("orders")
        (effect,) = await cluster.command("config", "set", "topic", "orders", "retention.ms=1", "--dry-run")
        assert not effect["needs_confirmation"], "a copy loses nothing before its finish"
        warning = "records of orders that are older than 50 seconds. billing has not read"
        assert warning in (await cluster.succeed("--dry-run")).stderr
        errors = await cluster.fail("--finish")
        assert warning in errors and "confirm with --yes" in errors and SOURCE_KEY in cluster.settings_of("orders")
        errors = (await cluster.succeed("--finish", "--yes")).stderr
        assert warning in errors and "orders has retention.ms=50000 instead of 60000" in errors
        await cluster.until(lambda: cluster.leader_log("orders").log_start_offset == log.end)
        assert await cluster.produce("orders") == ErrorCode.NONE

    cluster.run(test)


@pytest.mark.parametrize("event", ["shorter", "replaced", "recreated", "deleted"])
def test_a_changed_source_is_named_and_the_copy_is_kept(cluster, event):
    async def test():
        log = add_orders(cluster)
        other = fill(cluster, cluster.source.add("other")[0])
        await cluster.succeed()
        before = read_records(cluster.leader_log("orders"))
        fill(cluster, other)
        if event == "recreated":
            cluster.source.topics["orders"].id = bytes(range(16))
        elif event == "deleted":
            del cluster.source.topics["orders"]
        else:
            log.truncate(25)
            fill(cluster, log, 20 * (event == "replaced"))
        for options in ((), ("--check",), ("--finish",)):
            errors = await cluster.fail(*options)
            assert "topic orders: " in errors and ("topic delete" in errors or "Delete the copy" in errors)
        assert read_records(cluster.leader_log("orders")) == before
        cluster.assert_copied("other")
        assert SOURCE_KEY in cluster.settings_of("other")
        assert (await run_command(cluster, "migrate", "topics", "orders", "--finish", "--force")).code == 0
        assert await cluster.produce("orders") == ErrorCode.NONE

    cluster.run(test)


def test_a_truncation_between_two_fetches_is_noticed(cluster):
    async def test():
        log = fill(cluster, add_orders(cluster), 300)

        def truncate_once(request):
            if isinstance(request, FetchRequest) and request.topics and not log.epoch:
                offset = request.topics[0].partitions[0].fetch_offset
                if 0 < offset < log.end:
                    log.truncate(offset - 1)
                    fill(cluster, log, 400, age_ms=5000)

        cluster.source.on_request = truncate_once
        assert "was truncated or created again" in await cluster.fail()

    cluster.run(test)


def test_a_copy_follows_a_start_that_has_overtaken_it_even_if_it_is_killed(cluster):
    async def test():
        log = add_orders(cluster)
        await cluster.succeed()
        fill(cluster, log).expire(45)
        with patch("admin.migration.copier.CopyAppend", without_start):
            assert await cluster.migrate() is None
        assert (cluster.leader_log("orders").log_start_offset, cluster.leader_log("orders").log_end_offset) == (0, 45)
        await cluster.succeed()
        assert cluster.leader_log("orders").log_start_offset == 45
        fill(cluster, log).expire(70)
        assert "has deleted the offsets 60 to 69 of orders-0" in (await cluster.succeed()).stderr
        cluster.assert_copied("orders")

    def without_start(*fields):
        """As if the leader had crashed between the append and the new start, and the command had been killed."""
        if cluster.leader_log("orders").log_end_offset == 45:
            raise KilledError
        return CopyAppend(*fields[:4])

    cluster.run(test)


def test_a_missed_tombstone_does_not_bring_its_key_back(cluster):
    async def test():
        log = add_orders(cluster, cleanup_policy="compact")
        await cluster.succeed()
        await cluster.configure(2, "orders", {"segment.ms": 12345678})
        log.write(cluster.clock.wall_ms(), pairs=[(b"k%d" % each, None if each == 7 else b"new") for each in range(20)])
        fill(cluster, log, 1)
        await asyncio.sleep(30)
        log.compact(cluster.clock.wall_ms())
        await cluster.succeed("--check")
        with patch("admin.migration.checker.KEYS_MAX", 3):
            assert "Copying again" in (await cluster.succeed()).stderr
        assert b"k7" not in latest_values(read_records(cluster.leader_log("orders")))
        cluster.assert_copied("orders")
        assert cluster.settings_of("orders")["segment.ms"] == "12345678"

    cluster.run(test)


@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_the_check_finds_every_kind_of_difference(cluster, policy):
    async def test():
        log = add_orders(cluster, cleanup_policy=policy)
        assert "has not been copied yet" in await cluster.fail("--check")
        await cluster.succeed()
        (original,) = log.batches[3].records
        log.batches[3].options.pop("log_append_time", None)
        for field, value in {"value": b"x", "key": None, "timestamp": 5, "headers": [("a", b"")]}.items():
            log.batches[3].records = [replace(original, **{field: value})]
            assert f"the records at offset 3 differ in {field}" in await cluster.fail("--check")
        log.batches[3].records = []
        assert "the source lacks the record at offset 3" in await cluster.fail("--check")
        log.batches[3].records = [original]
        fill(cluster, log, 2)
        assert (await cluster.succeed("--check")).rows == [
            {"topic": "orders", "partitions": 1, "records": 30, "uncopied_offsets": 2, "state": "behind"}
        ]
        await cluster.succeed("--finish")
        assert (await cluster.succeed("--check")).rows[0]["state"] == "equal"
        log.batches[3].records = [replace(original, value=b"x")]
        assert "the records at offset 3 differ" in await cluster.fail("--check")
        fill(cluster, log, 1)
        assert "the source has got the offsets 32 to 32 of orders-0" in await cluster.fail("--check")

    cluster.run(test)


def test_only_topics_without_records_are_filled(cluster):
    async def test():
        for name in ("events", "ledger", "hidden", "prepared"):
            fill(cluster, cluster.source.add(name)[0])
        cluster.source.add("unused")
        cluster.source.topics["hidden"].settings = cluster.source.topics["prepared"].settings = None
        await cluster.create("prepared", [1])
        await cluster.create("unused", [1])
        await cluster.configure(2, "prepared", {"retention.ms": 777777777})
        for _ in range(40):
            await cluster.produce("events")
        errors = await cluster.fail()
        assert "topic events: it already has other records here" in errors
        assert "topic ledger: it has 2 partitions here and 1 at the source" in errors
        assert "topic hidden: its retention and cleanup policy cannot be read" in errors
        assert {name for name in cluster.source.topics if SOURCE_KEY in cluster.settings_of(name)} == {"prepared"}
        assert cluster.settings_of("prepared")["retention.ms"] == "777777777"
        assert len(read_records(cluster.leader_log("prepared"))) == 30

    cluster.run(test)


def test_the_finish_names_what_still_uses_the_source(cluster):
    async def test():
        source, log = cluster.source, add_orders(cluster)
        source.groups["billing"], source.members = {ORDERS: 5}, {"billing"}
        log.write(cluster.clock.wall_ms(), producer=1)
        errors = await cluster.fail("--finish")
        assert "a transaction is open in orders-0" in errors and "group billing has 1 member: app at 10.1.1.1" in errors
        source.stop()
        source.members.clear()

        async def use_later():
            await asyncio.sleep(8)
            fill(cluster, log, 1)
            source.groups["billing"][ORDERS] = 10**6

        errors, _ = await asyncio.gather(cluster.fail("--finish"), use_later())
        assert "topic orders is still being written" in errors and "group billing still commits" in errors
        assert SOURCE_KEY in cluster.settings_of("orders")
        source.is_busy, source.members = True, {"billing"}
        await cluster.succeed("--finish", "--force")
        (row,) = (await run_command(cluster, "group", "describe", "billing")).rows
        assert str(cluster.leader_log("orders").log_end_offset) in str(row) and str(10**6) not in str(row)

    cluster.run(test)


@pytest.mark.parametrize(("name", "value"), [("MIGRATION_FEATURE", "another.feature"), ("MIGRATION_LEVEL", 1)])
def test_an_older_node_is_refused_even_while_it_is_down(name, value):
    cluster = MigrationCluster(3)

    async def test():
        add_orders(cluster)
        await cluster.stop(cluster.nodes[3])
        with patch(f"broker.node.node.{name}", value):
            await cluster.boot(3)
        await cluster.stop(cluster.nodes[3])
        assert "Node 3 runs Apache Kafka or an older release" in await cluster.fail()
        assert not cluster.settings_of("orders")

    cluster.run(test)


@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_late_records_are_not_called_equal_once_their_offsets_are_gone_here(cluster, policy):
    async def test():
        log = add_orders(cluster, cleanup_policy=policy)
        await cluster.succeed("--finish")
        log.write(late_ms := cluster.clock.wall_ms(), pairs=[(b"key", b"late")])
        for _ in range(40):  # The last record is far before the end.
            log.write(late_ms, producer=1)
        log.end_transaction(1, False, late_ms)
        await cluster.configure(2, "orders", {"retention.ms": 1000, "max.compaction.lag.ms": 1000})
        writer = await cluster.connect(cluster.machines[0])
        while cluster.leader_log("orders").log_end_offset <= log.end:
            record = build_batch([Record(0, cluster.clock.wall_ms(), b"key", b"new")])
            await writer.ask(produce_request({("orders", 0): record}), 9, ProduceResponse)
        await cluster.until(
            lambda: all(
                each.offset < 30 or each.offset >= log.end for each in read_records(cluster.leader_log("orders"))
            )
        )
        done = await cluster.migrate("--check")
        assert (done.code, done.rows[0]["state"]) == (
            1,
            "differs",
        ) and f"the offsets 30 to {log.end - 1}" in done.stderr

    cluster.run(test)


@pytest.mark.parametrize(("policy", "age_ms"), [("delete", 0), ("compact", 0), ("delete", 7_200_000)])
def test_records_that_only_the_copy_will_keep_are_named_and_stay(cluster, policy, age_ms):
    async def test():
        log = add_orders(cluster, age_ms, cleanup_policy=policy, retention_ms=3_600_000)
        await cluster.succeed()
        assert (await run_command(cluster, "topic", "trim", "orders", "--before", "10", "--yes")).code == 1
        log.expire(20)
        for step in ("--dry-run", "--finish"):
            assert ("orders-0 before offset 20" in (await cluster.succeed(step, "--yes")).stderr) == (not age_ms)
        assert age_ms or cluster.leader_log("orders").log_start_offset == 0

    cluster.run(test)


@pytest.mark.parametrize("group", ["billing", "new"])
def test_a_finish_after_a_rehearsal_names_the_groups_that_are_behind(cluster, group):
    async def test():
        add_orders(cluster)
        cluster.source.groups["billing"] = {ORDERS: 5}
        await cluster.succeed("--finish", "--force")
        assert "is further" not in (await cluster.succeed("--finish")).stderr
        cluster.source.groups[group] = {ORDERS: 6}
        assert f"group {group} is further at the source" in (await cluster.succeed("--finish")).stderr

    cluster.run(test)


def test_a_finished_topic_without_records_stays_writable(cluster):
    async def test():
        (log,) = cluster.source.add("orders")
        await cluster.succeed("--finish")
        await cluster.succeed()
        fill(cluster, log, 1)
        assert "the source has got the offsets 0 to 0" in await cluster.fail()
        assert await cluster.produce("orders") == ErrorCode.NONE

    cluster.run(test)


@pytest.mark.parametrize(("group", "partitions"), [("billing", "orders-1"), ("trial", "orders-0, orders-1")])
def test_the_finish_names_commits_that_only_the_copy_has(cluster, group, partitions):
    async def test():
        for log in cluster.source.add("orders", 2):
            fill(cluster, log)
        cluster.source.groups["billing"] = {ORDERS: 5}
        await cluster.succeed()
        assert (await run_command(cluster, "group", "seek", group, "-t", "orders", "--to", "10", "--yes")).code == 0
        assert f"group {group} has committed in {partitions} here" in (await cluster.succeed("--finish")).stderr

    cluster.run(test)
