"""A full disk, also under the metadata log: writes fail, reads continue, and all recovers once there is space."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path

import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from commands.client.operations.health import sentence
from protocol.errors import ErrorCode
from tests.support import wire
from tests.support.cluster import BROKER, CONTROLLER, Cluster, running_cluster
from tests.support.faulty_disk import FaultyDisk
from tests.support.lines import run_line
from tests.support.node import BarnabasNode, running_node
from tests.support.waiting import DEADLINE_MS, DEADLINE_S


def _create(node: BarnabasNode, topic: str) -> None:
    admin = AdminClient({"bootstrap.servers": node.bootstrap})
    admin.create_topics([NewTopic(topic, 1, 1)])[topic].result(DEADLINE_S)


def _produce(node: BarnabasNode, value: bytes, timeout_ms: int) -> KafkaError | None:
    outcome: list[KafkaError | None] = []
    producer = Producer({"bootstrap.servers": node.bootstrap, "message.timeout.ms": timeout_ms})
    producer.produce("t", value, partition=0, on_delivery=lambda error, _: outcome.append(error))
    producer.flush(DEADLINE_S)
    return outcome[0]


def _values(node: BarnabasNode, count: int) -> list[bytes]:
    consumer = Consumer({"bootstrap.servers": node.bootstrap, "group.id": "g", "enable.auto.commit": False})
    try:
        consumer.assign([TopicPartition("t", 0, 0)])
        messages = consumer.consume(count, 30)
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
        return [message.value() or b"" for message in messages]
    finally:
        consumer.close()


def test_health_and_doctor_report_a_disk_that_has_reached_its_reserve(tmp_path: Path) -> None:
    with running_node(tmp_path, {"barnabas.disk.reserved.bytes": str(1 << 60)}) as node:
        _create(node, "t")
        assert wire.produce(node.bootstrap, "t", b"value") == ErrorCode.KAFKA_STORAGE_ERROR
        health, doctor = (
            subprocess.run(
                [sys.executable, "-m", "barnabas", *command, "-b", node.bootstrap],
                capture_output=True,
                text=True,
                check=False,
            )
            for command in (["cluster", "health"], ["doctor"])
        )
    assert health.returncode == 1 and json.loads(health.stdout)["disk_full"] == [1]
    assert sentence(json.loads(health.stdout)).startswith("not healthy: broker 1 has a full disk (")
    assert doctor.returncode and "is full, so its partitions reject writes" in " ".join(doctor.stdout.split())


@pytest.mark.long
def test_health_and_doctor_report_the_full_disks_of_dedicated_controllers(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path, (CONTROLLER, CONTROLLER, BROKER))
    for node in cluster.controllers:  # One leads, and the other reports to it.
        node.extra["barnabas.disk.reserved.bytes"] = str(1 << 60)
    with running_cluster(cluster):
        health, doctor = (run_line(words, cluster.bootstrap) for words in ("cluster health", "doctor"))
    assert health.code == 1 and json.loads(health.out)["voters_disk_full"] == [1, 2]
    assert "controller 2 has a full disk" in sentence(json.loads(health.out))
    assert doctor.code == 1 and "metadata log on controller 1 is full" in " ".join(doctor.out.split())


@pytest.mark.extended
def test_a_node_outlives_a_full_disk(tmp_path: Path) -> None:
    disk = FaultyDisk(tmp_path / "faulty")
    node = BarnabasNode(tmp_path / "node")
    try:
        node.start(disk.environment)
        _create(node, "t")
        assert _produce(node, b"before", DEADLINE_MS) is None
        disk.full(node.data)
        # Longer than the controller leaves its log without a record.
        time.sleep(2)
        assert _produce(node, b"while full", 2_000) is not None
        assert _values(node, 1) == [b"before"]
        disk.healthy()
        assert _produce(node, b"after", DEADLINE_MS) is None
        _create(node, "u")
        assert _values(node, 2) == [b"before", b"after"]
        assert node.stop() == 0
    finally:
        node.kill()
