"""A finished topic stays finished, whatever other runs and users do, in virtual time."""

import asyncio
from itertools import count
from unittest.mock import patch

import msgspec
import pytest

from admin.migration.inventory import take_inventory
from admin.migration.settings import Origin
from client import configs
from client.addresses import Address
from client.client import Client
from client.configs import TOPIC, Resource, alter_configs
from client.errors import RefusedError
from client.producer import NewRecord, Producer
from client.settings import Settings
from client.topics import delete_topics
from config.migration import SOURCE_KEY
from protocol.errors import ErrorCode
from protocol.extensions.migration_call import CONDITION_KEY, MIGRATION_CLIENT_ID, TopicCondition
from protocol.internal_topics import MIGRATIONS_TOPIC
from tests.support.virtual_cluster import PORT
from tests.support.virtual_commands import run_blocking, run_command, suspend_for
from tests.unit.commands.migration.migration_cluster import (
    ORDERS,
    KilledError,
    add_orders,
    fill,
    read_records,
    write_key,
)


async def as_command(cluster, function):
    def call():
        with Client([Address(cluster.machines[0].host, PORT)], Settings(client_id=MIGRATION_CLIENT_ID)) as client:
            return function(client)

    return await run_blocking(cluster, call)


@pytest.mark.parametrize("is_created_again", [False, True])
def test_a_finished_topic_that_was_deleted_is_copied_only_on_request(cluster, is_created_again):
    async def test():
        add_orders(cluster)
        await cluster.succeed("--finish")
        assert (await cluster.succeed("--again")).rows[0]["state"] == "writable"
        await cluster.command("topic", "delete", "orders", "--yes")
        if is_created_again:
            await cluster.create("orders", [1])
        for options in ((), ("--dry-run",), ("--check",), ("--finish", "--force")):
            assert "has been deleted here since" in await cluster.fail(*options)
        assert not cluster.settings_of("orders")
        await cluster.succeed("--again")
        await cluster.command("topic", "delete", "orders", "--yes")
        await cluster.succeed("--finish")
        cluster.assert_copied("orders")

    cluster.run(test)


@pytest.mark.parametrize("start", ["absent", "empty", "copied"])
@pytest.mark.parametrize("stride", [7, pytest.param(1, marks=pytest.mark.long)])
def test_a_run_that_a_finish_overtakes_at_any_point_leaves_the_topic_writable(cluster, start, stride):
    async def overtake(point):
        name = f"table{point}"
        (log,) = cluster.source.add(name, cleanup_policy="compact")
        fill(cluster, log, 2)
        if start == "empty":
            await cluster.create(name, [1])
        elif start == "copied":
            await cluster.succeed(patterns=[name])
            fill(cluster, log, 2)
        finished = []

        async def finish():
            await cluster.succeed("--finish", "--force", patterns=[name])
            finished.append(cluster.settings_of(name))
            await write_key(cluster, name)

        await cluster.succeed(patterns=[name], meanwhile=(point, finish))
        if finished:
            # The image replaces the mapping at each change, so even a marker that came and went would show.
            assert cluster.settings_of(name) is finished[0]
            assert cluster.leader_log(name).log_end_offset == log.end + 1
        return finished

    async def test():
        for point in count(0, stride):
            if not await overtake(point):
                assert point > 15
                return

    cluster.run(test)


@pytest.mark.parametrize("stride", [5, pytest.param(1, marks=pytest.mark.long)])
def test_a_topic_that_is_written_during_its_adoption_stays_the_producers(cluster, stride):
    async def test():
        outcomes = set()
        for point in range(0, 30, stride):
            name, codes = f"orders{point}", []
            fill(cluster, cluster.source.add(name, retention_ms=5_000_000)[0], 1)
            await cluster.create(name, [1])

            async def produce(name=name, codes=codes):
                codes.append(await cluster.produce(name))

            await cluster.migrate(patterns=[name], meanwhile=(point, produce), killed_after=point + 2)
            done = await cluster.migrate(patterns=[name])
            outcomes.add(is_written := codes == [ErrorCode.NONE])
            if is_written:
                assert "already has other records here" in done.stderr and not cluster.settings_of(name)
            else:
                cluster.assert_copied(name)
        assert outcomes == {False, True}

    cluster.run(test)


def test_a_topic_with_its_marker_is_unfinished_whatever_is_stored(cluster):
    async def test():
        log = add_orders(cluster)
        with patch("admin.migration.destination.Destination.make_writable", side_effect=KilledError):
            assert await cluster.migrate("--finish") is None
        assert b"topic/orders" in [each.key for each in read_records(cluster.leader_log(MIGRATIONS_TOPIC))]
        fill(cluster, log, 2)
        assert (await cluster.succeed()).rows[0]["state"] == "read-only"
        await cluster.succeed("--finish")
        await cluster.restart()
        assert (await cluster.succeed("--check")).rows[0]["records"] == 32

    cluster.run(test)


def test_the_controller_refuses_changes_whose_condition_does_not_hold(cluster):
    async def test():
        add_orders(cluster)
        await cluster.succeed("--finish", "--force")
        topic_id = cluster.controller.node.quorum.cache.image.topics.by_name["orders"].id
        marker = {SOURCE_KEY: Origin("source", "", 1).encode()}

        def change(condition):
            settings = marker | ({} if condition is None else {CONDITION_KEY: condition})
            return lambda client: alter_configs(client, Resource(TOPIC, "orders"), settings)

        def encode(*fields):
            return msgspec.json.encode(TopicCondition(*fields)).decode()

        for function, message in (
            (change(encode(topic_id)), "is not an unfinished copy"),
            (change(None), "Only `barnabas migrate topics` sets and removes"),
            (change(encode(bytes(16), {SOURCE_KEY: None})), "was deleted"),
            (change(encode(topic_id, {SOURCE_KEY: None, "retention.ms": None})), "retention.ms .* has changed"),
            (change("{"), "malformed"),
            (lambda client: delete_topics(client, ["orders"]), "is not an unfinished copy"),
        ):
            with pytest.raises(RefusedError, match=message):
                await as_command(cluster, function)
        assert await cluster.produce("orders") == ErrorCode.NONE

    cluster.run(test)


def test_a_topic_that_has_had_other_records_is_not_reported_as_copied(cluster):
    async def test():
        fill(cluster, cluster.source.add("events")[0], 3)
        for _ in range(5):
            await cluster.produce("events")
        await cluster.command("topic", "trim", "events", "--before", "5", "--yes")
        for options in ((), ("--finish",)):
            assert "none of the source's last records is here" in await cluster.fail(*options)
        assert (await cluster.migrate("--check")).rows[0]["state"] == "unknown"

    cluster.run(test)


def test_a_finish_without_the_source_is_stored_too(cluster):
    async def test():
        log = add_orders(cluster)
        await cluster.succeed()
        await cluster.command("migrate", "topics", "orders", "--finish", "--force")
        await cluster.succeed("--check")
        fill(cluster, log, 1)
        assert "the offsets 30 to 30 of orders-0" in await cluster.fail("--check")

    cluster.run(test)


@pytest.mark.parametrize("event", ["other id", "truncated", "unreadable record"])
def test_a_finish_that_does_not_fit_the_source_is_not_called_equal(cluster, event):
    async def test():
        log = add_orders(cluster)
        await cluster.succeed("--finish", "--force")
        if event == "other id":
            cluster.source.topics["orders"].id = bytes(range(16))
        elif event == "truncated":
            log.truncate(20)
        else:
            records = [NewRecord(b"topic/orders", b"\xff"), NewRecord(b"later/kind", b"?")]
            await as_command(cluster, lambda client: Producer().write(client, MIGRATIONS_TOPIC, records))
        for options in ((), ("--check",)):
            assert "topic orders: it was finished" in await cluster.fail(*options)
        assert await cluster.produce("orders") == ErrorCode.NONE

    cluster.run(test)


def test_records_behind_an_open_transaction_count_as_not_copied(cluster):
    async def test():
        log = add_orders(cluster)
        log.write(cluster.clock.wall_ms(), producer=1, pairs=[(b"k", b"open")])
        fill(cluster, log, 50)
        for options in ((), (), ("--dry-run",), ("--check",), ("--finish", "--force")):
            done = await cluster.succeed(*options)
            assert done.rows[0]["uncopied_offsets"] == 51 and done.rows[0].get("state") != "equal"
            assert "a transaction is open at the source, in orders-0 at offset 30" in done.stderr
        assert "the offsets 30 to 80" in await cluster.fail("--check")

    cluster.run(test)


def test_a_topic_that_is_deleted_at_the_source_during_a_run_costs_only_seconds(cluster):
    async def test():
        add_orders(cluster)
        fill(cluster, cluster.source.add("other")[0])

        def delete(request):
            if SOURCE_KEY in cluster.settings_of("orders"):
                cluster.source.topics.pop("orders", None)

        cluster.source.on_request = delete
        async with asyncio.timeout(10):
            assert "topic orders: the source no longer has this topic" in await cluster.fail()
        cluster.assert_copied("other")

    cluster.run(test)


def test_a_second_finish_does_not_reset_a_group_that_has_moved_on(cluster):
    async def test():
        add_orders(cluster)
        cluster.source.groups["billing"] = {ORDERS: 5}
        await cluster.succeed()

        async def finish_and_consume():
            await cluster.succeed("--finish", "--force")
            assert (await run_command(cluster, "group", "seek", "billing", "--to", "20", "--yes")).code == 0

        def suspend_once(*_, **__):
            patcher.stop()
            suspend_for(finish_and_consume)

        (patcher := patch("admin.migration.finish_step.copy_group_settings", suspend_once)).start()
        await cluster.succeed("--finish")
        assert await cluster.read_offsets("billing") == {ORDERS: 20}

    cluster.run(test)


def test_a_topic_that_0_9_0_finished_while_it_was_empty_is_not_adopted(cluster):
    async def test():
        (log,) = cluster.source.add("orders")
        await cluster.succeed("--finish")
        await cluster.command("topic", "delete", MIGRATIONS_TOPIC, "--yes")
        fill(cluster, log, 1)
        assert "may be a finished copy" in await cluster.fail()
        assert await cluster.produce("orders") == ErrorCode.NONE

    cluster.run(test)


def test_a_protected_topic_becomes_no_copy_and_a_copy_is_protected_only_after_its_finish(cluster):
    async def test():
        (log,) = cluster.source.add("orders")
        fill(cluster, log, 1)
        await cluster.command("topic", "create", "orders")
        await cluster.command("topic", "protect", "orders")
        assert "topic unprotect orders" in await cluster.fail()
        await cluster.command("topic", "unprotect", "orders")
        await cluster.command("topic", "delete", "orders", "--yes")
        await cluster.succeed()
        assert "unfinished copy" in (await run_command(cluster, "topic", "protect", "orders")).stderr
        await cluster.succeed("--finish", "--force")
        await cluster.command("topic", "protect", "orders")

    cluster.run(test)


def test_the_finish_removes_all_markers_in_one_change_of_the_metadata(cluster):
    """Each change copies a part of the image, so a request for each topic would take quadratic time."""

    async def test():
        for number in range(20):
            cluster.source.add(f"topic{number}")
        with patch("client.configs._alter", wraps=configs._alter) as alter:
            await cluster.succeed("--finish", "--force")
        assert [len(each.args[1]) for each in alter.call_args_list] == [20]

    cluster.run(test)


@pytest.mark.parametrize("options", [(), ("--check",)])
def test_a_topic_that_goes_live_during_a_comparison_is_not_one_to_delete(cluster, options):
    async def test():
        add_orders(cluster)
        await cluster.succeed()

        async def go_live():
            await cluster.succeed("--finish", "--force")
            assert await cluster.produce("orders") == ErrorCode.NONE

        def suspend_once(*arguments):
            patcher.stop()
            inventory = take_inventory(*arguments)
            suspend_for(go_live)
            return inventory

        (patcher := patch("admin.migration.migration.take_inventory", suspend_once)).start()
        assert (await cluster.succeed(*options)).rows[0]["state"] == ("equal" if options else "writable")

    cluster.run(test)
