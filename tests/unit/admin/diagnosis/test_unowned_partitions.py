"""`doctor`, `explain group` and the console name a partition that a stable group has left without an owner."""

import asyncio
from unittest.mock import patch

import pytest

from admin.diagnosis.findings import lag
from admin.diagnosis.snapshot import Broker, Snapshot
from admin.watch.checks import evaluate_snapshot
from broker.lag import ownership
from client.addresses import Address
from client.client import Client
from client.time_lag import ask_unowned_report
from protocol.extensions.unowned_partitions import UnownedPartitions
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from tests.support.virtual_cluster import PORT
from tests.support.virtual_commands import run_blocking, run_command
from tests.support.virtual_consumers import ClassicConsumer, ModernConsumer
from tests.support.virtual_topics import TopicCluster
from tests.unit.admin.diagnosis.test_group_truth import GROUP, read_console

SETTINGS = {"offsets.topic.num.partitions": "1"}


class OwnFormatConsumer(ClassicConsumer):
    def _assign(self, place, members):
        return b"\xff\xff{}"


async def start(cluster, consumer_type=ClassicConsumer):
    """A classic consumer assigns only the first of the three partitions, and never commits."""
    await cluster.create("orders", *[[1]] * 3)
    while (await cluster.ask(FindCoordinatorRequest(key=GROUP), 3, FindCoordinatorResponse)).error_code:
        await asyncio.sleep(1)
    await asyncio.sleep(1)
    consumer = consumer_type(cluster, GROUP, {"orders": 1})
    await asyncio.sleep(20)
    return consumer


async def ask_unowned(cluster):
    def ask():
        with Client([Address(cluster.machines[0].host, PORT)]) as client:
            return ask_unowned_report(client, 1).value

    return await run_blocking(cluster, ask)


async def find_notes(cluster):
    return list(lag.find(Snapshot(taken_ms=0, unowned=await ask_unowned(cluster))))


async def explain(cluster):
    return " ".join((await run_command(cluster, "explain", "group", GROUP)).rows[0]["explanation"])


def test_a_partition_is_named_after_ten_minutes_without_an_owner():
    cluster = TopicCluster(1, SETTINGS)

    async def test():
        consumer = await start(cluster)
        await asyncio.sleep(300)
        consumer.rejoins = True
        await asyncio.sleep(240)
        assert not await find_notes(cluster) and "Consumers discover new partitions" in await explain(cluster)

        await asyncio.sleep(60)
        (note,) = await find_notes(cluster)
        _, page = await run_blocking(cluster, lambda: read_console(cluster))
        for text in (f"{note.text} {note.remedy}", await explain(cluster), " ".join(page)):
            assert "member has been assigned to orders-1, orders-2 for at least 10m" in text
            assert "restart one of them" in text and "Consumers discover" not in text
        assert consumer.epoch == 2

        consumer.topics, consumer.rejoins = {"orders": 3}, True
        await asyncio.sleep(4)
        assert not await find_notes(cluster) and "assigned to" not in await explain(cluster)
        consumer.crash()

    cluster.run(test)


def test_the_time_begins_again_after_the_group_was_empty():
    cluster = TopicCluster(1, SETTINGS)

    async def test():
        await (await start(cluster)).close()
        await asyncio.sleep(100)
        assert await ask_unowned(cluster) == []
        consumer = ClassicConsumer(cluster, GROUP, {"orders": 2})
        await asyncio.sleep(20)
        (found,) = await ask_unowned(cluster)
        assert found.partitions == [2] and found.seconds < 20
        consumer.crash()

    cluster.run(test)


@pytest.mark.parametrize("consumer_type", [ModernConsumer, OwnFormatConsumer])
def test_complete_and_unreadable_assignments_are_not_reported_or_read_again(consumer_type):
    cluster = TopicCluster(1, SETTINGS)

    async def test():
        consumer = await start(cluster, consumer_type)
        with patch.object(ownership.Ownership, "_read_owned") as read_owned:
            await asyncio.sleep(30)
        assert await ask_unowned(cluster) == [] and not read_owned.called
        consumer.crash()

    cluster.run(test)


@pytest.mark.parametrize("hidden", [("group", GROUP), ("topic", "orders")])
def test_only_a_user_who_may_describe_the_group_and_the_topic_is_told(hidden):
    authorizer = {"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
    cluster = TopicCluster(1, SETTINGS | authorizer | {"allow.everyone.if.no.acl.found": "true"})

    async def test():
        consumer = await start(cluster)
        assert await ask_unowned(cluster)
        consumer.crash()
        assert not (await run_command(cluster, "acl", "allow", "User:other", "read", *hidden)).code
        await asyncio.sleep(1)
        assert await ask_unowned(cluster) == []

    cluster.run(test)


def test_the_watcher_sends_no_alert():
    def list_problems(*unowned):
        snapshot = Snapshot(taken_ms=0, brokers=[Broker(id=1, host="h", port=1)], unowned=list(unowned))
        return evaluate_snapshot(snapshot, ()).problems

    assert list_problems(UnownedPartitions(GROUP, "orders", [1], 86_400)) == list_problems()
