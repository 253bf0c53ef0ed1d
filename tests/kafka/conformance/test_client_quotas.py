"""AlterClientQuotas and DescribeClientQuotas, throttling, and the metrics that clients push.

Each case has its own entity names, because its quotas persist. Not tested: entities, such as the default client, for
which Apache Kafka would also throttle the other cases.
"""

from __future__ import annotations

import math
import time
from collections.abc import Mapping
from typing import Any

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, LAST, Case, Cases
from tests.kafka.conformance.client import Answer, Client, Connection, Exchange
from tests.kafka.conformance.records import batch, fill

pytestmark = pytest.mark.extended

cases = Cases()

Entity = Mapping[str, str | None]
EXACT, DEFAULT, ANY = 0, 1, 2
BYTES, CHANGES, CONNECTIONS = "producer_byte_rate", "controller_mutation_rate", "connection_creation_rate"


def entry(entity: Entity, *operations: tuple[str, float | None]) -> dict[str, Any]:
    return {
        "entity": [{"entity_type": kind, "entity_name": name} for kind, name in entity.items()],
        "ops": [{"key": key, "value": value or 0.0, "remove": value is None} for key, value in operations],
    }


def alter(b: Client, v: int, *entries: dict[str, Any], validate_only: bool = False) -> None:
    answer = b.quietly("AlterClientQuotas", v, entries=list(entries), validate_only=validate_only)
    b.note(f"AlterClientQuotas v{v}", in_order(answer))
    b.settle()


def describe(b: Client, v: int, *components: tuple[str, int, str | None], strict: bool = True) -> None:
    """Records only this case's entities."""
    asked = [{"entity_type": kind, "match_type": match_type, "match": match} for kind, match_type, match in components]
    answer = in_order(b.quietly("DescribeClientQuotas", v, components=asked, strict=strict))
    if answer["entries"]:
        answer["entries"] = [each for each in answer["entries"] if b.name("") in str(each["entity"])]
    b.note(f"DescribeClientQuotas v{v}", answer)


def in_order(answer: Answer) -> Answer:
    """Apache Kafka responds in hash order."""
    for each in answer["entries"] or ():
        each["entity"].sort(key=lambda part: part["entity_type"])
        each.get("values", []).sort(key=lambda value: value["key"])
    if answer["entries"]:
        answer["entries"].sort(key=lambda each: str(each["entity"]))
    return answer


@cases("AlterClientQuotas", ALL)
def quotas_are_set_and_removed(b: Client, v: int) -> None:
    user, client_id = b.name("u"), b.name("c")
    alter(b, v, entry({"user": user}, (BYTES, 1e12), ("request_percentage", 12.5)))
    alter(b, v, entry({"user": user, "client-id": client_id}, (BYTES, 2e12)))
    alter(b, v, entry({"user": user, "client-id": None}, (CHANGES, 1000.5)))
    alter(b, v, entry({"user": user}, (BYTES, None), ("consumer_byte_rate", 3e12), (CHANGES, None)))
    alter(b, v, entry({"user": user}, ("consumer_byte_rate", 4e12)), validate_only=True)
    for components in (
        [("user", EXACT, user)],
        [("user", EXACT, user), ("client-id", EXACT, client_id)],
        [("user", EXACT, user), ("client-id", DEFAULT, None)],
        [("user", EXACT, user), ("client-id", ANY, None)],
        [("client-id", EXACT, client_id)],
    ):
        for strict in (True, False):
            describe(b, v, *components, strict=strict)
    describe(b, v, strict=False)
    describe(b, v, strict=True)


@cases("AlterClientQuotas", LAST)
def wrong_quotas(b: Client, v: int) -> None:
    user = {"user": b.name("u")}
    for key, value in (
        (BYTES, 0.0),
        (BYTES, -1.0),
        (BYTES, 0.5),
        (BYTES, 1e30),
        ("request_percentage", -1.0),
        (CONNECTIONS, 1.0),
        ("no.such.key", 1.0),
        ("", 1.0),
    ):
        alter(b, v, entry(user, (key, value)))
    alter(b, v, entry(user, ("no.such.key", None)))
    alter(b, v, entry(user, (BYTES, 1e12), (BYTES, 2e12)))
    alter(b, v, entry(user, (BYTES, 1e12), ("no.such.key", 1.0)))
    describe(b, v, ("user", EXACT, user["user"]))


@cases("AlterClientQuotas", LAST)
def wrong_entities(b: Client, v: int) -> None:
    for entity in ({}, {"user": ""}, {"client-id": ""}, {"group": "g"}, {"": "g"}, {"user": "u", "ip": "10.0.0.1"}):
        alter(b, v, entry(entity, (BYTES, 1e12)))
    for address in ("10.9.9.9", "::1:2", "", "not an address"):
        alter(b, v, entry({"ip": address}, (CONNECTIONS, 1e6)), validate_only=True)
        alter(b, v, entry({"ip": address}, (BYTES, 1e12)), validate_only=True)
    alter(b, v, entry({"ip": "10.9.9.9"}, (CONNECTIONS, 0.5)))
    alter(b, v, entry({"ip": "10.9.9.9"}, (CONNECTIONS, 1e10)))


@cases("AlterClientQuotas", LAST)
def an_entity_twice(b: Client, v: int) -> None:
    entity = {"user": b.name("u")}
    alter(b, v, entry(entity, (BYTES, 1e12)), entry(entity, (BYTES, 2e12)))
    describe(b, v, ("user", EXACT, entity["user"]))


@cases("DescribeClientQuotas", LAST)
def wrong_filters(b: Client, v: int) -> None:
    describe(b, v, ("user", EXACT, None))
    describe(b, v, ("user", DEFAULT, "u"))
    describe(b, v, ("user", ANY, "u"))
    describe(b, v, ("user", 3, None))
    describe(b, v, ("", ANY, None))
    describe(b, v, ("group", ANY, None))
    describe(b, v, ("user", ANY, None), ("user", EXACT, "u"))
    describe(b, v, ("user", ANY, None), ("ip", ANY, None))


# Throttling.

ROUNDED_MS = 100
"""A throttle time that exceeds a whole second by this little is not rounded up."""


def asked_as(b: Client, connection: Connection, client_id: str, api: str, v: int, **values: Any) -> Answer:
    """Sends the request as another client, and returns the response. Its throttle time is compared in seconds, rounded
    up."""
    answer = connection.receive(api, v, connection.send(api, v, values, client_id))
    b.compared.append(Exchange(api, v, "broker", values, answer))
    answer["throttle_time_ms"] = math.ceil((answer["throttle_time_ms"] - ROUNDED_MS) / 1000)
    return answer


@cases("Produce", [9])
def more_than_the_quota(b: Client, v: int) -> None:
    name, _ = b.create()
    client_id, connection = b.name("c"), b.connect()
    alter(b, 1, entry({"client-id": client_id}, (BYTES, 1_000_000.0)))
    data = [{"name": name, "partition_data": [{"index": 0, "records": batch(bytes(4_000_000))}]}]
    for _ in range(3):
        answer = asked_as(b, connection, client_id, "Produce", v, acks=1, timeout_ms=10000, topic_data=data)
        b.note("pause", answer["throttle_time_ms"])


@cases("Fetch", [11])
def more_bytes_than_the_quota(b: Client, v: int) -> None:
    topic = b.create()
    fill(b, topic, *[batch(bytes(900_000))] * 3)
    client_id, connection = b.name("c"), b.connect()
    alter(b, 1, entry({"client-id": client_id}, ("consumer_byte_rate", 100_000.0)))
    partition = {"partition": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}
    topics = [{"topic": topic[0], "topic_id": topic[1], "partitions": [partition]}]
    for _ in range(2):
        answer = asked_as(b, connection, client_id, "Fetch", v, session_epoch=-1, max_bytes=1 << 22, topics=topics)
        got = [len(each["records"]) for asked in answer["responses"] for each in asked["partitions"]]
        b.note("got", (answer["throttle_time_ms"], got))


@cases("CreateTopics", [5, 7])
def more_changes_than_the_quota(b: Client, v: int) -> None:
    client_id, connection = b.name("c"), b.connect()
    alter(b, 1, entry({"client-id": client_id}, (CHANGES, 1.0)))
    for number in range(3):
        topic = {"name": b.name(f"t{number}"), "num_partitions": 6, "replication_factor": 1}
        answer = asked_as(b, connection, client_id, "CreateTopics", v, topics=[topic], timeout_ms=10000)
        b.note("created", (answer["throttle_time_ms"], answer["topics"][0]["error_code"]))


@cases("DeleteTopics", [6])
def more_deletions_than_the_quota(b: Client, v: int) -> None:
    client_id, connection = b.name("c"), b.connect()
    names = [b.create(f"t{number}", partitions=12)[0] for number in range(2)]
    alter(b, 1, entry({"client-id": client_id}, (CHANGES, 1.0)))
    for name in names:
        topics = [{"name": name, "topic_id": bytes(16)}]
        answer = asked_as(b, connection, client_id, "DeleteTopics", v, topics=topics, timeout_ms=10000)
        b.note("deleted", (answer["throttle_time_ms"], answer["responses"][0]["error_code"]))


@cases("CreatePartitions", [3])
def more_partitions_than_the_quota(b: Client, v: int) -> None:
    client_id, connection = b.name("c"), b.connect()
    name, _ = b.create()
    alter(b, 1, entry({"client-id": client_id}, (CHANGES, 1.0)))
    for count in (13, 14):
        topics = [{"name": name, "count": count, "assignments": None}]
        answer = asked_as(b, connection, client_id, "CreatePartitions", v, topics=topics, timeout_ms=10000)
        b.note("added", (answer["throttle_time_ms"], answer["results"][0]["error_code"]))


# Metrics that clients push.


def subscribe(b: Client, client_id: str, metrics: str) -> None:
    settings = {"metrics": metrics, "interval.ms": "500", "match": f"client_id={client_id}"}
    configs = [{"name": key, "value": value, "config_operation": 0} for key, value in settings.items()]
    resource = {"resource_type": 16, "resource_name": b.name("subscription"), "configs": configs}
    b.quietly("IncrementalAlterConfigs", resources=[resource])
    b.settle()


@cases("GetTelemetrySubscriptions", ALL)
def what_is_subscribed_to(b: Client, v: int) -> None:
    client_id, connection = b.name("c"), b.connect()
    subscribe(b, client_id, "org.apache.kafka.")
    for instance_id in (bytes(16), b"an id of 16 byte", b"an id of 16 byte"):
        answer = asked_as(b, connection, client_id, "GetTelemetrySubscriptions", v, client_instance_id=instance_id)
        b.note("it has ids", (any(answer["client_instance_id"]), answer["subscription_id"] != 0))
        del answer["client_instance_id"], answer["subscription_id"]
        b.note("subscription", answer)
    subscribe(b, client_id, "*,a")
    answer = asked_as(b, connection, client_id, "GetTelemetrySubscriptions", v, client_instance_id=b"an id of 16 byte")
    b.note("all", (answer["error_code"], answer["requested_metrics"]))


@cases("PushTelemetry", ALL)
def pushes(b: Client, v: int) -> None:
    client_id, connection = b.name("c"), b.connect()
    subscribe(b, client_id, "*")
    answer = asked_as(b, connection, client_id, "GetTelemetrySubscriptions", 0, client_instance_id=bytes(16))
    instance, subscription = answer["client_instance_id"], answer["subscription_id"]

    def push(told: int = subscription, metrics: bytes = b"", *, wait_s: float = 0.6, **values: Any) -> None:
        values = {"client_instance_id": instance, "subscription_id": told, "metrics": metrics, **values}
        b.note("pushed", asked_as(b, connection, client_id, "PushTelemetry", v, **values))
        time.sleep(wait_s)

    push(wait_s=0)
    push()
    push(subscription ^ 1)
    push(compression_type=9)
    push(metrics=bytes(1 << 21))
    push(client_instance_id=bytes(16))
    push(terminating=True, wait_s=0)
    push()


@cases.parametrize()
def test_client_quotas(case: Case, pair: Pair) -> None:
    pair.compare(case)
