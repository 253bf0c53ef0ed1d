"""When `topic protect` refuses, and who may protect a topic."""

import pytest

from admin.protection import list_protected
from client.acls import Entry, Pattern, create_acls
from client.addresses import Address
from client.client import Client
from client.configs import BROKER, TOPIC, Resource, alter_configs
from client.errors import RefusedError
from client.records import delete_records
from client.topics import NewTopic, create_topic
from config.protection import PROTECTED
from config.retention_hold import HOLD_SETTINGS
from protocol.acls import ANONYMOUS, CLUSTER_NAME, Operation, PatternType, Permission, ResourceType
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from tests.features.protect.test_clients import WEEK, own_settings
from tests.support.cluster import Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS, ROOT
from tests.support.releases import PREVIOUS_RELEASE, build_checkout
from tests.support.virtual_cluster import PORT
from tests.support.virtual_commands import run_blocking, run_command
from tests.support.virtual_topics import TopicCluster
from tests.support.waiting import wait_until

WITH_ACLS = {
    "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found": "true",
}


async def use_client(cluster, function):
    def call():
        with Client([Address(cluster.machines[0].host, PORT)]) as client:
            return function(client)

    return await run_blocking(cluster, call)


async def refusal(cluster, *words):
    done = await run_command(cluster, *words)
    assert done.code == 1 and not done.rows, done
    return done.stderr


def test_it_refuses_while_the_retention_to_store_is_unknown():
    cluster = TopicCluster(3, HOLD_SETTINGS)

    async def test():
        await cluster.create("orders", [1], [2])
        assert "on hold" in await refusal(cluster, "topic", "protect", "orders")
        await cluster.configure(BROKER, "", {"log.retention.ms": "5000000"})
        assert (await run_command(cluster, "config", "set", "broker", 2, "log.retention.ms=-1")).code == 0
        await cluster.until(lambda: cluster.machines[1].node.dynamic_config.config.log_retention_ms == -1)
        errors = await refusal(cluster, "topic", "protect", "orders")
        assert "broker 1: 5000000; broker 2: -1; broker 3: 5000000" in errors
        await use_client(cluster, lambda client: alter_configs(client, Resource(BROKER, "2"), {}, ["log.retention.ms"]))
        await cluster.until(lambda: cluster.machines[1].node.dynamic_config.config.log_retention_ms > 0)
        (row,) = (await run_command(cluster, "topic", "protect", "orders")).rows
        assert row["stored"] == {**WEEK, "retention.ms": "5000000"}

        await cluster.produce("orders", 1)
        ends = {TopicPartition("orders", number): -1 for number in (0, 1)}
        _, errors = await use_client(cluster, lambda client: delete_records(client, ends))
        assert [each.code for each in errors.values()] == [ErrorCode.POLICY_VIOLATION] * 2

        await cluster.stop(cluster.machines[2])
        assert "Broker 3 is down" in await refusal(cluster, "topic", "protect", "orders")
        assert (await run_command(cluster, "topic", "unprotect", "orders")).code == 0
        starts, _ = await use_client(cluster, lambda client: delete_records(client, ends))
        assert starts[TopicPartition("orders", 1)] > 0

    cluster.run(test)


def test_it_needs_alter_on_the_cluster():
    cluster, settings = TopicCluster(1, WITH_ACLS), {**WEEK, PROTECTED: "true"}

    def restrict(client):
        for name in ("safe", "hidden"):
            create_topic(client, NewTopic(name, configs=settings))
        create_topic(client, NewTopic("plain"))
        hidden = Pattern(ResourceType.TOPIC, "hidden", PatternType.LITERAL)
        create_acls(client, hidden, [Entry(ANONYMOUS, "*", Operation.ALL, Permission.DENY)])
        entries = [
            Entry(ANONYMOUS, "*", Operation.ALL, Permission.ALLOW),
            Entry(ANONYMOUS, "*", Operation.ALTER, Permission.DENY),
        ]
        create_acls(client, Pattern(ResourceType.CLUSTER, CLUSTER_NAME, PatternType.LITERAL), entries)

    def use_as_application(client):
        with pytest.raises(RefusedError, match="No right to alter cluster"):
            create_topic(client, NewTopic("new", configs=settings))
        alter_configs(client, Resource(TOPIC, "safe"), {**settings, "retention.ms": "-1"})
        alter_configs(client, Resource(TOPIC, "safe"), {"segment.ms": "600000"}, [PROTECTED])
        assert list_protected(client) == {"safe"}

    async def test():
        await use_client(cluster, restrict)
        for words in (("protect", "plain"), ("unprotect", "safe")):
            assert "No right to alter cluster" in await refusal(cluster, "topic", *words)
        await use_client(cluster, use_as_application)

    cluster.run(test)


@pytest.mark.long
def test_the_protection_outlasts_an_upgrade_and_a_rollback(tmp_path):
    cluster, previous = Cluster(tmp_path), build_checkout(PREVIOUS_RELEASE)
    for node in cluster.nodes.values():
        node.checkout, node.storage_tool = previous, BARNABAS

    def restart(node, checkout):
        assert node.stop() == 0
        node.checkout = checkout
        node.start()

    with running_cluster(cluster):
        run = Commands(cluster.bootstrap)
        run.text("topic create orders -r 3")
        restart(cluster.nodes[1], ROOT)
        wait_until(lambda: run.run("topic protect orders").code == 0)
        for node, checkout in [(2, ROOT), (3, ROOT), (1, previous)]:
            restart(cluster.nodes[node], checkout)
            assert own_settings(cluster.nodes[node].bootstrap, "orders") == {**WEEK, PROTECTED: "true"}
            assert "is protected" in run.refusal("topic delete orders --yes")


@pytest.mark.long
@pytest.mark.parametrize("is_static", [False, True])
def test_three_new_nodes_protect_the_topics_of_their_file(tmp_path, is_static):
    (file := tmp_path / "start.yaml").write_text("topics: {orders: {replicas: 3, config: {barnabas.protected: true}}}")
    with running_cluster(
        Cluster(tmp_path, properties={"barnabas.apply.file": str(file)}, is_static=is_static)
    ) as nodes:
        assert own_settings(nodes.bootstrap, "orders") == {**WEEK, PROTECTED: "true"}
