"""The resources of version 3. `test_logins.py` has the ACLs."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from tests.features.rest.proxy import Proxy
from tests.support.waiting import wait_until

Unique = Callable[[str], str]


def _links(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        yield from (value[key] for key in ("self", "related") if key in value)
    for each in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        yield from _links(each)


def _fields(resource: dict[str, Any], *names: str) -> tuple[Any, ...]:
    return tuple(resource[name] for name in names)


def test_every_link_leads_to_its_resource(proxy: Proxy, unique: Unique) -> None:
    topic, group = proxy.topic(unique("t")), unique("g")
    proxy.write(topic, 1)
    consumer = proxy.consumer(group, topic)
    consumer.values(1)
    consumer.commit()
    kinds, seen, waiting = set(), set(), [f"{proxy.url}/v3/clusters"]
    while waiting:
        url = waiting.pop()
        # A partition that is not moving has no reassignment, and this cluster has no authorizer.
        if url in seen or url.endswith("/acls") or (url.endswith("/reassignment") and "/-/" not in url):
            continue
        seen.add(url)
        answer = proxy.ask("GET", url)
        assert (answer.status, answer.content_type, answer.json["metadata"]["self"]) == (200, "application/json", url)
        kinds.add(answer.json["kind"].removeprefix("Kafka").removesuffix("List"))
        data = answer.json.get("data", [answer.json])
        waiting += _links([each for each in data if each.get("topic_name", topic) == topic][:3])
    consumer.delete()
    assert kinds == {
        *("Cluster", "ClusterConfig", "Broker", "BrokerConfig", "Topic", "TopicConfig", "Partition", "Replica"),
        *("Reassignment", "ConsumerGroup", "ConsumerGroupLagSummary", "Consumer", "ConsumerAssignment", "ConsumerLag"),
    }


def test_the_cluster_and_its_broker_are_described(proxy: Proxy) -> None:
    cluster = proxy.cluster()
    (broker,) = proxy.get(f"{cluster}/brokers")["data"]
    assert f"{broker['host']}:{broker['port']}".replace("localhost", "127.0.0.1") == proxy.bootstrap
    assert broker["metadata"]["resource_name"] == f"crn:///kafka={broker['cluster_id']}/broker={broker['broker_id']}"
    for path in ("/v3/clusters/other", "/v3/clusters/other/topics", f"{cluster}/brokers/77", f"{cluster}/nothing"):
        assert proxy.ask("GET", path).error == (404, 404)
    assert proxy.ask("PUT", f"{cluster}/topics").error == (405, 405)
    assert proxy.ask("GET", f"{cluster}/acls").error == (400, 40002)


def test_a_topic_is_created_changed_and_deleted(proxy: Proxy, unique: Unique) -> None:
    topics, name = f"{proxy.cluster()}/topics", unique("t")
    wish = {"topic_name": name, "partitions_count": 2, "configs": [{"name": "retention.ms", "value": 86400000}]}
    assert proxy.done("POST", topics, wish | {"validate_only": True})["partitions_count"] == 2
    assert proxy.ask("GET", f"{topics}/{name}").error == (404, 40403)
    created = proxy.done("POST", topics, wish, 201)
    assert _fields(created, "topic_name", "partitions_count", "replication_factor") == (name, 2, 1)
    wait_until(lambda: created in proxy.get(topics)["data"], "the topic is listed")
    assert proxy.ask("POST", topics, wish).error == (400, 40002)
    assert proxy.done("PATCH", f"{topics}/{name}", {"partitions_count": 3})["partitions_count"] == 3
    assert proxy.ask("PATCH", f"{topics}/{name}", {"partitions_count": 1}).error == (400, 40002)
    proxy.write(name, 1, partition=1)
    assert _fields(proxy.get(f"{topics}/{name}/partitions/1/offset"), "earliest_offset", "latest_offset") == (0, 1)
    assert proxy.ask("GET", f"{topics}/{name}/partitions/3").error == (404, 404)
    assert proxy.ask("GET", f"{topics}/{name}/partitions/3/offset").error == (404, 40402)
    proxy.done("DELETE", f"{topics}/{name}", status=204)
    wait_until(lambda: proxy.ask("DELETE", f"{topics}/{name}").error == (404, 40403), "the topic is gone")


def test_invalid_topics_are_rejected(proxy: Proxy) -> None:
    topics = f"{proxy.cluster()}/topics"
    assert proxy.ask("POST", topics, {"topic_name": "no name"}).error == (422, 42206)
    for wish in (
        {"topic_name": "t", "replication_factor": 2},
        {"topic_name": "t", "partitions_count": 0},
        {"topic_name": "t", "replicas_assignments": {"0": [77]}},
        {"topic_name": "t", "configs": [{"name": "other", "value": "1"}]},
    ):
        assert proxy.ask("POST", topics, wish).error == (400, 40002)
    for malformed in ({}, {"topic_name": "t", "partitions_count": 2**31}, {"topic_name": "t" * 40_000}):
        assert proxy.ask("POST", topics, malformed).status in (400, 422)


def test_configs_are_read_and_changed(proxy: Proxy, unique: Unique) -> None:
    cluster = proxy.cluster()
    configs = f"{cluster}/topics/{proxy.topic(unique('t'), 1, {'cleanup.policy': 'compact'})}/configs"

    def becomes(path: str, value: str, source: str) -> None:
        def is_so() -> bool:
            found = proxy.ask("GET", path).json
            return (found.get("value"), found.get("source")) == (value, source)

        wait_until(is_so, f"{path} is {value}")

    changes = [{"name": "cleanup.policy", "operation": "DELETE"}, {"name": "compression.type", "value": "gzip"}]
    proxy.done("POST", f"{configs}:alter", {"data": changes, "validate_only": True}, 204)
    becomes(f"{configs}/cleanup.policy", "compact", "DYNAMIC_TOPIC_CONFIG")
    proxy.done("POST", f"{configs}:alter", {"data": changes}, 204)
    becomes(f"{configs}/cleanup.policy", "delete", "DEFAULT_CONFIG")
    becomes(f"{configs}/compression.type", "gzip", "DYNAMIC_TOPIC_CONFIG")
    assert proxy.ask("PUT", f"{configs}/retention.ms", {"value": "long"}).error == (400, 40002)
    assert proxy.ask("PUT", f"{configs}/retention.ms", {"vaule": "1"}).error == (422, 422)
    assert [proxy.ask(each, f"{configs}/other", {"value": 1}).error for each in ("GET", "PUT")] == [(404, 404)] * 2
    (broker,) = proxy.get("/brokers")["brokers"]
    for path, source in (("broker-configs", "DYNAMIC_DEFAULT"), (f"brokers/{broker}/configs", "DYNAMIC")):
        proxy.done("PUT", f"{cluster}/{path}/message.max.bytes", {"value": "2000000"}, 204)
        becomes(f"{cluster}/{path}/message.max.bytes", "2000000", f"{source}_BROKER_CONFIG")
        proxy.done("DELETE", f"{cluster}/{path}/message.max.bytes", status=204)
    becomes(f"{configs}/max.message.bytes", "1048588", "DEFAULT_CONFIG")


def test_groups_and_lags_are_described(proxy: Proxy, unique: Unique) -> None:
    topic, group = proxy.topic(unique("t"), 2), unique("g")
    path = f"{proxy.cluster()}/consumer-groups/{group}"
    assert [proxy.ask("GET", path + each).error for each in ("", "/lags", "/lag-summary")] == [(404, 404)] * 3
    proxy.write(topic, 1, 2, 3, partition=0)
    proxy.write(topic, *range(10), partition=1)
    consumer = proxy.consumer(group, topic, name="reader")
    consumer.commit({"offsets": [{"topic": topic, "partition": each, "offset": 0} for each in (0, 1)]})
    assert _fields(proxy.get(path), "state", "type", "partition_assignor") == ("STABLE", "CLASSIC", "range")
    lags = proxy.get(f"{path}/lags")["data"]
    names: tuple[str, ...] = ("partition_id", "current_offset", "log_end_offset", "lag", "client_id")
    assert [_fields(each, *names) for each in lags] == [(1, 1, 10, 9, "reader"), (0, 1, 3, 2, "reader")]
    names = ("max_lag", "total_lag", "max_lag_partition_id", "max_lag_consumer_id")
    assert _fields(proxy.get(f"{path}/lag-summary"), *names) == (9, 11, 1, lags[0]["consumer_id"])
    consumer.delete()
    assert _fields(proxy.get(f"{path}/lag-summary"), *names) == (9, 11, 1, "")
