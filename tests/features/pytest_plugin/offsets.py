"""Commits offsets as an application would."""

from confluent_kafka import Consumer, TopicPartition


def commit(bootstrap, offset):
    """Commits an offset of partition 0 of `orders`, for the group `billing`."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "billing"})
    consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
    consumer.close()
