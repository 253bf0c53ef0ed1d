"""Consumers for each Python library that start at given offsets. ../aged/readers.py describes the arguments."""

import asyncio
import importlib
import logging
import os
import sys
from threading import Thread


def report(name, topic, offset, key, value):
    line = f"read {name} {topic} {offset} {(key or b'').hex()}:{(value or b'').hex()}\n"
    os.write(1, line.encode())  # One write, so that the lines of two threads do not mix.


def read_librdkafka(bootstrap, name, isolation, fetch_bytes, starts):
    from confluent_kafka import Consumer, KafkaException, TopicPartition

    settings = {"bootstrap.servers": bootstrap, "client.id": name, "group.id": name, "enable.auto.commit": False}
    consumer = Consumer(settings | {"isolation.level": isolation, "max.partition.fetch.bytes": fetch_bytes})
    consumer.assign([TopicPartition(topic, 0, offset) for topic, offset in starts.items()])
    while True:
        message = consumer.poll()
        if message.error():
            raise KafkaException(message.error())
        report(name, message.topic(), message.offset(), message.key(), message.value())


def read_kafka_python(bootstrap, name, isolation, fetch_bytes, starts):
    from kafka import KafkaConsumer, TopicPartition

    consumer = KafkaConsumer(
        bootstrap_servers=bootstrap, client_id=name, isolation_level=isolation, max_partition_fetch_bytes=fetch_bytes
    )
    consumer.assign([TopicPartition(topic, 0) for topic in starts])
    for topic, offset in starts.items():
        consumer.seek(TopicPartition(topic, 0), offset)
    for message in consumer:
        report(name, message.topic, message.offset, message.key, message.value)


def read_aiokafka(bootstrap, name, isolation, fetch_bytes, starts):
    from aiokafka import AIOKafkaConsumer, TopicPartition

    async def read():
        settings = {"client_id": name, "isolation_level": isolation, "max_partition_fetch_bytes": fetch_bytes}
        async with AIOKafkaConsumer(bootstrap_servers=bootstrap, **settings) as consumer:
            consumer.assign([TopicPartition(topic, 0) for topic in starts])
            for topic, offset in starts.items():
                consumer.seek(TopicPartition(topic, 0), offset)
            async for message in consumer:
                report(name, message.topic, message.offset, message.key, message.value)

    asyncio.run(read())


def consume(read, bootstrap, name, isolation, fetch_bytes, *pairs):
    starts = {topic: int(offset) for topic, offset in (each.split("=") for each in pairs)}
    try:
        read(bootstrap, name, isolation, int(fetch_bytes), starts)
    except Exception:
        logging.exception("%s has failed", name)
    os.write(1, f"ended {name}\n".encode())


def main(library, bootstrap, *consumers):
    logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(name)s %(message)s")
    read = {"librdkafka": read_librdkafka, "kafka-python": read_kafka_python, "aiokafka": read_aiokafka}[library]
    # Threads that import a package at the same time can see it half loaded.
    importlib.import_module({"librdkafka": "confluent_kafka", "kafka-python": "kafka"}.get(library, library))
    for each in consumers:
        Thread(target=consume, args=[read, bootstrap, *each.split(",")], daemon=True).start()
    sys.stdin.read()
    os._exit(0)


if __name__ == "__main__":
    main(*sys.argv[1:])
