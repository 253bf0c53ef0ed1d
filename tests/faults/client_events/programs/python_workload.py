"""A configurable producer and consumer for each Python library. ../comparison/workload.py describes the input and
output."""

import asyncio
import itertools
import logging
import os
import sys
import time
from functools import partial
from threading import Lock, Thread
from types import SimpleNamespace

_output_lock = Lock()


def report(*words):
    with _output_lock:
        sys.stdout.buffer.write(b" ".join(words) + b"\n")
        sys.stdout.buffer.flush()


def report_send(key, error):
    if error:
        logging.error("producer: %r", error)
    report(b"rejected" if error else b"acknowledged", key)


def start_librdkafka(options):
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    shared = {
        "bootstrap.servers": options.bootstrap,
        "client.id": options.topic,
        "socket.timeout.ms": options.timeout_ms,
        "topic.metadata.refresh.interval.ms": options.refresh_ms,
        "metadata.max.age.ms": 900_000,
    }

    def poll():
        settings = {"group.id": options.topic, "auto.offset.reset": "earliest", "isolation.level": options.isolation}
        if options.fetch_bytes:
            settings |= {"max.partition.fetch.bytes": options.fetch_bytes, "fetch.min.bytes": options.fetch_min_bytes}
        consumer = Consumer(shared | settings)
        if options.assigns:
            consumer.assign([TopicPartition(options.topic, each) for each in range(options.partitions)])
        else:
            consumer.subscribe([options.topic])
        while True:
            messages = [consumer.poll(), *consumer.consume(options.poll_records - 1, 0)]
            for error in filter(None, (each.error() for each in messages)):
                if error.fatal():
                    raise KafkaException(error)
                logging.error("consumer: %s", error)
            yield [each.key() for each in messages if not each.error()]

    def deliver_reports():
        while True:
            producer.poll(1)

    def send(topic, key, value):
        producer.produce(topic, value, key, 0, on_delivery=lambda error, _: report_send(key, error))

    batching = {"batch.size": options.batch_bytes, "linger.ms": 100} if options.batch_bytes else {}
    producer = Producer(shared | batching | {"enable.idempotence": True, "message.timeout.ms": 3 * options.timeout_ms})
    Thread(target=deliver_reports, daemon=True).start()
    return send, poll


def build_settings(options):
    """Returns the settings of a producer and of a consumer. kafka-python and aiokafka have the same names for them."""
    shared = {
        "bootstrap_servers": options.bootstrap,
        "client_id": options.topic,
        "request_timeout_ms": options.timeout_ms,
        "metadata_max_age_ms": options.refresh_ms,
    }
    producer = {"enable_idempotence": True, "acks": "all", **({"linger_ms": 100} if options.batch_bytes else {})}
    consumer = {"auto_offset_reset": "earliest", "isolation_level": options.isolation}
    consumer |= {"group_id": None if options.assigns else options.topic, "max_poll_records": options.poll_records}
    if options.fetch_bytes:
        consumer |= {"max_partition_fetch_bytes": options.fetch_bytes, "fetch_min_bytes": options.fetch_min_bytes}
    return shared | producer, shared | consumer


def start_kafka_python(options):
    from kafka import KafkaConsumer, KafkaProducer, TopicPartition
    from kafka.errors import KafkaConnectionError

    def poll():
        consumer = KafkaConsumer(**consumer_settings)
        if options.assigns:
            consumer.assign([TopicPartition(options.topic, each) for each in range(options.partitions)])
        else:
            consumer.subscribe([options.topic])
        while True:
            try:
                yield [each.key for records in consumer.poll(1000).values() for each in records]
            except KafkaConnectionError as error:  # It has happened to choose a node that is down.
                logging.error("consumer: %r", error)

    def send(topic, key, value):
        future = producer.send(topic, value, key, partition=0)
        future.add_callback(lambda _: report_send(key, None)).add_errback(partial(report_send, key))

    producer_settings, consumer_settings = build_settings(options)
    batching = {"batch_size": options.batch_bytes} if options.batch_bytes else {}
    producer = KafkaProducer(**producer_settings, **batching, delivery_timeout_ms=3 * options.timeout_ms)
    return send, poll


def start_aiokafka(options):
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

    def run(coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, loop).result()

    async def start_consumer():
        consumer = AIOKafkaConsumer(**consumer_settings)
        await consumer.start()
        if options.assigns:
            consumer.assign([TopicPartition(options.topic, each) for each in range(options.partitions)])
        else:
            consumer.subscribe([options.topic])
        return consumer

    def poll():
        consumer = run(start_consumer())
        while True:
            polled = run(consumer.getmany(timeout_ms=1000, max_records=options.poll_records))
            yield [each.key for records in polled.values() for each in records]

    async def start_producer():
        batching = {"max_batch_size": options.batch_bytes} if options.batch_bytes else {}
        started = AIOKafkaProducer(**producer_settings, **batching)
        await started.start()
        return started

    async def send(topic, key, value):
        future = await producer.send(topic, value, key, partition=0)
        future.add_done_callback(lambda _: report_send(key, future.exception()))

    producer_settings, consumer_settings = build_settings(options)
    loop = asyncio.new_event_loop()
    Thread(target=loop.run_forever, daemon=True).start()
    producer = run(start_producer())
    return lambda *record: run(send(*record)), poll


def consume(poll, options):
    try:
        pauses_s = itertools.repeat(options.pause_ms / 1000, options.pauses)
        for keys in filter(None, poll()):
            report(b"polled", *keys)
            time.sleep(next(pauses_s, 0))
    finally:
        report(b"ended", b"consumer")


def main(library, *arguments):
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
    pairs = (each.split("=") for each in arguments)
    options = SimpleNamespace(**{name: int(value) if value.isdigit() else value for name, value in pairs})
    start = {"librdkafka": start_librdkafka, "kafka-python": start_kafka_python, "aiokafka": start_aiokafka}[library]
    send, poll = start(options)
    report(b"ready")
    for command, *words in map(bytes.split, sys.stdin.buffer):
        if command == b"consume":
            Thread(target=consume, args=[poll, options], daemon=True).start()
            continue
        topic, key, padding = words
        try:
            send(topic.decode(), key, key + b" " * int(padding))
        except Exception as error:
            report_send(key, error)
    os._exit(0)  # The libraries would wait for a cluster that may be gone.


if __name__ == "__main__":
    main(*sys.argv[1:])
