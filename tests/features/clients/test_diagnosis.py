"""Runs `barnabas doctor`, `explain`, `top` and `bundle` against a Barnabas node.

They run in this process, because starting Python for each would take longer than the commands themselves.
"""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator
from os import SEEK_END
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer

from client.addresses import parse_addresses
from client.client import Client
from client.groups import commit
from commands.client.main import main
from protocol.ids import TopicPartition
from tests.support.node import BarnabasNode, running_node
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

MARK = "m4rk3d"
SECRETS = {
    "delegation.token.secret.key": f"{MARK}-tokens",
    "ssl.key.password": f"{MARK}-key",
    "sasl.jaas.config": f'org.apache.kafka.common.security.plain.PlainLoginModule required password="{MARK}-jaas";',
}


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[BarnabasNode]:
    properties = {**SECRETS, "metrics.port": str(free_ports(1)[0]), "offsets.topic.num.partitions": "1"}
    properties["log.cleaner.backoff.ms"] = "100"
    with running_node(tmp_path_factory.mktemp("diagnosis"), properties) as running:
        producer = Producer({"bootstrap.servers": running.bootstrap})
        for _ in range(10):
            producer.produce("orders", b"one")
        producer.flush()
        with Client(parse_addresses(running.bootstrap)) as client:
            commit(client, "readers", {TopicPartition("orders", 0): 4})
        yield running


def answers(capsys: pytest.CaptureFixture[str], node: BarnabasNode, *words: str) -> tuple[int, list[dict[str, Any]]]:
    capsys.readouterr()
    code = main([*words, "-b", node.bootstrap, "--json"])
    return code, [json.loads(line) for line in capsys.readouterr().out.splitlines()]


def test_nothing_is_wrong_with_a_healthy_node(node: BarnabasNode, capsys: pytest.CaptureFixture[str]) -> None:
    assert answers(capsys, node, "doctor") == (0, [])
    assert main(["doctor", "-b", node.bootstrap, "--table"]) == 0
    assert capsys.readouterr().out == "Nothing is wrong: 1 broker, 2 partitions.\n"


def test_an_unreachable_cluster_is_reported_with_the_cause(capsys: pytest.CaptureFixture[str]) -> None:
    (port,) = free_ports(1)
    assert main(["doctor", "-b", f"127.0.0.1:{port}", "--table"]) == 1
    assert "nothing is listening on that port" in capsys.readouterr().out


def test_a_group_a_partition_and_a_transaction_are_explained(
    node: BarnabasNode, capsys: pytest.CaptureFixture[str]
) -> None:
    code, (group,) = answers(capsys, node, "explain", "group", "readers")
    assert code == 0
    assert group["lags"][0]["records"] == 6
    code, (partition,) = answers(capsys, node, "explain", "partition", "orders-0")
    assert (partition["high_watermark"], partition["last_stable"]) == (10, 10)
    assert partition["has_history"]

    producer = Producer({"bootstrap.servers": node.bootstrap, "transactional.id": "payments"})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce("payments", b"one")
    producer.flush()
    try:
        code, (transaction,) = answers(capsys, node, "explain", "transaction", "payments")
        assert (transaction["state"], transaction["open_in"]) == ("Ongoing", ["payments-0"])
        code, (partition,) = answers(capsys, node, "explain", "partition", "payments-0")
        assert partition["transactions"][0]["transactional_id"] == "payments"
        assert partition["last_stable"] == 0
    finally:
        producer.abort_transaction()
    assert main(["explain", "transaction", "nobody", "-b", node.bootstrap]) == 1


def damage_finding(capsys, node):
    return next((each for each in answers(capsys, node, "doctor")[1] if each["kind"] == "segment-damaged"), None)


def test_a_log_that_cannot_be_compacted_is_named_with_the_reason(
    node: BarnabasNode, capsys: pytest.CaptureFixture[str]
) -> None:
    producer = Producer({"bootstrap.servers": node.bootstrap})
    producer.produce("users", b"one", b"alice")
    producer.flush()
    (log,) = (node.data / "users-0").glob("*.log")
    with log.open("r+b") as file:
        file.seek(-1, SEEK_END)
        file.write(b"!")
    settings = ("cleanup.policy=compact", "max.compaction.lag.ms=1")
    assert answers(capsys, node, "config", "set", "topic", "users", *settings, "-y")[0] == 0
    try:
        finding = wait_until(lambda: damage_finding(capsys, node), "a finding")
        assert "users-0 on broker 1" in finding["text"] and "checksum" in finding["text"]
        code, (health,) = answers(capsys, node, "cluster", "health")
        assert (code, health["is_healthy"], health["holes"]) == (1, False, 1)
    finally:
        assert answers(capsys, node, "topic", "delete", "users", "-y")[0] == 0


@pytest.mark.extended
def test_a_damaged_log_that_cannot_be_opened_is_named_with_its_repair(
    capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    with running_node(tmp_path) as node:
        assert answers(capsys, node, "produce", "orders", "one")[0] == 0
        assert answers(capsys, node, "doctor") == (0, [])
        node.kill()
        (log,) = tmp_path.glob("**/orders-0/*.log")
        data = log.parent.parent
        log.with_suffix(".log.swap").write_bytes(b"!" * log.stat().st_size)
        node.start()
        _, (finding,) = answers(capsys, node, "doctor")
        assert (finding["kind"], finding["severity"]) == ("log-unusable", "critical")
        repair = f"barnabas fsck --repair {data}"
        assert repair in finding["remedy"] and f"`{repair}`" in node.log_text()
        code, (health,) = answers(capsys, node, "cluster", "health")
        assert (code, health["is_healthy"], health["unusable"], health["without_leader"]) == (1, False, 1, 0)
        assert main(["explain", "partition", "orders-0", "-b", node.bootstrap, "--table"]) == 0
        assert "`barnabas doctor" in capsys.readouterr().out


def test_top_shows_rates_and_lag(node: BarnabasNode, capsys: pytest.CaptureFixture[str]) -> None:
    code, (look,) = answers(capsys, node, "top", "-n", "1", "-i", "0.2")
    assert code == 0
    assert {each["topic"] for each in look["topics"]} >= {"orders"}
    assert [(each["group"], each["lag"]) for each in look["groups"]] == [("readers", 6)]


def test_a_bundle_has_diagnostics_and_no_secret(
    node: BarnabasNode, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    properties = tmp_path / "server.properties"
    properties.write_text("".join(f"{key}={value}\n" for key, value in SECRETS.items()) + "log.dirs=/data\n")
    log = tmp_path / "node.log"
    log.write_text(f"{node.log_text()}\nit was called with --password {MARK}-word\nsaid {MARK}-jaas\n", "utf-16")
    path = tmp_path / "bundle.tar.gz"
    words = ("bundle", "-o", str(path), "--log", str(log), "--properties", str(properties))
    code, contents = answers(capsys, node, *words)
    assert code == 0
    assert path.stat().st_mode & 0o777 == 0o600
    with tarfile.open(path) as archive:
        files = {name.partition("/")[2]: archive.extractfile(name) for name in archive.getnames()}
        texts = {name: file.read().decode() for name, file in files.items() if file is not None}
    assert {each["file"] for each in contents} == set(texts)
    assert {name for name, text in texts.items() if MARK in text} == set()
    assert "log.dirs=/data" in texts["properties/server.properties"]
    assert "Kafka Server started" in texts["logs/node.log"]
    assert "kafka_consumergroup_lag" in texts["nodes/1/metrics.txt"]
    assert json.loads(texts["groups.json"])["readers"]["positions"] == {"orders-0": 4}
    assert json.loads(texts["brokers/1/settings.json"])["node.id"] == "1"
    assert "groups.json" in texts["README.txt"]
    assert main([*words, "-b", node.bootstrap]) == 1, "nothing is written over"
