"""Java client properties translated for the client library. The library itself checks that it accepts them."""

from __future__ import annotations

import pytest
from confluent_kafka import Consumer, Producer

from client.errors import ClientError
from client.settings import settings_of
from commands.connecting.library_settings import library_settings
from commands.connecting.librdkafka import translate_properties

INT_MAX = 2**31 - 1
LONG_MAX = 2**63 - 1


@pytest.mark.parametrize(
    ("kind", "given", "wanted"),
    [
        ("consumer", f"max.poll.interval.ms={INT_MAX}", "max.poll.interval.ms=86400000"),
        ("consumer", "max.poll.interval.ms=1000", "max.poll.interval.ms=45000"),
        ("consumer", f"session.timeout.ms={INT_MAX}", "session.timeout.ms=3600000 max.poll.interval.ms=3600000"),
        ("consumer", "fetch.max.bytes=500000", "fetch.max.bytes=500000 message.max.bytes=500000"),
        ("consumer", f"fetch.max.bytes={INT_MAX}", f"fetch.max.bytes={INT_MAX - 512} message.max.bytes=1000000"),
        ("consumer", "fetch.min.bytes=0", "fetch.min.bytes=1"),
        ("consumer", "receive.buffer.bytes=-1", "socket.receive.buffer.bytes=0"),
        ("consumer", "connections.max.idle.ms=-1", "connections.max.idle.ms=0"),
        ("consumer", "auto.commit.interval.ms=0", "auto.commit.interval.ms=1"),
        ("consumer", "auto.offset.reset=none", "auto.offset.reset=error"),
        ("consumer", "group.protocol=CONSUMER", "group.protocol=consumer"),
        (
            "consumer",
            "partition.assignment.strategy=org.apache.kafka.clients.consumer.RangeAssignor,"
            "org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
            "partition.assignment.strategy=range",
        ),
        ("producer", "batch.size=0", "batch.size=1"),
        ("producer", f"request.timeout.ms={INT_MAX}", "request.timeout.ms=900000"),
        ("producer", "send.buffer.bytes=-1", "socket.send.buffer.bytes=0"),
        ("producer", f"metadata.max.age.ms={LONG_MAX}", "metadata.max.age.ms=86400000"),
        ("producer", "delivery.timeout.ms=0", "delivery.timeout.ms=1"),
        ("producer", "linger.ms=90000 delivery.timeout.ms=60000", "linger.ms=90000 delivery.timeout.ms=90001"),
        ("producer", "buffer.memory=33554432", "queue.buffering.max.kbytes=32768"),
        ("producer", "reconnect.backoff.ms=5000", "reconnect.backoff.ms=5000 reconnect.backoff.max.ms=5000"),
        ("producer", "reconnect.backoff.max.ms=10", "reconnect.backoff.ms=50 reconnect.backoff.max.ms=50"),
        ("producer", "compression.type=lz4 compression.lz4.level=17", "compression.type=lz4 compression.level=12"),
        ("producer", "partitioner.ignore.keys=true", "partitioner=random"),
        ("producer", "acks=all", "acks=all enable.idempotence=true partitioner=murmur2_random"),
        ("producer", "acks=-1 enable.idempotence=false", "acks=-1 enable.idempotence=false"),
        ("producer", "max.in.flight.requests.per.connection=10", "max.in.flight.requests.per.connection=10"),
    ],
)
def test_each_number_is_the_nearest_that_means_the_same(kind: str, given: str, wanted: str) -> None:
    settings = translate_properties(kind, {"bootstrap.servers": "127.0.0.1:1", "group.id": "g"} | pairs(given))
    assert {key: str(settings[key]) for key in pairs(wanted)} == pairs(wanted)
    if kind == "producer":
        Producer(settings)
    else:
        Consumer(settings).close()


@pytest.mark.parametrize(
    ("kind", "given", "told"),
    [
        ("producer", "batch.size=-1", "Invalid value -1 for configuration batch.size: it must be a number from 0"),
        ("producer", "linger.ms=5s", "Invalid value 5s for configuration linger.ms"),
        (
            "producer",
            "partitioner.class=com.example.ByCountry",
            "partitioner.class=com.example.ByCountry: Java classes cannot be loaded",
        ),
        (
            "producer",
            "transactional.id=a",
            "transactional.id=a: records are written without transactions; leave it out",
        ),
        ("consumer", "interceptor.classes=com.example.Mask", "Java classes cannot be loaded"),
        ("consumer", "partition.assignment.strategy=com.example.Own", "must name one of RangeAssignor"),
        ("consumer", "auto.offset.reset=by_duration:PT1H", "`barnabas consume -o 2h`"),
        ("consumer", "group.id=", "group.id is empty"),
    ],
)
def test_settings_that_java_refuses_or_treats_differently_are_refused(kind: str, given: str, told: str) -> None:
    with pytest.raises(ClientError, match=told.replace("(", r"\(")):
        translate_properties(kind, {"bootstrap.servers": "127.0.0.1:1", **pairs(given)})


def pairs(text: str) -> dict[str, str]:
    return dict(each.split("=", 1) for each in text.split())


@pytest.mark.parametrize(("java_ms", "own_ms"), [(2000, 10_000), (40_000, 40_000)])
def test_javas_short_connect_timeout_does_not_limit_a_login(java_ms, own_ms):
    key = "socket.connection.setup.timeout.ms"
    assert library_settings("producer", {key: str(java_ms)})[key] == own_ms
    assert settings_of({key: str(java_ms)}).setup_timeout_s == own_ms / 1000
