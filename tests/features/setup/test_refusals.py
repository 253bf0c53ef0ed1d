"""A generated node remembers what it refuses, and the commands of `doctor` are enough for stock clients."""

import json
import os
from contextlib import closing

import pytest
from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, ConfigResource, NewTopic
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, SchemaRegistryError

from admin.diagnosis.findings.refusals import describe_refusals
from client.addresses import Address
from client.advice import command
from client.broker_status import ask_status
from client.client import Client
from client.settings import settings_of
from client.topics import find_hidden_topics
from commands.connecting.connection import open_client
from commands.setup.members import SETTINGS
from commands.setup.node_settings import ADMIN_USER, build_login, build_trust
from commands.setup.users import can_log_in
from protocol.errors import ErrorCode
from protocol.extensions.refusals import REFUSALS_KEY, Refusal, RefusalKind
from protocol.messages.describe_topic_partitions import DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.features.setup.nodes import folder_nodes
from tests.features.setup.web import log_in_at_console, request
from tests.support.remedies import read_commands
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = [pytest.mark.extended, pytest.mark.xdist_group("refusals")]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with folder_nodes(tmp_path_factory.mktemp("refusals"), 1) as (node,):
        node.init()
        node.run("client", "shop")
        node.run("topic", "create", "orders", "invoices", "hidden", "shop.small", "-c", "max.message.bytes=500")
        yield node


def read_settings(node, file="confluent-kafka.json"):
    return json.loads((node.folder.parent / "shop" / file).read_text())


def connect_as_shop(node):
    return open_client(f"127.0.0.1:{node.port}", str(node.folder.parent / "shop/java.properties"))


def read_admin_password(node):
    return (node.folder / "admin.password").read_text().strip()


def read_table(node, kind):
    login = build_login(ADMIN_USER, read_admin_password(node)) | build_trust(read_settings(node)["ssl.ca.pem"])
    with Client([Address("127.0.0.1", node.port)], settings_of(login, SETTINGS)) as client:
        [rows] = ask_status(client, 1, REFUSALS_KEY, list[Refusal])
    return [each for each in rows if each.key.kind is kind]


def follow_advice(node, named, choice=""):
    [finding] = [each for each in node.rows("doctor", "--ignore", "disk-*") if "the user shop" in each["text"]]
    assert named in finding["text"]
    for words in read_commands(finding["remedy"], choice):
        node.run(*words)
    wait_until(lambda: not read_table(node, RefusalKind.DENIAL))


def write(node, topic, value=b"order", login=None):
    errors = []
    producer = Producer(login or read_settings(node))
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(DEADLINE_S)
    return errors[0] is None


def test_the_command_for_a_producer_is_enough(node):
    assert not write(node, "orders")
    console = node.port + 4
    page = request(console, "/findings", log_in_at_console(console, ADMIN_USER, read_admin_password(node)))
    assert "barnabas acl allow User:shop produce,describe-configs topic orders" in page.text
    follow_advice(node, "topic orders", "If it writes")
    assert write(node, "orders")


@pytest.mark.long
def test_the_command_for_a_consumer_is_enough(node):
    node.run("produce", "invoices", "one")
    settings = read_settings(node) | {"group.id": "billing", "auto.offset.reset": "earliest"}
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["invoices"])
        assert consumer.poll(DEADLINE_S).error()
        wait_until(lambda: len(read_table(node, RefusalKind.DENIAL)) == 2)
    follow_advice(node, "group billing", "If it reads")
    with closing(Consumer(settings)) as consumer:
        consumer.subscribe(["invoices"])
        assert consumer.poll(DEADLINE_S).value() == b"one"
        assert not any(each.error for each in consumer.commit(asynchronous=False))


@pytest.mark.long
def test_the_command_for_a_transaction_is_enough(node):
    def write_transaction():
        producer = Producer(read_settings(node) | {"transactional.id": "payments"})
        producer.init_transactions(DEADLINE_S)
        producer.begin_transaction()
        producer.produce("shop.small", b"order")
        producer.commit_transaction(DEADLINE_S)

    with pytest.raises(KafkaException, match="AUTHORIZATION"):
        write_transaction()
    follow_advice(node, "transactional-id payments")
    write_transaction()


@pytest.mark.long
def test_the_command_removes_a_deny_acl_and_keeps_the_permission_of_the_same_name(node):
    node.run("acl", "deny", "User:shop", "all", "topic", "shop.*")
    assert not write(node, "shop.small")
    follow_advice(node, "an ACL denies it", "If it reads")
    assert write(node, "shop.small")


def test_the_command_for_the_registry_is_enough(node):
    registry = SchemaRegistryClient(read_settings(node, "schema-registry.json"))
    with pytest.raises(SchemaRegistryError, match="may not change"):
        registry.register_schema("shop.small-value", Schema('"long"'))
    wait_until(lambda: read_table(node, RefusalKind.DENIAL))
    follow_advice(node, "write schemas")
    assert registry.register_schema("shop.small-value", Schema('"long"'))


def test_routine_denials_are_not_stored(node):
    admin = AdminClient(read_settings(node))
    assert "hidden" not in admin.list_topics(timeout=DEADLINE_S).topics
    admin.describe_cluster(include_authorized_operations=True).result()
    assert admin.list_topics("_barnabas_replays", DEADLINE_S).topics["_barnabas_replays"].error
    admin.list_consumer_groups().result()
    denied = admin.create_topics([NewTopic("hidden")])
    for resource in (ConfigResource("topic", "hidden"), ConfigResource("broker", "1")):
        denied |= admin.describe_configs([resource])
    assert all("AUTHORIZATION_FAILED" in str(each.exception()) for each in denied.values())
    with connect_as_shop(node) as client:
        assert find_hidden_topics(client, ["hidden", "shop.small", "shop.gone"]) == ["hidden"]
        client.ask(DescribeTopicPartitionsRequest(), DescribeTopicPartitionsResponse)
    assert read_table(node, RefusalKind.DENIAL) == []


def test_an_oversized_record_is_stored_but_no_batch_that_can_be_split(node):
    batch = build_batch([Record(offset, 0, None, bytes(100)) for offset in range(10)])
    partition = ProduceRequest.PartitionProduceData(index=0, records=batch)
    topic = ProduceRequest.TopicProduceData(name="shop.small", partition_data=[partition])
    with connect_as_shop(node) as client:
        response = client.ask(ProduceRequest(acks=1, topic_data=[topic]), ProduceResponse, 1, newest=11)
    assert response.responses[0].partition_responses[0].error_code == ErrorCode.MESSAGE_TOO_LARGE
    assert read_table(node, RefusalKind.TOO_LARGE) == []
    assert not write(node, "shop.small", os.urandom(1000))
    [row] = read_table(node, RefusalKind.TOO_LARGE)
    assert (row.key.principal, row.key.name, row.is_problem) == ("User:shop", "shop.small", False)


def test_only_logins_of_existing_users_are_stored(node):
    settings = read_settings(node)
    for user in ("secret-in-the-wrong-field", "shop"):
        assert not can_log_in(Address("127.0.0.1", node.port), settings["ssl.ca.pem"], user, "wrong")
    assert [(each.key.principal, each.is_problem) for each in read_table(node, RefusalKind.LOGIN)] == [
        ("User:shop", False)
    ]


def read_remedy(node, kind, user):
    """`doctor` prints the same once the refusal has lasted for 20 seconds."""
    rows = [each for each in read_table(node, kind) if each.key.principal == f"User:{user}"]
    [finding] = describe_refusals(rows, command, has_client_folders=True)
    return finding.remedy


@pytest.mark.parametrize("user", ["by-hand", pytest.param("generated", marks=pytest.mark.long)])
def test_the_commands_for_a_lost_password_a_denial_and_large_records(node, user):
    def read_login(password):
        if user == "generated":
            return json.loads((node.folder.parent / user / "confluent-kafka.json").read_text())
        return read_settings(node) | {"sasl.username": user, "sasl.password": password}

    def follow(kind, choice=""):
        for words in read_commands(read_remedy(node, kind, user), choice):
            node.run(*words, stdin="second\n")

    def is_refused(kind):
        return any(each.key.principal == f"User:{user}" for each in read_table(node, kind))

    node.run(*(["client", user] if user == "generated" else ["user", "create", user]), stdin="first\n")
    node.run("topic", "create", f"of-{user}", "-c", "max.message.bytes=500")
    old = read_login("first")
    assert not can_log_in(Address("127.0.0.1", node.port), old["ssl.ca.pem"], user, "wrong")
    follow(RefusalKind.LOGIN)
    login = read_login("second")
    assert login != old
    for kind, choice in ((RefusalKind.DENIAL, "If it writes"), (RefusalKind.TOO_LARGE, "")):
        assert not write(node, f"of-{user}", os.urandom(1000), login)
        follow(kind, choice)
        wait_until(lambda kind=kind: not is_refused(kind))
    assert write(node, f"of-{user}", os.urandom(1000), login)


def test_only_administrators_read_the_table(node):
    node.run("client", "viewer")
    node.run("acl", "allow", "User:viewer", "describe,describe-configs", "cluster")
    with open_client(f"127.0.0.1:{node.port}", str(node.folder.parent / "viewer/java.properties")) as client:
        assert ask_status(client, 1, REFUSALS_KEY, list[Refusal] | None) == [None]
