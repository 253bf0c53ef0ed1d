"""Shared confluent-kafka (librdkafka) helpers: create topics, produce, read everything."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ClusterMetadata, NewTopic  # type: ignore[attr-defined]

from tests.support.waiting import DEADLINE_S, Deadline, wait_until

ANSWER_S = 5
PARTITION_BY_KEY = -1
Settings = Mapping[str, object]


class Read(NamedTuple):
    partition: int
    offset: int
    key: bytes | None
    value: bytes


class SynchronousProducer(Producer):
    """Sends its records in `poll` and waits for them, so a partition never has two batches in flight.

    A new leader that runs Apache Kafka can reject the first of two batches, and call the second out of order.
    librdkafka then bumps its epoch and duplicates records: see broker/replication/leader/rejected_batches.py.
    """

    def __init__(self, settings: Settings) -> None:
        # librdkafka refuses a linger that is not below the timeout.
        super().__init__({**settings, "linger.ms": int(settings.get("message.timeout.ms", 300_000)) // 2})

    def poll(self, _timeout_s: float) -> None:
        self.flush()


def admin(bootstrap: str) -> AdminClient:
    return AdminClient({"bootstrap.servers": bootstrap})


def create_topic(bootstrap: str, topic: str, partitions: int = 1, config: Mapping[str, str] | None = None) -> None:
    request = NewTopic(topic, partitions, 1, config=dict(config or {}))
    client = admin(bootstrap)  # its futures fail once it is garbage-collected
    client.create_topics([request])[topic].result(DEADLINE_S)


def cluster_of(client: AdminClient, topic: str | None = None) -> ClusterMetadata:
    """Returns the cluster's metadata. librdkafka keeps waiting for the broker that it asked, even a killed one, so each
    broker gets a few seconds."""

    def asked() -> ClusterMetadata | None:
        try:
            return client.list_topics(topic, timeout=ANSWER_S)
        except KafkaException:
            return None

    return wait_until(asked, "a broker tells of the cluster", DEADLINE_S)


def producer(bootstrap: str, settings: Settings | None = None) -> Producer:
    return Producer({"bootstrap.servers": bootstrap, **(settings or {})})


def group_consumer(bootstrap: str, group: str, settings: Settings | None = None) -> Consumer:
    """Returns a consumer that commits manually and starts at the earliest offset."""
    defaults = {"auto.offset.reset": "earliest", "enable.auto.commit": False}
    return Consumer({"bootstrap.servers": bootstrap, "group.id": group, **defaults, **(settings or {})})


def produced(message: Message) -> Read:
    """Without a value, a tombstone's is empty."""
    partition, offset, key, value = message.partition(), message.offset(), message.key(), message.value() or b""
    assert partition is not None and offset is not None
    assert key is None or isinstance(key, bytes)
    assert isinstance(value, bytes)
    return Read(partition, offset, key, value)


def produce(
    bootstrap: str,
    topic: str,
    values: Sequence[bytes],
    settings: Settings | None = None,
    *,
    partition: int = PARTITION_BY_KEY,
    keys: int | None = None,
    values_at_once: int | None = None,
) -> dict[bytes, Read]:
    """Produces the values and returns their positions. Keys are numbers, unique per value unless their count is
    limited; `values_at_once` makes many small batches. Raises AssertionError if a value is rejected."""
    landed: dict[bytes, Read] = {}
    errors: list[object] = []
    client = producer(bootstrap, {"linger.ms": 5, **(settings or {})})

    def delivered(error: object, message: Message) -> None:
        # An exception in this callback would keep the producer from ever being freed.
        if error is None:
            read = produced(message)
            landed[read.value] = read
        else:
            errors.append(error)

    for number, value in enumerate(values):
        key = number if keys is None else number % keys
        client.produce(topic, value, key=str(key).encode(), partition=partition, on_delivery=delivered)
        if values_at_once is not None and number % values_at_once == 0:
            client.flush(DEADLINE_S)
        client.poll(0)
        if errors:
            client.purge()
            break
    assert client.flush(DEADLINE_S) == 0
    assert not errors, errors[0]
    return landed


def read_all(
    bootstrap: str,
    topic: str,
    partitions: int = 1,
    isolation: str = "read_uncommitted",
    settings: Settings | None = None,
) -> list[Read]:
    """Every record that a consumer is given, up to the ends of the partitions."""
    return read_topics(bootstrap, {topic: partitions}, isolation, settings)[topic]


def read_topics(
    bootstrap: str, topics: Mapping[str, int], isolation: str = "read_uncommitted", settings: Settings | None = None
) -> dict[str, list[Read]]:
    """Like `read_all`, for topics given with their partition counts. The result is ordered by partition."""
    # librdkafka reports the end of a partition only after an empty fetch, which waits 500 ms by default.
    settings = {"isolation.level": isolation, "enable.partition.eof": True, "fetch.wait.max.ms": 20, **(settings or {})}
    consumer = group_consumer(bootstrap, "read-all", settings)
    unfinished = {(topic, partition) for topic, partitions in topics.items() for partition in range(partitions)}
    consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for topic, partition in unfinished])
    records: dict[str, list[Read]] = {topic: [] for topic in topics}
    deadline = Deadline()
    try:
        while unfinished:
            deadline.check(f"no end of partitions {unfinished}")
            for message in consumer.consume(2000, timeout=0.05):
                error, topic = message.error(), message.topic()
                assert topic is not None
                if error is None:
                    records[topic].append(produced(message))
                else:
                    assert error.name() == "_PARTITION_EOF", error
                    unfinished.discard((topic, message.partition() or 0))
    finally:
        consumer.close()
    return {topic: sorted(reads, key=lambda read: read.partition) for topic, reads in records.items()}
