"""The state of a node's cluster file, and what a start does and leaves undone."""

import json
import re
from contextlib import ExitStack

import pytest

from barnabas.testing import Broker
from broker.process.cluster_file import RETRY_MAX_S
from client.schemas.registry import Registry
from tests.features.apply.support import WITH_ACLS, Target, rows
from tests.support.client_timeouts import without_socket_timeouts
from tests.support.cluster import BROKER, COMBINED, Cluster, running_cluster
from tests.support.kafka_commands import started
from tests.support.librdkafka import producer
from tests.support.manual import blocks
from tests.support.metrics_page import scrape
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports, free_range
from tests.support.waiting import DEADLINE_S, poll, wait_until

pytestmark = pytest.mark.extended

ACCOUNTS = "topics: {accounts: {partitions: 6, config: {cleanup.policy: compact}}}"
SCHEMA = """topics: {orders: {value-schema: {text: '"int"'}}}"""
YEAR = "topics: {ledger: {replicas: 2, config: {retention.ms: 31536000000}}}"


@pytest.fixture
def file(tmp_path):
    return tmp_path / "start.yaml"


@pytest.fixture
def node(tmp_path, file):
    port = free_ports(1)[0]
    node = BarnabasNode(tmp_path, WITH_ACLS | {"barnabas.apply.file": str(file), "gateway.registry.port": str(port)})
    node.registry_url = f"http://127.0.0.1:{port}"
    yield node
    node.kill()


def until_state(target, state):
    def health():
        return rows(target.commands.run("cluster health"))[0]

    return poll(health, lambda row: row["cluster_file"] == state, f"the file is {state}", pause_s=0.2)


def test_a_restart_undoes_no_deletion_and_everybody_sees_that(node, file, tmp_path, monkeypatch):
    def check_state(state, findings):
        assert until_state(target, state)["is_healthy"]
        assert re.findall(r'cluster_file_state{state="(\w+)"} 1', scrape(node.metrics_port).decode()) == [state]
        found = rows(target.commands.run("doctor"))
        assert [each["severity"] for each in found if each["kind"].startswith("cluster-file")] == findings

    monkeypatch.setenv("SHOP_PASSWORD", "secret")
    (tmp_path / "schemas").mkdir()
    (tmp_path / "schemas/order.avsc").write_text('"int"')
    (text,) = blocks("develop/apply", "", "yaml")
    file.write_text(text)
    target = Target(node.start().bootstrap, tmp_path, node.registry_url)
    check_state("applied", [])

    file.write_text(text := text.replace("users:", "users:\n  later: {password-env: SHOP_PASSWORD}"))
    check_state("pending", ["note"])
    assert target.apply(text).code == 0
    check_state("applied", [])

    for line in ("user delete shop", "user delete later", "acl remove User:shop", "topic delete orders"):
        target.commands.text(f"{line} -y")
    with Registry(node.registry_url) as registry:
        registry.delete_subject("orders-value")
        registry.delete_subject("orders-value", permanent=True)
    wait_until(lambda: "action=delete-schema subject=orders-value version=1 permanent=true" in node.log_text())
    assert "action=register-schema subject=orders-value id=1" in node.log_text()
    for _ in range(2):
        node.restart()
        check_state("withheld", ["warning"])
        missing = [each["kind"] for each in rows(target.apply(text, "--dry-run"))]
        assert missing == ["schema", "user", "user", "acl", "acl", "acl"]
    assert target.apply(text).code == 0
    check_state("applied", [])

    file.write_text("topics: [")
    check_state("failed", ["warning"])


def test_a_schema_that_is_applied_by_hand_ends_the_warning(node, file, tmp_path):
    file.write_text("topics: {orders: {}}")
    target = Target(node.start().bootstrap, tmp_path, node.registry_url)
    with Registry(node.registry_url) as registry:
        registry.subjects()  # Its topics exist from now on, so the schema changes no metadata.
    file.write_text(SCHEMA)
    until_state(target, "pending")
    assert target.apply(SCHEMA).code == 0
    wait_until(
        lambda: node.log_text().count(f"{file} is applied") == 2, "a comparison before its time", RETRY_MAX_S / 2
    )


def test_doctor_reports_a_registry_that_has_no_listener(node, file, tmp_path):
    file.write_text("topics: {orders: {}}")
    node.start().stop()
    file.write_text(SCHEMA)
    (tmp_path / "registry.properties").write_text("kafkastore.security.protocol=SSL")
    node.properties["gateway.registry.config"] = str(tmp_path / "registry.properties")
    target = Target(node.start().bootstrap, tmp_path)
    until_state(target, "failed")
    found = {each["kind"]: each for each in rows(target.commands.run("doctor"))}
    assert "no schema registry: it needs a SSL listener" in found["gateway-service-missing"]["text"]
    assert "If the port is set, `barnabas doctor`" in found["cluster-file-failed"]["text"]


def test_everybody_sees_that_acls_are_skipped_without_an_authorizer(file, tmp_path):
    file.write_text(text := "acls: [allow: User:shop read topic orders]")
    with running_node(tmp_path, {"barnabas.apply.file": str(file)}) as node:
        target = Target(node.bootstrap, tmp_path)
        assert "no authorizer" in until_state(target, "applied")["cluster_file_reason"]
        (found,) = (each for each in rows(target.commands.run("doctor")) if each["kind"] == "cluster-file-applied")
        assert found["severity"] == "note" and "no authorizer" in found["text"]
        assert "matches the file" not in str(target.apply(text, "--table"))


def test_a_topic_that_an_invalid_file_names_is_not_auto_created(node, file, tmp_path):
    file.write_text("topics: {orders: {}}")
    node.start().stop()
    file.write_text(f"{ACCOUNTS}\nacls:\n  - allow: User:shop produce topic undeclared\nusers: [")
    target = Target(node.start().bootstrap, tmp_path)
    until_state(target, "failed")
    writer = producer(node.bootstrap, {"topic.metadata.refresh.interval.ms": 200})
    for topic in ("accounts", "undeclared"):
        writer.produce(topic, b"10", b"alice")
    wait_until(lambda: writer.flush(0.1) <= 1, "a record is written")
    assert [each["topic"] for each in target.commands.rows("topic list")] == ["orders", "undeclared"]
    file.write_text(ACCOUNTS)
    assert writer.flush(DEADLINE_S) == 0
    assert target.apply(ACCOUNTS, "--dry-run")[:2] == (0, "")


def test_a_waiting_producer_gets_the_declared_topic(node, file, tmp_path):
    file.write_text(f"{ACCOUNTS}\ncluster: {{config: {{log.retention.ms: 100000000}}}}")
    writer = producer(node.bootstrap, {"reconnect.backoff.ms": 10, "reconnect.backoff.max.ms": 10, "log_level": 0})
    for topic in ("accounts", "undeclared"):
        writer.produce(topic, b"10", b"alice")
    target = Target(node.start().bootstrap, tmp_path)
    assert writer.flush(DEADLINE_S) == 0
    assert target.apply(file.read_text(), "--dry-run")[:2] == (0, "")


def test_the_fixture_creates_a_topic_as_declared_and_its_reset_creates_everything(file, tmp_path):
    (tmp_path / "password").write_text("secret")
    file.write_text(f"{ACCOUNTS}\nusers: {{shop: {{password-file: password}}}}")
    with Broker(apply=file) as broker:
        target = Target(broker.bootstrap_servers, tmp_path)
        for deletion, action in (
            ("topic delete accounts", lambda: broker.produce("accounts", "10", key="alice")),
            ("topic delete accounts", lambda: target.commands.text("produce accounts 10 -k alice")),
            ("user delete shop", broker.reset),
        ):
            target.commands.text(f"{deletion} -y")
            action()
            assert target.apply(file.read_text(), "--dry-run")[:2] == (0, "")


@pytest.mark.long
def test_each_of_several_processes_creates_a_topic_as_declared(file, tmp_path):
    file.write_text(ACCOUNTS)
    port = free_range(12)[0]
    listeners = f"listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{port + 1}"
    line = (
        f"serve --data {tmp_path}/data --processes 2 --apply {file} --override {listeners} --override metrics.port=-1"
    )
    with started(line) as process:
        try:
            first, second = (Target(f"127.0.0.1:{each}", tmp_path) for each in (port, port + 10))
            wait_until(lambda: '"brokers": 2' in first.commands.run("cluster health").out)
            second.commands.text("topic delete accounts -y")
            wait_until(lambda: not second.commands.rows("topic list"))
            wait_until(lambda: producer(second.bootstrap).list_topics("accounts", 30).topics["accounts"].partitions)
            assert second.apply(ACCOUNTS, "--dry-run")[:2] == (0, "")
        finally:
            process.terminate()
            process.communicate()


def test_health_waits_for_the_file_of_a_new_cluster(file, tmp_path):
    file.write_text(YEAR)
    (tmp_path / "short.properties").write_text("default.api.timeout.ms=2000")
    cluster = Cluster(tmp_path, [COMBINED, BROKER], {"barnabas.apply.file": str(file)})
    first, second = cluster.nodes.values()
    cluster.format()
    with ExitStack() as stack:
        stack.callback(cluster.kill)
        first.launch()
        wait_until(lambda: "is not applied yet" in first.log_text())
        commands = Target(first.bootstrap, tmp_path).commands
        wait_until(lambda: commands.run("topic list").code == 0, "the node serves clients")
        with without_socket_timeouts():
            done = commands.run(f"cluster health --table --command-config {tmp_path}/short.properties")
        assert done.code == 1 and "the cluster file is pending" in done.out
        health = stack.enter_context(started(f"cluster health -b {first.bootstrap}"))
        assert b"waiting" in health.stderr.readline()
        second.launch()
        row = json.loads(health.stdout.read())
        assert (row["is_healthy"], row["topics"], row["brokers"]) == (True, 1, 2)


@pytest.mark.long
@pytest.mark.parametrize(
    ("trouble", "state", "is_made"),
    [(None, "applied", True), ("down", "applied", True), ("refused", "failed", True), ("endless", "withheld", False)],
)
def test_a_longer_retention_is_applied_unless_another_broker_keeps_more(file, tmp_path, trouble, state, is_made):
    file.write_text("topics: {ledger: {replicas: 2}}")
    cluster = Cluster(tmp_path, [COMBINED, BROKER], {"barnabas.apply.file": str(file)})
    first, second = cluster.nodes.values()
    second.extra["log.retention.hours"] = "-1" if trouble == "endless" else "168"
    with running_cluster(cluster):
        if trouble == "down":
            second.stop()
        first.stop()
        file.write_text(YEAR + "\nusers: {shop: {password-env: NOT_SET}}" * (trouble == "refused"))
        target = Target(first.start().bootstrap, tmp_path)
        wait_until(lambda: re.search("is applied|is not applied:", first.log_since_start()))
        until_state(target, state)
        assert (target.apply(YEAR, "--dry-run").code == 0) == is_made


@pytest.mark.long
def test_a_new_broker_with_an_old_copy_of_the_file_brings_no_user_back(file, tmp_path):
    (tmp_path / "password").write_text("leaked")
    file.write_text("topics: {orders: }\nusers: {shop: {password-file: password}}")
    (tmp_path / "copy.yaml").write_text(file.read_text())
    with running_cluster(Cluster(tmp_path, [COMBINED], {"barnabas.apply.file": str(file)})) as cluster:
        commands = Target(cluster.bootstrap, tmp_path).commands
        commands.text("user delete shop -y")
        second = cluster.add(2, BROKER, extra={"barnabas.apply.file": str(tmp_path / "copy.yaml")}).start()
        file.write_text("topics: {orders: }")
        for node in (cluster.nodes[1], second):
            node.stop()
            node.start()
            wait_until(lambda node=node: "is applied" in node.log_since_start())
        assert commands.rows("user list") == []
