"""A producer and a group consumer for each Python library. ../application.py describes the input and output."""

import asyncio
import logging
import os
import sys
from functools import partial
from threading import Thread


def report(kind, value):
    os.write(1, b"%s %s\n" % (kind, value))  # One write, so that the lines of two threads do not mix.


def report_send(value, error):
    if error:
        logging.error("producer: %r", error)
    report(b"rejected" if error else b"acknowledged", value)


def start_consumer(consume):
    def run():
        try:
            consume()
        finally:
            report(b"ended", b"consumer")

    Thread(target=run, daemon=True).start()


def start_librdkafka(bootstrap, group, topics):
    from confluent_kafka import Consumer, KafkaException, Producer

    def consume():
        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group})
        consumer.subscribe(topics)
        while True:
            message = consumer.poll()
            if (error := message.error()) is None:
                report(b"read", message.value())
            elif error.fatal():
                raise KafkaException(error)
            else:
                logging.error("consumer: %s", error)

    def deliver_reports():
        while True:
            producer.poll(1)

    def send(topic, value):
        producer.produce(topic, value, value, on_delivery=lambda error, _: report_send(value, error))

    start_consumer(consume)
    producer = Producer({"bootstrap.servers": bootstrap})
    Thread(target=deliver_reports, daemon=True).start()
    return send


def start_kafka_python(bootstrap, group, topics):
    from kafka import KafkaConsumer, KafkaProducer
    from kafka.errors import KafkaConnectionError

    def consume():
        consumer = KafkaConsumer(*topics, bootstrap_servers=bootstrap.split(","), group_id=group)
        while True:
            try:
                for message in consumer:
                    report(b"read", message.value)
            except KafkaConnectionError as error:  # It has happened to choose a node that is down.
                logging.error("consumer: %r", error)

    def send(topic, value):
        future = producer.send(topic, value, value)
        future.add_callback(lambda _: report_send(value, None)).add_errback(partial(report_send, value))

    start_consumer(consume)
    producer = KafkaProducer(bootstrap_servers=bootstrap.split(","))
    return send


def start_aiokafka(bootstrap, group, topics):
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

    async def consume():
        async with AIOKafkaConsumer(*topics, bootstrap_servers=bootstrap, group_id=group) as consumer:
            async for message in consumer:
                report(b"read", message.value)

    async def start_producer():
        started = AIOKafkaProducer(bootstrap_servers=bootstrap)
        await started.start()
        return started

    def send(topic, value):
        future = asyncio.run_coroutine_threadsafe(producer.send_and_wait(topic, value, value), loop)
        future.add_done_callback(lambda _: report_send(value, future.exception()))

    start_consumer(lambda: asyncio.run(consume()))
    loop = asyncio.new_event_loop()
    producer = loop.run_until_complete(start_producer())
    Thread(target=loop.run_forever, daemon=True).start()
    return send


def main(library, bootstrap, group, *topics):
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(name)s %(message)s")
    start = {"librdkafka": start_librdkafka, "kafka-python": start_kafka_python, "aiokafka": start_aiokafka}[library]
    send = start(bootstrap, group, list(topics))
    for topic, value in map(bytes.split, sys.stdin.buffer):
        try:
            send(topic.decode(), value)
        except Exception as error:
            report_send(value, error)
    os._exit(0)  # The libraries would wait for a cluster that may be gone.


if __name__ == "__main__":
    main(*sys.argv[1:])
