"""A node applies its cluster file when it starts."""

import subprocess
import sys

import pytest

from barnabas.testing import Broker, BrokerError
from tests.features.apply.support import WITH_ACLS, Target
from tests.support.cluster import Cluster
from tests.support.node import ROOT, BarnabasNode, NodeFailedError
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"


def health_check(**variables):
    done = subprocess.run([sys.executable, ROOT / "ops/docker/ready.py"], env=variables, capture_output=True, text=True)
    return done.stdout.strip()


@pytest.mark.extended
def test_acls_are_not_skipped_where_clients_log_in(tmp_path):
    text = "topics: {salaries: }\nacls: [deny: User:shop read topic salaries]"
    (tmp_path / "start.yaml").write_text(text)
    node = BarnabasNode(tmp_path, {"barnabas.apply.file": str(tmp_path / "start.yaml")})
    node.properties |= {
        "listeners": f"PLAINTEXT://{node.bootstrap},SASL_PLAINTEXT://127.0.0.1:0",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.sasl_plaintext.plain.sasl.jaas.config": f'{PLAIN_MODULE} required user_shop="secret";',
    }
    try:
        with pytest.raises(NodeFailedError, match="the ACLs cannot be stored"):
            node.start()
        del node.properties["barnabas.apply.file"]
        target = Target(node.start().bootstrap, tmp_path)
        for options in ("", "--dry-run"):
            done = target.apply(text, options)
            assert done.code == 1 and "the ACLs cannot be stored" in done.errors
        assert target.commands.rows("topic list") == []
    finally:
        node.kill()


@pytest.mark.extended
def test_a_new_node_needs_its_file_and_one_with_data_does_not(tmp_path):
    file = tmp_path / "start.yaml"
    node = BarnabasNode(tmp_path, {"barnabas.apply.file": str(file)})
    try:
        file.write_text("topics: {a: }\nusers: {shop: {password-env: NOT_SET}}")
        for _ in range(2):
            with pytest.raises(NodeFailedError, match=r"cannot start: .*start.yaml:2: user shop: .*NOT_SET is not set"):
                node.start()
        file.write_text("topics: {a: {config: {retention.ms: 5000000}}}\nacls: [allow: User:a read topic a]")
        target = Target(node.start({"KAFKA_CREATE_TOPICS": "old:1:1"}).bootstrap, tmp_path)
        assert [each["topic"] for each in target.commands.rows("topic list")] == ["a", "old"]
        assert "the cluster has no authorizer" in node.log_text()

        file.write_text("topics: {a: {partitions: 2, config: {retention.ms: 1, segment.ms: 70000}}, b: }")
        node.restart()
        wait_until(lambda: node.log_text().count("start.yaml is applied") == 2, "the file is applied")
        made = "topics: {a: {partitions: 1, config: {retention.ms: 5000000, segment.ms: 70000}}, b: }"
        assert target.apply(made, "--dry-run")[:2] == (0, "")
        assert node.log_text().count("not applied, because it") == 2

        file.write_text("topics: [")
        node.restart()
        wait_until(lambda: "this is not valid YAML" in node.log_text(), "the problem is logged")
        assert health_check(KAFKA_METRICS_PORT=str(node.metrics_port)) == "ready"
    finally:
        node.kill()


@pytest.mark.extended
def test_a_new_cluster_is_ready_only_with_its_file_whatever_the_order_of_its_nodes(tmp_path):
    file = tmp_path / "start.yaml"
    file.write_text("topics: {orders: {replicas: 3}}\nacls: [allow: User:shop produce topic orders]")
    cluster = Cluster(tmp_path, properties=WITH_ACLS)
    first, second, third = (cluster.nodes[number] for number in (3, 1, 2))
    port = first.extra["metrics.port"] = str(free_ports(1)[0])
    cluster.format()
    try:
        for node in (first, second, third):
            node.flags = ["--apply", str(file)]
        first.launch()
        second.launch()
        wait_until(lambda: "topic orders" in health_check(KAFKA_METRICS_PORT=port), "/readyz names the topic", 60)
        without_metrics = {"KAFKA_METRICS_PORT": "-1", "KAFKA_LISTENERS": f"PLAINTEXT://{first.bootstrap}"}
        assert health_check(**without_metrics) == "the cluster file is not applied yet"
        assert "Kafka Server started" not in first.log_text()
        third.launch()
        for node in (third, first, second):
            node.await_ready()
            assert Target(node.bootstrap, tmp_path).apply(file.read_text(), "--dry-run")[:2] == (0, "")
        assert health_check(KAFKA_METRICS_PORT=port) == "ready"
    finally:
        for node in cluster.nodes.values():
            node.kill()


def test_the_file_of_a_test_broker_holds_after_each_reset(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "start.yaml").write_text("topics: {orders: {partitions: 2}}")
    with Broker(apply="start.yaml") as broker:
        for _ in range(2):
            assert broker.records("orders") == []
            broker.produce("orders", "x", partition=1)
            broker.reset()
        (tmp_path / "start.yaml").write_text("topic:")
        with pytest.raises(BrokerError, match="did you mean topics"):
            broker.reset()
