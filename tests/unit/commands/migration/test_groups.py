"""Which groups move, with which settings, and which of them stop a finish, in virtual time."""

import asyncio
from unittest.mock import patch

import pytest

from broker.metadata.image import ConfigResource, ConfigResourceType
from client.errors import RefusedError
from config.migration import SOURCE_KEY
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse
from tests.unit.commands.migration.migration_cluster import ORDERS, add_orders


@pytest.mark.parametrize("obstacle", ["denied", "metadata", "members here", "a queue here"])
def test_a_group_that_cannot_move_stops_the_dry_run_and_the_finish_unless_it_is_excluded(cluster, obstacle):
    async def test():
        source = cluster.source
        add_orders(cluster)
        source.groups["billing"] = {ORDERS: 5}
        if obstacle == "denied":
            source.denied_groups, message = {"billing"}, "cannot be read at the source"
        elif obstacle == "metadata":
            source.metadata, message = "x" * 4097, "4,097 bytes of metadata"
        elif obstacle == "members here":
            join = ConsumerGroupHeartbeatRequest(
                group_id="billing",
                member_id="app",
                rebalance_timeout_ms=9000,
                subscribed_topic_names=["events"],
                topic_partitions=[],
            )
            await asyncio.sleep(1)
            assert not (await cluster.ask(join, 1, ConsumerGroupHeartbeatResponse)).error_code
            message = "has members at the destination"
        else:
            await cluster.create("__share_group_state", [1])
            await cluster.command("group", "seek", "billing", "--share", "-t", "events", "--to", "0", "--yes")
            message = "a share group here"
        for options in (("--dry-run",), ("--finish", "--force")):
            errors = await cluster.fail(*options)
            assert "group billing " in errors and message in errors and "--exclude-group" in errors
        await cluster.succeed()
        assert SOURCE_KEY in cluster.settings_of("orders")
        await cluster.succeed("--finish", "--exclude-group", "bill*")
        assert ORDERS not in await cluster.read_offsets("billing")

    cluster.run(test)


def test_groups_that_the_source_no_longer_lists_are_asked_for_by_name(cluster):
    async def test():
        source = cluster.source
        add_orders(cluster)
        source.groups = {"billing": {}, "nightly": {ORDERS: 7}, "gone": {ORDERS: 1}}
        source.lists_idle_groups, source.members = False, {"billing", "gone"}
        await cluster.succeed()
        source.groups["billing"], source.members = {ORDERS: 5}, set()
        del source.groups["gone"]
        source.denied_groups = {"billing"}
        assert "group billing cannot be read" in await cluster.fail("--finish")
        source.denied_groups = set()
        errors = (await cluster.succeed("--finish", "--group", "nightly", "--group", "typo")).stderr
        assert "were copied: billing, nightly." in errors and "group typo has no offsets" in errors
        assert [await cluster.read_offsets(each) for each in ("billing", "nightly")] == [{ORDERS: 5}, {ORDERS: 7}]

    cluster.run(test)


def test_the_number_of_remembered_groups_is_limited(cluster):
    async def test():
        add_orders(cluster)
        cluster.source.groups = {name: {ORDERS: 5} for name in "abc"}
        with patch("admin.migration.stored_state.GROUPS_MAX", 2):
            assert "the finish copies c only if" in (await cluster.succeed()).stderr

    cluster.run(test)


def test_a_group_without_offsets_in_the_topics_blocks_nothing(cluster):
    async def test():
        source = cluster.source
        add_orders(cluster)
        source.groups = {"": {ORDERS: 3}, "other": {TopicPartition("other", 0): 1}, "tail": {}}
        source.members = {"other", "tail"}

        def refuse_to_describe(request):
            if getattr(request, "groups", None) in ([""], ["other"]):
                raise RefusedError(ErrorCode.INVALID_GROUP_ID)

        source.on_request = refuse_to_describe
        await cluster.succeed("--finish")
        assert await cluster.read_offsets("") == {ORDERS: 3}

    cluster.run(test)


def test_a_group_keeps_its_settings_or_they_are_named(cluster):
    async def test():
        source = cluster.source
        add_orders(cluster)
        source.groups = {"workers": {ORDERS: 5}, "secret": {ORDERS: 5}}
        kept = {"share.isolation.level": "read_committed"}
        source.group_settings["workers"] = kept | {"share.auto.offset.reset": "earliest", "confluent.option": "1"}
        source.group_settings["secret"] = None
        await cluster.command("config", "set", "group", "workers", "share.auto.offset.reset=latest")
        expected = {"share.auto.offset.reset": "latest"}
        for step, added in (("--dry-run", {}), ("--finish", kept)):
            errors = (await cluster.succeed(step)).stderr
            assert "group workers does not get the source's setting confluent.option=1" in errors
            assert "group workers has share.auto.offset.reset=latest instead of earliest" in errors
            assert "the source's settings of group secret are not copied" in errors
            configs = cluster.controller.node.quorum.cache.image.configs
            assert configs.of(ConfigResource(ConfigResourceType.GROUP, "workers")) == expected | added

    cluster.run(test)


def test_the_dry_run_finds_a_topic_that_cannot_be_created_and_unread_records_that_would_expire(cluster):
    async def test():
        add_orders(cluster, age_ms=3_600_000, retention_ms=60_000)
        cluster.source.groups["billing"] = {ORDERS: 5}
        cluster.source.add("a.b")
        await cluster.create("a_b", [1])
        errors = await cluster.fail("--dry-run")
        assert "topic a.b: it cannot be created" in errors and "the finish will ask" in errors
        assert not cluster.settings_of("orders")

    cluster.run(test)


def test_a_pattern_gets_a_warning_unless_the_login_may_see_all_that_it_matches(cluster):
    async def test():
        add_orders(cluster)
        cases = (
            ("", "*", False),
            ("ord", "*", True),
            ("ord", "*s", True),
            ("ord", "ord*", False),
            ("ord", "orders", False),
        )
        for prefix, pattern, is_doubtful in cases:
            cluster.source.visible_prefix = prefix
            done = await cluster.succeed("--dry-run", patterns=[pattern])
            assert (f"may not see all topics that match {pattern}." in done.stderr) == is_doubtful

    cluster.run(test)
