"""Reads topics while they grow, as a read_committed consumer."""

from __future__ import annotations

from collections.abc import Mapping

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

from tests.support.librdkafka import Read, produced

AT_ONCE = 10_000


class Reader:
    """`topics` says how many partitions each has."""

    def __init__(self, bootstrap: str, topics: Mapping[str, int]) -> None:
        self.records: dict[str, list[Read]] = {topic: [] for topic in topics}
        settings = {"isolation.level": "read_committed", "auto.offset.reset": "error", "enable.auto.commit": False}
        self._consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "reader", "log_level": 2, **settings})
        partitions = [(topic, number) for topic, count in topics.items() for number in range(count)]
        self._consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for topic, number in partitions])

    def count(self) -> int:
        """How many there are by now, in all topics."""
        while messages := self._consumer.consume(AT_ONCE, timeout=0.05):
            for message in messages:
                error = message.error()
                if error is None:
                    topic = message.topic()
                    assert topic is not None
                    self.records[topic].append(produced(message))
                else:
                    # A missing offset means that a committed record was lost.
                    assert error.code() != KafkaError._AUTO_OFFSET_RESET, error
        return sum(map(len, self.records.values()))

    def close(self) -> None:
        self._consumer.close()
