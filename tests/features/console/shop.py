"""A small shop in a cluster: topics, records, schemas and groups, for tests and screenshots."""

from __future__ import annotations

import json
import random
from typing import Any, Final

from confluent_kafka import Producer

from client.client import CONTROLLER, Client
from client.groups import commit
from client.offsets import leaders, list_offsets, offsets_from
from client.schemas.registry import PROTOBUF, Definition, Registry
from client.schemas.serde import Serde, Target
from client.topics import NewTopic, create_topic
from protocol.constants import LATEST
from protocol.ids import TopicPartition
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from tests.support.waiting import DEADLINE_S, wait_until

ORDERS: Final = 600
PAYMENTS: Final = 40
CITIES: Final = ("Berlin", "Lisbon", "Oslo", "Kraków", "Dublin", "Zürich")
TOPICS: Final = {"orders": 3, "payments": 2, "page-views": 6, "shipments": 1, "orders-dead-letters": 1}
SHIPMENT: Final = 'syntax = "proto3";\nmessage Parcel { string code = 1; }\nmessage Return { string reason = 1; }\n'
_FIELDS: Final = [{"name": "order", "type": "long"}, {"name": "cents", "type": "int"}]
_METHOD: Final = {"name": "method", "type": "string", "default": "card"}


def payment_schema(*fields: dict[str, Any]) -> str:
    return json.dumps({"type": "record", "name": "Payment", "namespace": "shop", "fields": [*_FIELDS, *fields]})


def produce_order(producer: Producer, number: int) -> None:
    rng = random.Random(number)
    customer = {"name": rng.choice(("Ada", "Grace", "Linus", "Edsger")), "city": CITIES[number % len(CITIES)]}
    order = {"id": number, "customer": customer, "total": rng.randrange(500, 20_000) / 100, "paid": number % 7 > 0}
    headers: dict[str, str | bytes | None] = {"source": "web", "trace": f"{rng.getrandbits(48):012x}"}
    producer.produce("orders", json.dumps(order, ensure_ascii=False), f"customer-{number % 50}", headers=headers)


def create(client: Client, *topics: NewTopic) -> None:
    """Waits for their leaders."""
    for topic in topics:
        create_topic(client, topic)
        await_leaders(client, topic.name)


def await_leaders(client: Client, topic: str) -> None:
    """Waits until they serve the topic. Apache Kafka names a leader in its metadata before that has opened the log."""
    partitions = wait_until(lambda: leaders(client, [topic]))
    wait_until(lambda: list_offsets(client, dict.fromkeys(partitions, LATEST)).keys() == partitions.keys())


def create_many(client: Client, count: int) -> None:
    """Creates topic-0000 and so on."""
    for first in range(0, count, 500):
        names = [f"topic-{number:04}" for number in range(first, min(first + 500, count))]
        topics = [
            CreateTopicsRequest.CreatableTopic(name=name, num_partitions=1, replication_factor=1) for name in names
        ]
        client.ask(CreateTopicsRequest(topics=topics, timeout_ms=30_000), CreateTopicsResponse, CONTROLLER)
        last = {TopicPartition(name, 0): LATEST for name in names}
        wait_until(lambda: len(offsets_from(client, 1, last)) == len(last), deadline_s=300)  # noqa: B023


def fill(client: Client, producer: Producer, registry_url: str) -> None:
    create(client, *(NewTopic(name, count, configs={"retention.ms": "259200000"}) for name, count in TOPICS.items()))
    for number in range(ORDERS):
        produce_order(producer, number)
    with Registry(registry_url) as registry:
        registry.register("payments-value", Definition(payment_schema()))
        payment = registry.register("payments-value", Definition(payment_schema(_METHOD)))
        shipment = registry.register("shipments-value", Definition(SHIPMENT, PROTOBUF))
        serde = Serde(registry)
        for number in range(PAYMENTS):
            value = serde.encode(
                b'{"order": %d, "cents": %d, "method": "card"}' % (number, 1000 + number), Target(payment)
            )
            producer.produce("payments", value, f"order-{number}")
        producer.produce("shipments", serde.encode(b'{"reason": "too small"}', Target(shipment, message="Return")))
    assert producer.flush(DEADLINE_S) == 0
    commit(client, "analytics", {TopicPartition("orders", number): 20 for number in range(TOPICS["orders"])})
