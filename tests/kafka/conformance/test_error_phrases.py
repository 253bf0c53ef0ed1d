"""Programs recognize some errors by a phrase, and compare lists of quotas. The other cases ignore wording and order."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from itertools import combinations

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.client import Client

pytestmark = pytest.mark.extended

TOPIC, BROKER, CLIENT_METRICS, GROUP = 2, 4, 16, 32
QUOTAS = ("producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate")
BAD_SETTINGS = [
    (TOPIC, "retention.days", "3", "Unknown topic config name: retention.days"),
    (TOPIC, "retention.ms", "x", "Invalid value x for configuration retention.ms: "),
    (TOPIC, "retention.ms", "-2", "Invalid value -2 for configuration retention.ms: "),
    (TOPIC, "preallocate", "no", "Invalid value no for configuration preallocate: "),
    (TOPIC, "min.cleanable.dirty.ratio", "x", "Invalid value x for configuration min.cleanable.dirty.ratio: "),
    (TOPIC, "cleanup.policy", "keep", "Invalid value keep for configuration cleanup.policy: "),
    (BROKER, "log.retention.ms", "x", "Invalid value x for configuration log.retention.ms: "),
    (GROUP, "no.such.key", "1", "Unknown group config name: no.such.key"),
    (GROUP, "share.isolation.level", "x", "Invalid value x for configuration share.isolation.level: "),
    (CLIENT_METRICS, "no.such.key", "1", "Unknown client metrics configuration: no.such.key"),
    (CLIENT_METRICS, "interval.ms", "x", "Invalid value x for configuration interval.ms: "),
]


@pytest.fixture(params=["kafka", "ours"])
def b(pair: Pair, request: pytest.FixtureRequest) -> Iterator[Client]:
    with closing(Client(getattr(pair, request.param).broker, request.node.name)) as client:
        yield client


def creation_error(b: Client, name: str, replicas: int = 1, configs=()) -> str:
    topic = {"name": name, "num_partitions": 1, "replication_factor": replicas, "configs": list(configs)}
    return b.quietly("CreateTopics", topics=[topic])["topics"][0]["error_message"]


def test_bad_settings_by_every_route(b: Client) -> None:
    topic, _ = b.create()
    for kind, key, value, phrase in BAD_SETTINGS:
        configs = [{"name": key, "value": value}]
        resource = {"resource_type": kind, "resource_name": "1" if kind == BROKER else topic, "configs": configs}
        for api in ("AlterConfigs", "IncrementalAlterConfigs"):
            (result,) = b.quietly(api, resources=[resource], validate_only=True)["responses"]
            assert phrase in result["error_message"], api
        if kind == TOPIC:
            assert phrase in creation_error(b, b.name("new"), configs=configs)


def test_bad_topic_names(b: Client) -> None:
    for name in ("b c", "", "..", "x" * 250):
        assert creation_error(b, name).startswith("Topic name is invalid: ")
    described = b.quietly("DescribeConfigs", resources=[{"resource_type": TOPIC, "resource_name": "b c"}])
    assert described["results"][0]["error_message"].startswith("Topic name is invalid: ")


def test_too_many_replicas(b: Client) -> None:
    assert creation_error(b, b.name("new"), replicas=3).startswith("Unable to replicate the partition 3 time(s): ")


def test_a_partition_count_that_is_no_increase(b: Client) -> None:
    topic, _ = b.create(partitions=2)
    wanted = ({"name": topic, "count": count, "assignments": None} for count in (2, 1))
    same, fewer = (b.quietly("CreatePartitions", topics=[each], timeout_ms=60_000)["results"][0] for each in wanted)
    assert same["error_message"] == "Topic already has 2 partition(s)."
    assert "currently has 2 partition(s)" in fewer["error_message"]
    assert "1 would not be an increase" in fewer["error_message"]


def quota_orders(b: Client) -> dict[str, list[str]]:
    """Sets each combination of quotas, and returns the order of the entity's types and keys in its description."""
    entries = [
        {
            "entity": [
                {"entity_type": "user", "entity_name": b.name("-".join(keys))},
                {"entity_type": "client-id", "entity_name": b.name("client")},
            ],
            "ops": [{"key": key, "value": 1e9} for key in keys],
        }
        for count in (2, 3, 4)
        for keys in combinations(QUOTAS, count)
    ]
    b.quietly("AlterClientQuotas", entries=entries)
    b.settle()
    wanted = [{"entity_type": "client-id", "match_type": 0, "match": b.name("client")}]
    found = b.quietly("DescribeClientQuotas", components=wanted)["entries"]
    assert len(found) == len(entries)
    return {str(each["entity"]): [value["key"] for value in each["values"]] for each in found}


def test_quotas_are_in_kafkas_order(pair: Pair) -> None:
    with closing(Client(pair.kafka.broker, "order")) as kafka, closing(Client(pair.ours.broker, "order")) as ours:
        assert quota_orders(ours) == quota_orders(kafka)
