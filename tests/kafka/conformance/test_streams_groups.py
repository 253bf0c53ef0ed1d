"""Streams groups (KIP-1071): members join, get tasks and hand them over; the broker creates internal topics."""

from __future__ import annotations

from typing import Any

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, LAST, Case, Cases
from tests.kafka.conformance.client import Answer, Client
from tests.kafka.conformance.groups import alone, values_of_join
from tests.kafka.conformance.test_consumer_groups import topic_to_read

pytestmark = pytest.mark.extended

cases = Cases()

Values = dict[str, Any]
API = "StreamsGroupHeartbeat"
ROLES = "active_tasks", "standby_tasks", "warmup_tasks"
GROUP_RESOURCE = 32


def beat(b: Client, v: int, member: str, epoch: int, *, group: str = "g", **values: Any) -> Answer:
    return b.ask(API, v, group_id=b.name(group), member_id=member, member_epoch=epoch, **values)


def joins(b: Client, v: int, member: str, *subtopologies: Values, epoch: int = 0, **values: Any) -> Answer:
    topology = {"epoch": epoch, "subtopologies": list(subtopologies)}
    wanted = {"rebalance_timeout_ms": 30000, "topology": topology, "process_id": member, **holding()}
    return beat(b, v, member, 0, **{**wanted, **values})


def reading(*topics: str, name: str = "0", **values: Any) -> Values:
    return {"subtopology_id": name, "source_topics": list(topics), **values}


def holding(*active: int) -> Values:
    tasks = [{"subtopology_id": "0", "partitions": list(active)}] if active else []
    return {"active_tasks": tasks, "standby_tasks": [], "warmup_tasks": []}


def follows(b: Client, v: int, member: str, told: Answer) -> Answer:
    """Reports the tasks of an answer."""
    return beat(b, v, member, told["member_epoch"], **{role: told[role] for role in ROLES})


def described(b: Client, v: int, *groups: str) -> Answer:
    return b.ask("StreamsGroupDescribe", v, group_ids=[b.name(each) for each in groups])


def configure(b: Client, settings: dict[str, str]) -> None:
    configs = [{"name": f"streams.{name}", "value": value} for name, value in settings.items()]
    resource = {"resource_type": GROUP_RESOURCE, "resource_name": b.name("g"), "configs": configs}
    b.ask("IncrementalAlterConfigs", 1, resources=[resource])
    b.settle()


@cases(API, ALL)
def one_member(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b, partitions=2)
    joined = joins(b, v, "m", reading(topic))
    follows(b, v, "m", joined)
    joins(b, v, "m", reading(topic))
    described(b, v, "g")
    b.ask("DescribeGroups", 6, groups=[b.name("g")])
    b.ask("JoinGroup", 9, **values_of_join(b.name("g")))
    b.ask("DeleteGroups", 2, groups_names=[b.name("g")])
    beat(b, v, "m", -1)
    described(b, v, "g")
    b.ask("DeleteGroups", 2, groups_names=[b.name("g")])
    described(b, v, "g")
    beat(b, v, "m", joined["member_epoch"])


@cases(API, ALL)
def two_members_share_tasks_and_copies(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b, partitions=4)
    changelog, _ = topic_to_read(b, "changelog", partitions=4)
    configure(b, {"num.standby.replicas": "1"})
    stateful = reading(topic, state_changelog_topics=[{"name": changelog}])
    first = joins(b, v, "a", stateful)
    second = joins(b, v, "b", stateful)
    described(b, v, "g")
    told = follows(b, v, "a", first)
    follows(b, v, "b", second)
    follows(b, v, "a", told)
    follows(b, v, "b", second)
    described(b, v, "g")
    beat(b, v, "a", -1, shutdown_application=True)
    beat(b, v, "b", second["member_epoch"])


@cases(API, LAST)
def endpoints(b: Client, v: int) -> None:
    wide, narrow = topic_to_read(b, partitions=2)[0], topic_to_read(b, "u")[0]
    both = reading(wide, narrow)
    first = joins(b, v, "a", both, user_endpoint={"host": "a", "port": 1})
    joins(b, v, "b", both, user_endpoint={"host": "b", "port": 2})
    for known in (1, 2):
        beat(b, v, "a", first["member_epoch"], endpoint_information_epoch=known)


@cases(API, ALL)
def internal_topics(b: Client, v: int) -> None:
    wide, narrow = topic_to_read(b, partitions=3)[0], topic_to_read(b, "u", partitions=2)[0]
    again, changelog = b.name("again"), b.name("changelog")
    join = reading(
        narrow,
        name="1",
        repartition_source_topics=[{"name": again}],
        state_changelog_topics=[{"name": changelog, "topic_configs": [{"key": "cleanup.policy", "value": "compact"}]}],
        copartition_groups=[{"source_topics": [0], "repartition_source_topics": [0]}],
    )
    topology = {"subtopologies": [reading(wide, repartition_sink_topics=[again]), join]}
    joining = {"group_id": b.name("g"), "member_id": "m", "rebalance_timeout_ms": 30000, "topology": topology}
    epoch = b.quietly(API, v, **joining, **holding())["member_epoch"]  # Apache Kafka names the topics in any order.
    b.await_topic(again, 2)
    b.await_topic(changelog, 2)
    b.settle()
    beat(b, v, "m", epoch)
    described(b, v, "g")
    asked = {"resource_type": 2, "resource_name": changelog, "configuration_keys": ["cleanup.policy"]}
    b.ask("DescribeConfigs", 4, resources=[asked])


@cases(API, LAST)
def an_internal_topic_that_cannot_be_created(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b)
    logged = reading(topic, state_changelog_topics=[{"name": b.name("changelog"), "replication_factor": 3}])
    epoch = joins(b, v, "m", logged)["member_epoch"]
    b.settle()
    (status,) = b.quietly(API, group_id=b.name("g"), member_id="m", member_epoch=epoch)["status"]
    b.note("the status", (status["status_code"], status["status_detail"].partition(" (")[0]))


@cases(API, ALL)
def topics_that_do_not_fit(b: Client, v: int) -> None:
    wide, narrow = topic_to_read(b, partitions=3)[0], topic_to_read(b, "u", partitions=2)[0]
    joined: Values = {"copartition_groups": [{"source_topics": [0], "repartition_source_topics": [0]}]}
    for group, subtopology in {
        "missing": reading(*(b.name(f"missing{number}") for number in range(5))),
        "unequal": reading(wide, narrow, copartition_groups=[{"source_topics": [0, 1]}]),
        "fixed": reading(wide, repartition_source_topics=[{"name": b.name("again"), "partitions": 2}], **joined),
        "existing": reading(wide, state_changelog_topics=[{"name": narrow}]),
    }.items():
        joins(b, v, "m", subtopology, group=group)
        described(b, v, group)


@cases(API, LAST)
def a_join_beside_topics_of_given_sizes(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b, partitions=3)
    joined, others = (
        [{"name": b.name(each)} for each in "rs"],
        [{"name": b.name(f"n{n}"), "partitions": n} for n in (2, 4)],
    )
    subtopologies = [
        reading(topic, repartition_sink_topics=[each["name"] for each in (*joined, *others)]),
        reading(name="1", repartition_source_topics=joined, copartition_groups=[{"repartition_source_topics": [0, 1]}]),
        reading(name="2", repartition_source_topics=others),
    ]
    joining = {"group_id": b.name("g"), "member_id": "m", "rebalance_timeout_ms": 30000, **holding()}
    statuses = b.quietly(API, v, **joining, topology={"subtopologies": subtopologies})["status"]
    b.note("the statuses", sorted(each["status_code"] for each in statuses))
    b.settle()


@cases(API, ALL)
def refused(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b)
    for subtopology in (
        reading(),
        reading("__consumer_offsets"),
        reading("no name"),
        reading(topic, source_topic_regex=["t.*"]),
        reading(topic, state_changelog_topics=[{"name": b.name("changelog"), "partitions": 1}]),
        reading(topic, repartition_source_topics=[{"name": b.name("again")}]),
    ):
        joins(b, v, "m", subtopology)
    joins(b, v, "m", reading(topic), rebalance_timeout_ms=-1)
    joins(b, v, "m", reading(topic), **holding(0))
    epoch = joins(b, v, "m", reading(topic), epoch=1)["member_epoch"]
    for other in (-3, -2, epoch - 1, epoch + 1):
        beat(b, v, "m", other)
    beat(b, v, "n", epoch)
    beat(b, v, "m", epoch, active_tasks=[])
    beat(b, v, "m", epoch, **holding(1))
    for topology_epoch in (1, 2, 0):
        joins(b, v, "n", reading(topic, name="other"), epoch=topology_epoch)


@cases(API, LAST)
def nonsense_in_a_topology(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b)
    joins(b, v, "m", reading(topic), reading(topic))
    joins(b, v, "m", reading(topic, copartition_groups=[{"source_topics": [1]}]))
    joins(b, v, "m", reading(topic), epoch=-1)


@cases(API, LAST)
def an_endpoint_without_source_topics(b: Client, v: int) -> None:
    joins(b, v, "m", reading(b.name("missing")), user_endpoint={"host": "a", "port": 1})


@cases(API, LAST)
def a_lost_answer(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b)
    joins(b, v, "a", reading(topic))
    epoch = joins(b, v, "b", reading(topic))["member_epoch"]
    beat(b, v, "a", -1)
    for _ in range(2):
        beat(b, v, "b", epoch, **holding())


@cases(API, LAST)
def a_static_member_joins_twice(b: Client, v: int) -> None:
    subtopology = reading(topic_to_read(b)[0])
    for _ in range(2):
        joins(b, v, "a", subtopology, instance_id="i")


@cases(API, ALL)
def static_members_and_a_full_group(b: Client, v: int) -> None:
    subtopology = reading(topic_to_read(b)[0])
    epoch = joins(b, v, "a", subtopology, instance_id="i")["member_epoch"]
    joins(b, v, "b", subtopology, instance_id="i")
    beat(b, v, "b", epoch, instance_id="i")
    beat(b, v, "a", epoch, instance_id="j")
    beat(b, v, "a", -2, instance_id="i")
    described(b, v, "g")
    joins(b, v, "b", subtopology, instance_id="i", process_id="a")
    for member in "cde":
        joins(b, v, member, subtopology)
    beat(b, v, "b", -1, instance_id="i")


@cases(API, ALL)
def settings_of_the_group(b: Client, v: int) -> None:
    subtopology = reading(topic_to_read(b)[0])
    configure(
        b,
        {
            "initial.rebalance.delay.ms": "600000",
            "heartbeat.interval.ms": "7000",
            "task.offset.interval.ms": "20000",
            "acceptable.recovery.lag": "5",
        },
    )
    joins(b, v, "m", subtopology)
    described(b, v, "g")
    configure(b, {"rack.aware.assignment.tags": "zone,rack"})
    tags = [{"key": "zone", "value": "a"}]
    statuses = b.quietly(API, v, group_id=b.name("g"), member_id="m", member_epoch=1, client_tags=tags)["status"]
    b.note("the statuses", [(each["status_code"], each["status_detail"].partition(". ")[0]) for each in statuses])


@cases(API, LAST)
def offsets_of_members(b: Client, v: int) -> None:
    topic, topic_id = topic_to_read(b)
    epoch = joins(b, v, "m", reading(topic))["member_epoch"]
    joins(b, v, "n", reading(topic))
    later = beat(b, v, "m", epoch)["member_epoch"]
    topics = [{"name": topic, "topic_id": topic_id, "partitions": [{"partition_index": 0, "committed_offset": 1}]}]
    asking = [("m", each) for each in (epoch - 1, epoch, later, later + 1)] + [("n", epoch), ("o", later), ("", -1)]
    for member, of_epoch in asking:
        named = {"group_id": b.name("g"), "member_id": member}
        for version in (8, 9):
            b.ask("OffsetCommit", version, **named, generation_id_or_member_epoch=of_epoch, topics=topics)
        b.ask("OffsetFetch", 9, groups=[{**named, "member_epoch": of_epoch, "topics": None}])
    b.ask("OffsetDelete", 0, group_id=b.name("g"), topics=[{"name": topic, "partitions": [{"partition_index": 0}]}])


@cases(API, LAST)
def groups_of_other_kinds(b: Client, v: int) -> None:
    subtopology = reading(topic_to_read(b)[0])
    member = alone(b, b.name("g"))
    joins(b, v, "m", subtopology)
    described(b, v, "g")
    b.ask("LeaveGroup", 5, group_id=b.name("g"), members=[{"member_id": member["member_id"]}])
    joins(b, v, "m", subtopology)
    beat(b, v, "m", -1)
    consumer = {"member_id": "c", "rebalance_timeout_ms": 1, "subscribed_topic_names": [], "topic_partitions": []}
    b.ask("ConsumerGroupHeartbeat", 1, group_id=b.name("g"), **consumer)
    alone(b, b.name("g"))
    described(b, v, "g")


@cases("StreamsGroupDescribe", ALL)
def unknown_groups(b: Client, v: int) -> None:
    described(b, v, "unknown", "unknown")
    b.ask("StreamsGroupDescribe", v, group_ids=[""])


@cases.parametrize()
def test_streams_groups(case: Case, pair: Pair) -> None:
    pair.compare(case)
