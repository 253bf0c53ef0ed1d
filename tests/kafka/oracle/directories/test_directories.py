"""Barnabas serves the same records from a directory as Apache Kafka, and Kafka serves them again afterwards."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.kafka.oracle.directories import history, zookeeper_era
from tests.kafka.oracle.directories.cases import Case
from tests.support.apache_kafka import ApacheKafka
from tests.support.archives import unpack
from tests.support.files_check import assert_sound
from tests.support.kafka_peer import VERSION
from tests.support.librdkafka import Read, create_topic, produce
from tests.support.node import NodeWithFile

OLD = {f"{zookeeper_era.PREFIX}{topic}": partitions for topic, partitions in history.WRITTEN.items()}
TOPICS = {**history.WRITTEN, **OLD}


@pytest.fixture(scope="module")
def written() -> dict[str, ApacheKafka]:
    """Nodes that were killed, by version, each made once."""
    return {}


def write(directory: Path, version: str) -> ApacheKafka:
    kafka = ApacheKafka(directory, version=version, properties={**history.CLEANER, "metrics.port": "-1"})
    kafka.fix_voters()
    kafka.format(*(() if version == VERSION else ("--ignore-formatted",)))
    try:
        kafka.start().await_broker()
        for topic, partitions in OLD.items():
            create_topic(kafka.bootstrap, topic, partitions, {"retention.ms": "-1"})
        history.write(kafka.bootstrap)
    finally:
        kafka.kill()
    return kafka


def copy_of(kafka: ApacheKafka, directory: Path, version: str | None = None) -> ApacheKafka:
    """Returns the same node with a copy of its data. Its cleaner is off, or the records would depend on timing."""
    copied = ApacheKafka(directory, version=version or kafka.version, properties=kafka.properties)
    copied.port, copied.controller_port = kafka.port, kafka.controller_port
    copied.properties["log.cleaner.enable"] = "false"
    shutil.copytree(kafka.data, copied.data)
    return copied


def put_old_partitions(data: Path) -> None:
    """Copies the data of Kafka 2.8 into the empty partitions of the topics that were created for it."""
    for topic, partitions in OLD.items():
        for partition in range(partitions):
            for path in (data / f"{topic}-{partition}").iterdir():
                if path.name != "partition.metadata":
                    path.unlink()
    unpack(zookeeper_era.KEPT, data)


def stop_cleanly(kafka: ApacheKafka) -> None:
    try:
        kafka.start()
        kafka.stop()
    finally:
        kafka.kill()


def seen_by(kafka: ApacheKafka) -> tuple[dict[str, dict[str, list[Read]]], int]:
    try:
        kafka.start().await_broker()
        found = history.seen(kafka.bootstrap, TOPICS), history.committed(kafka.bootstrap)
        kafka.stop()
        return found
    finally:
        kafka.kill()


@pytest.mark.long
def test_every_record_is_served(
    tmp_path: Path, written: dict[str, ApacheKafka], tmp_path_factory: pytest.TempPathFactory, case: Case
) -> None:
    if case.version not in written:
        written[case.version] = write(tmp_path_factory.mktemp(case.version), case.version)
    brought = copy_of(written[case.version], tmp_path / "brought")
    if case.is_clean:
        stop_cleanly(brought)
    put_old_partitions(brought.data)
    if not case.has_checkpoints:
        for path in [*brought.data.glob("*-checkpoint"), brought.data / ".kafka_cleanshutdown"]:
            path.unlink(missing_ok=True)
    assert_sound(brought.data)
    expected = seen_by(copy_of(brought, tmp_path / "oracle", VERSION))
    assert all(expected[0]["read_uncommitted"].values())

    node = NodeWithFile(tmp_path / "ours", brought.write_properties())
    try:
        node.start()
        assert (history.seen(node.bootstrap, TOPICS), history.committed(node.bootstrap)) == expected
        produce(node.bootstrap, "new", [b"from us"])
        assert node.stop() == 0
        assert ", truncating " not in node.log_text() and "ERROR" not in node.log_text()
        assert_sound(brought.data)
    finally:
        node.kill()
    for version in {VERSION, case.version}:
        again = copy_of(brought, tmp_path / f"again-{version}", version)
        assert seen_by(again) == expected
        assert_sound(again.data)
