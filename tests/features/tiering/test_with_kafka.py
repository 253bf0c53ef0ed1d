"""Barnabas and Apache Kafka with Aiven's plug-in read each other's remote segments: `make tiering-kafka`."""

import json
import os
import random
from contextlib import ExitStack

import pytest
from confluent_kafka.admin import NewTopic

from protocol.errors import ErrorCode
from tests.support.apache_kafka import CLUSTER_ID, ApacheKafka
from tests.support.librdkafka import admin, cluster_of, create_topic, producer, read_all
from tests.support.lines import run_line
from tests.support.node import BarnabasNode
from tests.support.tiering import (
    EARLIEST,
    LATEST,
    TIERED_TOPIC,
    aiven_settings,
    list_offset,
    objects_in,
    offset_at,
    wait_until_remote,
)
from tests.support.waiting import DEADLINE_S, wait_until
from tests.unit.broker.tiering.test_storage_manager import encrypted

pytestmark = pytest.mark.long

TOPIC = "events"
CONFIG = {**TIERED_TOPIC, "retention.ms": "-1"}


class History:
    """Writes committed and aborted transactions, and checks any broker against them."""

    def __init__(self):
        self.rng = random.Random(0)
        self.values, self.committed, self.offsets, self.timestamps = [], [], [], []

    def write(self, bootstrap):
        """Writes about three segments, and waits until they are only in the store."""
        client = producer(bootstrap, {"transactional.id": "writer", "batch.size": 50_000, "log_level": 2})
        client.init_transactions(DEADLINE_S)
        for is_committed, count in ((True, 300), (False, 1300), (True, 900), (False, 100), (True, 400)):
            client.begin_transaction()
            values = [self.rng.randbytes(500).hex().encode() for _ in range(count)]
            for value in values:
                client.produce(TOPIC, value, on_delivery=self._delivered)
                self.values.append(value)
            assert client.flush(DEADLINE_S) == 0
            (client.commit_transaction if is_committed else client.abort_transaction)(60)
            self.committed += values if is_committed else []
        wait_until_remote(bootstrap, TOPIC, self.offsets[-1] + 1)

    def _delivered(self, error, message):
        assert error is None, error
        self.offsets.append(message.offset())
        self.timestamps.append(message.timestamp()[1])

    def check(self, broker):
        bootstrap = broker.bootstrap
        wait_until(lambda: offset_at(bootstrap, TOPIC, 1) == 0, "the remote segments are known")
        assert offset_at(bootstrap, TOPIC, EARLIEST) == 0
        for timestamp in self.rng.sample(self.timestamps, 10):
            first, found = self.offsets[self.timestamps.index(timestamp)], find_offset(broker, timestamp)
            # A transaction's marker may be written after the next transaction's records got their timestamps.
            assert found == first or (0 < found < first and found not in self.offsets)
        records = read_all(bootstrap, TOPIC)
        assert [(each.offset, each.value) for each in records] == list(zip(self.offsets, self.values, strict=True))
        assert [each.value for each in read_all(bootstrap, TOPIC, isolation="read_committed")] == self.committed


def find_offset(broker, timestamp):
    found = list_offset(broker.bootstrap, TOPIC, timestamp)
    # Kafka has a race: if its remote lookup ends while `DelayedRemoteListOffsets.tryComplete` runs, it can report a
    # timeout at once. Barnabas must answer the first request.
    if isinstance(broker, ApacheKafka) and found.error_code == ErrorCode.REQUEST_TIMED_OUT:
        found = list_offset(broker.bootstrap, TOPIC, timestamp)
    assert found.error_code == ErrorCode.NONE
    return found.offset


def settings_of(tmp_path, compresses, encrypts):
    options = {
        "key.prefix": "cluster/",
        "chunk.size": "70000",
        "compression.enabled": str(compresses).lower(),
        "custom.metadata.fields.include": "REMOTE_SIZE,OBJECT_PREFIX,OBJECT_KEY",
        **(encrypted(tmp_path, "first") if encrypts else {}),
    }
    return {
        **aiven_settings(tmp_path / "objects"),
        **{f"rsm.config.{key}": str(value) for key, value in options.items()},
        "transaction.state.log.num.partitions": "1",
        "transaction.state.log.replication.factor": "1",
        "transaction.state.log.min.isr": "1",
        "offsets.topic.replication.factor": "1",
    }


def manifest_files(tmp_path):
    return sorted(objects_in(tmp_path / "objects", "**/*.rsm-manifest"))


def manifests(tmp_path):
    return [json.loads(path.read_text()) for path in manifest_files(tmp_path)]


def segment_files(tmp_path):
    """Unlike `rglob`, `os.walk` skips a folder that is deleted meanwhile."""
    return [name for _, _, names in os.walk(tmp_path / "objects") for name in names if name.startswith("0")]


def shape(value):
    """Returns the names and types of a manifest's fields."""
    if not isinstance(value, dict):
        return type(value).__name__
    return [(key, shape(each)) for key, each in value.items() if key not in ("segmentLeaderEpochs", "transaction")]


@pytest.mark.parametrize(
    ("compresses", "encrypts"),
    [(False, False), (True, False), (False, True), (True, True)],
    ids=["plain", "zstd", "encrypted", "both"],
)
def test_barnabas_and_kafka_take_turns_on_one_directory_and_store(tmp_path, compresses, encrypts):
    settings, history = settings_of(tmp_path, compresses, encrypts), History()
    kafka = ApacheKafka(tmp_path / "kafka", properties=settings)
    kafka.format()
    listeners = f"PLAINTEXT://{kafka.bootstrap},CONTROLLER://127.0.0.1:{kafka.controller_port}"
    ours = BarnabasNode(tmp_path / "barnabas", {**settings, "log.dirs": str(kafka.data), "listeners": listeners})
    with ExitStack() as stack:
        stack.callback(kafka.kill)
        stack.callback(ours.kill)
        kafka.start().await_broker()
        create_topic(kafka.bootstrap, TOPIC, config=CONFIG)
        history.write(kafka.bootstrap)
        kafka.stop()
        by_kafka = len(manifests(tmp_path))

        history.check(ours.start())
        history.write(ours.bootstrap)
        assert ours.stop() == 0
        assert " ERROR " not in ours.log_text()
        assert len(manifests(tmp_path)) > by_kafka >= 3
        assert len({str(shape(each)) for each in manifests(tmp_path)}) == 1

        history.check(kafka.start().await_broker())
        history.write(kafka.bootstrap)
        kafka.stop()

        history.check(ours.start())
        assert segment_files(tmp_path)
        assert run_line(f"topic delete {TOPIC} --yes", ours.bootstrap).code == 0
        wait_until(lambda: not segment_files(tmp_path), "the objects of both are deleted")


def test_barnabas_and_kafka_run_in_one_cluster(tmp_path):
    """Each in turn starts from the other's remote segments as a follower, and then leads."""
    settings, history = settings_of(tmp_path, compresses=True, encrypts=True), History()
    kafka = ApacheKafka(tmp_path / "kafka", properties=settings)
    kafka.format()
    ours = BarnabasNode(tmp_path / "barnabas", settings)
    ours.properties |= {
        "node.id": "2",
        "process.roles": "broker",
        "listeners": f"PLAINTEXT://{ours.bootstrap}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.bootstrap.servers": f"127.0.0.1:{kafka.controller_port}",
    }

    def move_to(broker):
        done = run_line(f"cluster reassign {TOPIC} --brokers {broker} --yes", kafka.bootstrap)
        assert done.code == 0, done.errors
        wait_until(lambda: cluster_of(client, TOPIC).topics[TOPIC].partitions[0].replicas == [broker], "it has moved")

    with ExitStack() as stack:
        stack.callback(kafka.kill)
        stack.callback(ours.kill)
        kafka.start().await_broker()
        ours.start({"CLUSTER_ID": CLUSTER_ID})
        client = admin(kafka.bootstrap)
        client.create_topics([NewTopic(TOPIC, 1, replica_assignment=[[1]], config=CONFIG)])[TOPIC].result(DEADLINE_S)
        history.write(kafka.bootstrap)

        move_to(2)
        history.check(ours)
        history.write(ours.bootstrap)

        move_to(1)
        history.check(kafka)
        assert {each["remoteLogSegmentMetadata"]["brokerId"] for each in manifests(tmp_path)} == {1, 2}

        end = offset_at(kafka.bootstrap, TOPIC, LATEST)
        assert run_line(f"topic trim {TOPIC} --before {end} --yes", kafka.bootstrap).code == 0
        wait_until(lambda: not manifest_files(tmp_path), "Kafka deletes the objects of both")
