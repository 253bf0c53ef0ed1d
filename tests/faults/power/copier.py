"""An exactly-once application: `python -m tests.faults.power.copier BOOTSTRAP RUN [COUNT]`.

It writes records to `input`, and copies each to `debit` and `credit`. It prints what was acknowledged. With a count, it
ends once it has copied that many records of its own.
"""

import random
import sys
from itertools import count

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition


def say(*words):
    sys.stdout.write(" ".join(words) + "\n")
    sys.stdout.flush()


def main(bootstrap, run, limit=None):
    config = {"bootstrap.servers": bootstrap, "log_level": 0}
    source = Producer({**config, "enable.idempotence": True})
    producer = Producer({**config, "transactional.id": "copier"})
    for client, topic in ((source, "input"), (producer, "debit"), (producer, "credit")):
        client.list_topics(topic, 60)
    producer.init_transactions(120)
    consumer = Consumer({**config, "group.id": "copier", "enable.auto.commit": False, "auto.offset.reset": "earliest"})
    consumer.assign([TopicPartition("input", 0)])

    def copy(value):
        producer.begin_transaction()
        for topic in ("debit", "credit"):
            producer.produce(topic, value)
        producer.flush()

    for number in range(int(limit)) if limit else count():
        written, value = f"{run}-{number}", None
        source.produce("input", written, on_delivery=lambda error, each: error or say("input", each.value().decode()))
        source.flush()
        while value != written:
            record = consumer.poll(120)
            assert record is not None, f"{written} was skipped"
            if record.error() is not None and record.error().code() == KafkaError.NOT_COORDINATOR:
                consumer.assign([TopicPartition("input", 0)])  # librdkafka does not ask for the offset again.
                continue
            assert record.error() is None, record.error()
            value = record.value().decode()
            if random.random() < 0.2:
                copy("aborted")
                producer.abort_transaction()
            copy(value)
            position = [TopicPartition("input", 0, record.offset() + 1)]
            producer.send_offsets_to_transaction(position, consumer.consumer_group_metadata())
            producer.commit_transaction()
            say("copied", value)


if __name__ == "__main__":
    main(*sys.argv[1:])
