"""An exactly-once application with the settings in ./shop. It numbers records, and copies them to a second topic.

It logs each acknowledged number to `acknowledged`, and each failed transaction to `failures`. Once the file `stop`
exists, it copies the rest, writes the committed contents of both topics to `result.json`, and exits.
"""

import faulthandler
import json
import os
import time
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

PARTITIONS = 3
TIMEOUT_S = 60
LIFETIME_S = 3600


def read_settings():
    return {**json.loads(Path("shop/confluent-kafka.json").read_text()), "reconnect.backoff.max.ms": 1000}


def log(file, line):
    with Path(file).open("a") as stream:
        stream.write(f"{line}\n")


def open_consumer(topic, group):
    own = {
        "group.id": group,
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
        "enable.partition.eof": True,
    }
    consumer = Consumer(read_settings() | own)
    consumer.assign([TopicPartition(topic, each) for each in range(PARTITIONS)])
    return consumer


def read_to_end(topic, group):
    consumer = open_consumer(topic, group)
    records = []
    ended = set()
    while len(ended) < PARTITIONS:
        record = consumer.poll(TIMEOUT_S)
        if not record.error():
            records.append(record)
        elif record.error().code() == KafkaError._PARTITION_EOF:
            ended.add(record.partition())
    return consumer, records


def open_producer():
    # The checklist of run/production.md asks for the idle time, because of librdkafka's issue 5511.
    own = {"transactional.id": "shop.copier", "connections.max.idle.ms": 10_000, "sticky.partitioning.linger.ms": 0}
    producer = Producer(read_settings() | own)
    producer.init_transactions(TIMEOUT_S)
    return producer


def transact(producer, consumer, records, number=None):
    producer.begin_transaction()
    if number is not None:
        producer.produce("shop.in", str(number))
    for each in records:
        producer.produce("shop.out", each.value())
    if ends := {each.partition(): each.offset() + 1 for each in records}:
        offsets = [TopicPartition("shop.in", *each) for each in ends.items()]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), TIMEOUT_S)
    producer.commit_transaction(TIMEOUT_S)


def work(is_over):
    producer = open_producer()
    consumer = open_consumer("shop.in", "shop.copier")
    try:
        while not is_over():
            faulthandler.dump_traceback_later(2 * TIMEOUT_S)  # The log then shows where it hangs.
            number = time.time_ns()
            transact(producer, consumer, [each for each in consumer.consume(500, 0.1) if not each.error()], number)
            log("acknowledged", number)
    finally:
        consumer.close()


def main():
    Path("pid").write_text(str(os.getpid()))
    end_s = time.monotonic() + LIFETIME_S

    def is_over():
        return Path("stop").exists() or time.monotonic() > end_s

    while not is_over():
        try:
            work(is_over)
        except KafkaException as error:
            log("failures", error)
    transact(open_producer(), *read_to_end("shop.in", "shop.copier"))
    open_producer()  # It returns once the markers of the last transaction are written.
    result = {
        topic: [int(each.value()) for each in read_to_end(topic, "shop.check")[1]] for topic in ("shop.in", "shop.out")
    }
    Path("result.tmp").write_text(json.dumps(result))
    Path("result.tmp").rename("result.json")


if __name__ == "__main__":
    main()
