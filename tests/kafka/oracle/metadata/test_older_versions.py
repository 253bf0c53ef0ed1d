"""In a cluster of an older metadata.version, the records of the metadata are those that Apache Kafka writes there."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka import Producer
from confluent_kafka.admin import NewPartitions  # type: ignore[attr-defined]

from admin.message_json import message_as_dict
from protocol.metadata.serde import decode_record
from protocol.records.batch import iter_batches
from tests.support.apache_kafka import CLUSTER_ID, ApacheKafka
from tests.support.librdkafka import admin, create_topic, produce
from tests.support.node import BarnabasNode
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

RANDOM = {
    *("topicId", "brokerEpoch", "incarnationId", "port", "nextProducerId", "leaderEpoch", "partitionEpoch"),
    *("logDirs", "directories", "features", "voterDirectoryId"),
}
"""Ids, addresses, and the supported features, of which Barnabas has fewer."""


def administer(bootstrap: str) -> None:
    create_topic(bootstrap, "one", 2, {"retention.ms": "100000"})
    create_topic(bootstrap, "two")
    client = admin(bootstrap)
    client.create_partitions([NewPartitions("two", 3)])["two"].result(DEADLINE_S)
    produce(bootstrap, "one", [b"1", b"2"])
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "mine"})
    producer.init_transactions(DEADLINE_S)
    client.delete_topics(["two"])["two"].result(DEADLINE_S)


def records(data: Path) -> list[str]:
    """Returns the written records without duplicates: a node that has to wait may register again."""
    found = set()
    for path in sorted((data / "__cluster_metadata-0").glob("*.log")):
        for batch in iter_batches(path.read_bytes()):
            for record in () if batch.is_control else batch.records():
                assert record.value is not None
                message, version = decode_record(record.value)
                fields = _comparable(message_as_dict(message, version))
                found.add(f"{type(message).__name__} {version} {json.dumps(fields, sort_keys=True)}")
    return sorted(each for each in found if not each.startswith("NoOp"))


def _comparable(value: Any) -> Any:
    if isinstance(value, dict):
        return {name: _comparable(field) for name, field in value.items() if name not in RANDOM}
    return [_comparable(each) for each in value] if isinstance(value, list) else value


@pytest.mark.parametrize("release", ["3.3", pytest.param("3.6", marks=pytest.mark.long)])
def test_the_records_are_those_of_apache_kafka(tmp_path: Path, release: str) -> None:
    kafka = ApacheKafka(tmp_path / "kafka", properties={"transaction.state.log.num.partitions": "3"})
    kafka.fix_voters()
    kafka.format("--release-version", release)
    ours = BarnabasNode(tmp_path / "ours")
    # A cluster that normalizes keys stores one more setting.
    ours.properties = {"metrics.port": "-1", "gateway.rest.normalize.keys": "false"}
    properties_file = kafka.write_properties()
    text = properties_file.read_text().replace(str(kafka.data), str(ours.data))
    ours_file = tmp_path / "ours.properties"
    ours_file.write_text(text)
    line = [sys.executable, "-m", "barnabas", "format", "-t", CLUSTER_ID, "-c", str(ours_file), "-r", release]
    subprocess.run(line, cwd=ours.checkout, check=True, capture_output=True)
    try:
        kafka.start().await_broker()
        administer(kafka.bootstrap)
        kafka.stop()
        ours.properties |= dict(each.split("=", 1) for each in text.splitlines())
        ours.start()
        administer(ours.bootstrap)
        assert ours.stop() == 0
    finally:
        kafka.kill()
        ours.kill()
    assert records(ours.data) == records(kafka.data)
