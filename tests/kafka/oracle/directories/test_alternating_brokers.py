"""Apache Kafka and a node alternate on one data directory. Each serves the other's records, cleans its logs, and
continues its transactions."""

from __future__ import annotations

import random
from hashlib import sha256
from pathlib import Path
from typing import Final, Protocol

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType  # type: ignore[attr-defined]

from commands.fsck import check
from common.exits import OK
from tests.kafka.oracle.directories.cases import Handover
from tests.kafka.oracle.directories.open_transactions import OpenTransactions
from tests.support.apache_kafka import ApacheKafka
from tests.support.compacted_logs import QUICK_CLEANER, SMALL_SEGMENTS, await_cleaned, segments_of
from tests.support.librdkafka import Read, admin, create_topic, group_consumer, produce, read_topics
from tests.support.node import BarnabasNode
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.extended

Latest = dict[bytes, bytes]
"""The latest value by key; deleted keys are absent."""

CLEANER: Final = {
    **QUICK_CLEANER,
    "log.segment.delete.delay.ms": "0",
    "log.initial.task.delay.ms": "0",
    "offsets.topic.num.partitions": "1",
    "transaction.state.log.num.partitions": "1",
}
RESTING, KEYS, TRANSACTIONS = "resting", "keys", "transactions"
PLAIN = "plain"
"""Keeps all its records forever, in several segments."""
PLAIN_SEGMENTS: Final = {"segment.bytes": "1048576"}
INTERNAL: Final = ("__consumer_offsets", "__transaction_state")
CODECS: Final = ("lz4", "zstd", "none", "gzip", "snappy")
GROUPS: Final = ("one", "another", "a third")


class Broker(Protocol):
    data: Path

    @property
    def bootstrap(self) -> str: ...


class Written:
    """The expected contents of the directory, with either broker."""

    def __init__(self) -> None:
        self.latest: dict[str, Latest] = {RESTING: {}, KEYS: {}, TRANSACTIONS: {}}
        self.offsets = dict.fromkeys(GROUPS, 0)
        self._count = 0

    def write(self, broker: Broker, *topics: str) -> None:
        for topic in topics:
            codec = CODECS[self._count % len(CODECS)]
            settings = {"bootstrap.servers": broker.bootstrap, "compression.type": codec}
            if topic == TRANSACTIONS:
                self._write_transactions(Producer({**settings, "transactional.id": "t"}))
            else:
                producer = Producer({**settings, "enable.idempotence": True})
                for _ in range(10):
                    self._produce(producer, topic, self.latest[topic])
        self._commit(broker.bootstrap)

    def write_plain(self, broker: Broker) -> None:
        values = [random.Random(number).randbytes(1000) for number in range(400)]
        for codec in CODECS:
            settings = {"linger.ms": 0, "compression.type": codec, "enable.idempotence": True}
            produce(broker.bootstrap, PLAIN, values, settings, keys=50, values_at_once=20)

    def _write_transactions(self, producer: Producer) -> None:
        producer.init_transactions(DEADLINE_S)
        for number in range(12):
            producer.begin_transaction()
            if number % 3 == 2:
                self._produce(producer, TRANSACTIONS, {})
                producer.abort_transaction(DEADLINE_S)
            else:
                self._produce(producer, TRANSACTIONS, self.latest[TRANSACTIONS])
                producer.commit_transaction(DEADLINE_S)

    def _produce(self, producer: Producer, topic: str, latest: Latest) -> None:
        """Produces a batch that updates some of forty keys and deletes others."""
        for _ in range(20):
            self._count += 7
            key, value = b"%d" % (self._count % 40), sha256(b"%d" % self._count).digest()
            if self._count % 11:
                latest[key] = value
                producer.produce(topic, value, key)
            else:
                latest.pop(key, None)
                producer.produce(topic, None, key)
        assert producer.flush(DEADLINE_S) == 0

    def _commit(self, bootstrap: str) -> None:
        for group in self.offsets:
            consumer = group_consumer(bootstrap, group)
            for _ in range(15):
                self.offsets[group] += 1
                consumer.commit(offsets=[TopicPartition(KEYS, 0, self.offsets[group])], asynchronous=False)
            consumer.close()

    def served_by(self, broker: Broker) -> dict[str, list[Read]]:
        """Returns all remaining records, after checking that none is missing."""
        served = read_topics(broker.bootstrap, dict.fromkeys((*self.latest, PLAIN), 1), "read_committed")
        assert {topic: latest(served[topic]) for topic in self.latest} == self.latest
        for group, offset in self.offsets.items():
            consumer = group_consumer(broker.bootstrap, group)
            assert consumer.committed([TopicPartition(KEYS, 0)], timeout=DEADLINE_S)[0].offset == offset
            consumer.close()
        return served


def latest(reads: list[Read]) -> Latest:
    found: Latest = {}
    for read in reads:
        assert read.key is not None
        found.pop(read.key, None)
        if read.value:
            found[read.key] = read.value
    return found


def set_small(bootstrap: str, topic: str) -> None:
    changes = [ConfigEntry(*each, incremental_operation=AlterConfigOpType.SET) for each in SMALL_SEGMENTS.items()]
    resource = ConfigResource(ResourceType.TOPIC, topic, incremental_configs=changes)
    client = admin(bootstrap)
    client.incremental_alter_configs([resource])[resource].result(DEADLINE_S)


def files_of(broker: Broker, topic: str) -> list[tuple[str, int]]:
    """Returns the names and inodes of sealed segments: a replacement segment has a new inode."""
    return [(path.name, path.stat().st_ino) for path in segments_of(broker.data, topic)[:-1]]


def test_each_broker_continues_with_the_directory_of_the_other(tmp_path: Path, handover: Handover) -> None:
    node = BarnabasNode(tmp_path / "ours", CLEANER)
    kafka = ApacheKafka(tmp_path / "kafka", data=node.data, properties=CLEANER)
    turns: list[BarnabasNode | ApacheKafka] = [node, kafka, node]
    if handover.kafka_begins:
        kafka.format("--standalone")
        turns = [kafka, node, kafka]
    first, written, transactions = turns[0], Written(), OpenTransactions(is_clean=handover.is_clean)
    resting: list[tuple[str, int]] = []
    left: dict[str, list[Read]] = {}
    try:
        for number, broker in enumerate(turns):
            broker.start()
            if number:
                served = written.served_by(broker)
                assert served[PLAIN] == left[PLAIN]
                assert served == left or not handover.is_clean
                (transactions.go_on if number == 1 else transactions.end)(broker)
            else:
                for topic in written.latest:
                    create_topic(broker.bootstrap, topic, config={"cleanup.policy": "compact", **SMALL_SEGMENTS})
                create_topic(broker.bootstrap, PLAIN, config=PLAIN_SEGMENTS)
                written.write(broker, TRANSACTIONS)
                for topic in INTERNAL:
                    set_small(broker.bootstrap, topic)
                written.write(broker, RESTING)
                await_cleaned(broker.data, RESTING)
                resting = files_of(broker, RESTING)
            written.write(broker, KEYS, TRANSACTIONS)
            await_cleaned(broker.data, KEYS, TRANSACTIONS, *INTERNAL)
            written.write_plain(broker)
            if number == 0:
                transactions.begin(broker)
            left = written.served_by(broker)
            if handover.is_clean:
                broker.stop()
            else:
                written.write(broker, KEYS, TRANSACTIONS)
                broker.kill()  # Its cleaner is running.
        assert files_of(first, RESTING) == resting, "it was cleaned again, though it was clean"
        assert check([str(node.data)], as_json=False) == OK
    finally:
        node.kill()
        kafka.kill()
