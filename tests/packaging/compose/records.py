"""A record goes in and out again: from this host by librdkafka, from inside a container by Kafka's commands."""

from __future__ import annotations

import time

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.packaging.compose.engine import DEADLINE_S, CheckError, Project

FROM_HOST = "from-the-host"
FROM_INSIDE = "from-inside"


def through_host(bootstrap: str) -> None:
    """Uses a group, so that offset storage is tested too."""
    admin = AdminClient({"bootstrap.servers": bootstrap})
    try:
        [future] = admin.create_topics([NewTopic(FROM_HOST, 3)], operation_timeout=30).values()
        future.result()
    except KafkaException as error:
        raise CheckError(f"{bootstrap}: no topic could be created: {error}") from error
    producer = Producer({"bootstrap.servers": bootstrap, "message.timeout.ms": int(DEADLINE_S * 1000)})
    producer.produce(FROM_HOST, b"hello")
    if producer.flush(DEADLINE_S):
        raise CheckError(f"{bootstrap}: no record could be produced")
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": FROM_HOST, "auto.offset.reset": "earliest"})
    consumer.subscribe([FROM_HOST])
    try:
        deadline = time.monotonic() + DEADLINE_S
        while time.monotonic() < deadline:
            message = consumer.poll(0.5)
            if message is not None and message.error() is None:
                if message.value() != b"hello":
                    raise CheckError(f"{bootstrap}: {message.value()!r} was consumed")
                consumer.commit(message=message, asynchronous=False)
                return
        raise CheckError(f"{bootstrap}: the record was not consumed")
    finally:
        consumer.close()


def through_inside(project: Project, service: str, bootstrap: str) -> set[str]:
    """Uses Kafka's commands in a container of the project. Returns the existing topics."""
    deadline_ms = int(DEADLINE_S * 1000)
    script = f"""
        set -e
        at='--bootstrap-server {bootstrap}'
        kafka-topics $at --create --topic {FROM_INSIDE} --partitions 2 > /dev/null
        echo hello | kafka-console-producer $at --topic {FROM_INSIDE}
        kafka-console-consumer $at --topic {FROM_INSIDE} --from-beginning --max-messages 1 --timeout-ms {deadline_ms}
        kafka-topics $at --list
    """
    consumed, *topics = project.compose("exec", "--no-TTY", service, "sh", "-c", script).splitlines()
    if consumed != "hello":
        raise CheckError(f"{bootstrap}, inside: {consumed!r} was consumed")
    return set(topics)
