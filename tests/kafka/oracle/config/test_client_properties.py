"""The commands that use librdkafka accept the same properties as the Java clients."""

from __future__ import annotations

import pytest
from confluent_kafka import Consumer, KafkaException, Producer

from client.errors import ClientError
from commands.connecting.library_settings import is_of_java
from commands.connecting.librdkafka import translate_properties
from tests.support.kafka_tools import run_java

pytestmark = pytest.mark.extended

BASE = {
    "producer": {"delivery.timeout.ms": "60000", "max.request.size": "1048576"},
    "consumer": {"group.id": "g"},
}


def test_properties_of_java_clients_are_accepted() -> None:
    lines = run_java("ClientFacts").splitlines()
    refusals = {line: why for line in lines if (why := refusal(*line.split("\t")))}
    assert len(lines) > 500 and not refusals


def refusal(kind: str, key: str, value: str) -> str:
    properties = {"bootstrap.servers": "127.0.0.1:1", **BASE[kind], key: value}
    try:
        if not is_of_java(kind, key):
            return "it is not known"
        settings = translate_properties(kind, properties)
        if kind == "producer":
            Producer(settings)
        else:
            Consumer(settings).close()
    except (ClientError, KafkaException) as error:
        return str(error)
    return ""
