"""The ACLs and the folders of `barnabas client`, on a node that 0.4.0 has generated."""

import json
import shutil
import ssl
from contextlib import closing

import aiokafka.admin
import kafka
import pytest
from confluent_kafka import Consumer, Producer, ShareConsumer
from confluent_kafka.admin import AdminClient

from client.addresses import Address
from commands.setup.users import can_log_in
from protocol.internal_topics import INTERNAL_TOPICS
from tests.features.guide.shell import Shell
from tests.features.setup.nodes import folder_nodes
from tests.features.upgrades.installation import FOLDER, VALUES, unpack_installation
from tests.support.manual import blocks
from tests.support.waiting import DEADLINE_S, wait_until

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with folder_nodes(tmp_path_factory.mktemp("clients"), 1) as (first,):
        unpack_installation(next(FOLDER.glob("c749a93*")), first)
        first.run("service", "start")
        yield first


def as_user(name):
    return "--command-config", f"{name}/java.properties"


def load(node, user, file="confluent-kafka.json"):
    return json.loads((node.folder.parent / user / file).read_text())


def read_folder(folder):
    return {each.name: each.read_bytes() for each in folder.iterdir()}


def send(producer, topic, value):
    """Returns the name of the error, if there is one."""
    errors = []
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    producer.flush(DEADLINE_S)
    [error] = errors
    return error and error.name()


def read_first(settings, group, topic):
    with closing(Consumer({**settings, "group.id": group, "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe([topic])
        record = consumer.poll(DEADLINE_S)
        return record.error().name() if record.error() else record.value().decode()


def test_an_existing_folder_changes_only_on_request(node):
    folder = node.folder.parent / "shop"
    before = read_folder(folder)
    assert "--update-settings" in node.run("client", "shop").stdout
    assert read_folder(folder) == before
    assert "--update-settings" not in node.run("client", "shop", "--update-settings").stdout
    assert load(node, "shop")["check.crcs"] == "true"
    assert send(Producer(load(node, "shop", "confluent-kafka-producer.json")), "dlq.shop.jobs", "one") is None
    assert read_folder(folder)["go.json"] == before["go.json"]


def test_repeating_the_command_does_not_undo_a_revocation(node):
    node.run("client", "narrow")
    node.run("acl", "remove", "User:narrow", "all", "topic", "narrow.*", "topic", "dlq.narrow.*", "--yes")
    before = node.rows("acl", "list")
    assert "no prefix of its own" in node.run("client", "narrow", "--update-settings", "--new-password").stdout
    assert node.rows("acl", "list") == before


def test_existing_acls_are_shown_and_kept_after_a_confirmation(node):
    node.run("acl", "allow", "User:reports", "read", "topic", "shop.orders")
    asked = node.run("client", "reports", code=1)
    assert "keep: allow read topic shop.orders" in asked.stdout and "--yes" in asked.stderr
    assert not (node.folder.parent / "reports").exists()
    node.run("client", "reports", "--yes")
    assert node.read_values("shop.orders", *as_user("reports")) == VALUES


def test_all_topics_leaves_out_the_clusters_own_and_administration(node):
    node.run("client", "wide", "--all-topics")
    settings = load(node, "wide")
    transactional = Producer({**settings, "transactional.id": "connect-cluster-any"})
    transactional.init_transactions(DEADLINE_S)
    transactional.begin_transaction()
    transactional.produce("__debezium-heartbeat.any", "one")
    transactional.commit_transaction(DEADLINE_S)
    assert read_first(settings, "connect-any", "__debezium-heartbeat.any") == "one"

    node.run("schema", "list", *as_user("wide"))
    for topic in (*INTERNAL_TOPICS, "_barnabas_replays"):
        assert send(Producer(settings), topic, "one") == "TOPIC_AUTHORIZATION_FAILED", topic
    assert read_first(settings, "schema-registry", "shop.orders") == "GROUP_AUTHORIZATION_FAILED"
    admin = AdminClient(settings)
    assert "TOPIC_AUTHORIZATION_FAILED" in str(admin.delete_topics(["_schemas"])["_schemas"].exception())
    assert "No right" in node.refuse("acl", "allow", "User:wide", "all", "cluster", *as_user("wide"))

    node.run("client", "wide", "--register-schemas")
    (node.folder.parent / "a.avsc").write_text('"string"')
    register = ("schema", "register", "any", "a.avsc", *as_user("wide"))
    wait_until(lambda: node.run(*register, code=None).returncode == 0, "the registry's cache of ACLs expires")


def test_a_monitor_sees_the_lag_but_no_records(node):
    node.run("consume", "shop.orders", "-g", "shop.slow", "-n", 1)
    node.run("client", "lag", "--monitor")
    connection = ("--bootstrap-server", f"127.0.0.1:{node.port}", *as_user("lag"))
    table = node.run("kafka-consumer-groups", "--describe", "--all-groups", *connection).stdout
    assert ["shop.slow", "shop.orders", "0", "1", "3", "2"] in [line.split()[:6] for line in table.splitlines()]
    [group] = node.rows("group", "describe", "shop.slow", *as_user("lag"))
    assert [each["lag"] for each in group["partitions"]] == [2]
    assert "No right" in node.refuse("consume", "shop.orders", "-e", *as_user("lag"))


def test_a_password_changes_without_downtime_and_never_returns(node):
    shell = Shell(node.folder.parent, {"shop": "till"}, BARNABAS_DIR=str(node.folder))
    add_second, _, delete_first = blocks("develop/clients", "Changing a password without downtime", "sh")
    shell.run("barnabas client till; barnabas acl allow User:till produce topic shared")
    old = load(node, "till")
    shutil.copytree(shell.folder / "till", shell.folder / "stale")
    errors = []
    old_instance = Producer(old, error_cb=errors.append)
    assert send(old_instance, "till.sales", "before") is None
    assert read_first(old, "till.billing", "till.sales") == "before"

    shell.run(add_second)
    new = load(node, "till-2")
    new_instance = Producer(new, error_cb=errors.append)
    assert send(old_instance, "till.sales", "during") is None
    assert send(new_instance, "shared", "during") is None
    del old_instance
    shell.run(delete_first)
    assert send(new_instance, "till.sales", "after") is None
    assert read_first(new, "till.billing", "till.sales") == "during"
    assert errors == []
    repeated = node.run("client", "till-2").stdout
    assert "must begin with `till.`," in repeated and "Set the ACLs" not in repeated

    node.run("client", "till", "--like", "till-2")
    assert "does not have its present password" in node.refuse("client", "till", "-o", "stale")
    address = Address("127.0.0.1", node.port)
    assert can_log_in(address, old["ssl.ca.pem"], "till", load(node, "till")["sasl.password"])
    assert not can_log_in(address, old["ssl.ca.pem"], "till", old["sasl.password"])


def test_a_new_password_warns_of_a_node_that_keeps_connections_open(node):
    assert "keep their permissions" not in node.run("client", "leaky").stderr
    assert "keep their permissions" in node.run("client", "leaky", "--new-password").stderr


def test_names_that_cannot_work_are_refused(node):
    assert "User:shpo has no ACLs" in node.refuse("client", "shop-2", "--like", "shpo")
    assert "needs a second user" in node.refuse("client", "shop", "--like", "shop")
    assert "dead letter topics" in node.refuse("client", "dlq")


def test_a_client_called_dlq_keeps_its_topics_to_itself(node):
    acls = ("User:dlq", "all", "topic", "dlq.*", "group", "dlq.*", "transactional-id", "dlq.*")
    node.run("acl", "allow", *acls)
    assert "dlq.late." not in node.run("client", "late", "--dry-run").stdout
    node.run("acl", "remove", *acls, "--yes")
    assert "allow all topic dlq.late.*" in node.run("client", "late", "--dry-run").stdout


async def test_every_kind_of_client_accepts_the_shared_files(node):
    node.run("client", "kinds")
    settings = load(node, "kinds")
    assert send(Producer({**settings, "acks": 1}), "kinds.a", "one") is None
    assert "kinds.a" in AdminClient(settings).list_topics(timeout=DEADLINE_S).topics
    ShareConsumer({**settings, "group.id": "kinds.queue"}).close()
    python = load(node, "kinds", "python.json")
    python["ssl_context"] = ssl.create_default_context(cadata=settings["ssl.ca.pem"])
    for kind in (kafka.KafkaProducer, kafka.KafkaConsumer, kafka.KafkaAdminClient):
        kind(**python).close()
    for kind in (aiokafka.AIOKafkaProducer, aiokafka.AIOKafkaConsumer):
        await kind(**python).stop()
    await aiokafka.admin.AIOKafkaAdminClient(**python).close()


def test_the_environment_file_is_enough_to_connect(node):
    shell = Shell(node.folder.parent, {"shop": "boxed"}, BARNABAS_DIR=str(node.folder))
    shell.run("barnabas client shop")
    exported = shell.run(blocks("develop/clients", "Environment variables", "sh")[0] + "env").stdout
    variables = dict(line.split("=", 1) for line in exported.splitlines() if line.startswith("KAFKA_"))
    keys = ("bootstrap.servers", "security.protocol", "sasl.mechanism", "sasl.username", "sasl.password")
    settings = {key: variables[f"KAFKA_{key.upper().replace('.', '_')}"] for key in keys}
    assert send(Producer({**settings, "ssl.ca.location": str(shell.folder / "ca.pem")}), "boxed.a", "one") is None
