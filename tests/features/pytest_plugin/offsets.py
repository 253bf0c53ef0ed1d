"""Commits offsets as an application would."""

from confluent_kafka import Consumer, TopicPartition


def commit(bootstrap, offset, group="billing"):
    """Commits an offset of partition 0 of `orders`."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group})
    consumer.commit(offsets=[TopicPartition("orders", 0, offset)], asynchronous=False)
    consumer.close()
