"""Consumer groups of the new protocol (KIP-848): members join, share, leave and come back; groups are described."""

from __future__ import annotations

from typing import Any

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, ENDS, LAST, Case, Cases
from tests.kafka.conformance.client import Answer, Client
from tests.kafka.conformance.groups import alone, values_of_join
from tests.kafka.conformance.inventory import UNKNOWN_ID, UNKNOWN_INDEX, UNKNOWN_NAME
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

cases = Cases()

OTHER_TOPIC = "no.such.topic"


def topic_to_read(b: Client, what: str = "t", *, partitions: int = 1) -> tuple[str, bytes]:
    """A topic that the group coordinator knows: Apache Kafka's learns of it after the partitions' leader does."""
    topic = b.create(what, partitions=partitions)
    b.settle()
    return topic


def beat(b: Client, v: int, member: str, epoch: int, *, group: str = "g", **values: Any) -> Answer:
    return b.ask("ConsumerGroupHeartbeat", v, group_id=b.name(group), member_id=member, member_epoch=epoch, **values)


def joins(b: Client, v: int, member: str, *topics: str, **values: Any) -> Answer:
    wanted = {"rebalance_timeout_ms": 30000, "subscribed_topic_names": list(topics), "topic_partitions": []}
    return beat(b, v, member, 0, **{**wanted, **values})


def owned(topic_id: bytes, *partitions: int) -> list[dict[str, Any]]:
    return [{"topic_id": topic_id, "partitions": list(partitions)}]


def described(b: Client, v: int, *groups: str) -> Answer:
    return b.ask("ConsumerGroupDescribe", v, group_ids=[b.name(each) for each in groups])


@cases("ConsumerGroupHeartbeat", ALL)
def one_member(b: Client, v: int) -> None:
    topic, topic_id = topic_to_read(b, partitions=2)
    joined = joins(b, v, "" if v == 0 else "m", topic)
    member, epoch = joined["member_id"], joined["member_epoch"]
    beat(b, v, member, epoch)
    beat(b, v, member, epoch, topic_partitions=owned(topic_id, 0, 1))
    beat(
        b,
        v,
        member,
        epoch,
        rebalance_timeout_ms=30000,
        subscribed_topic_names=[topic],
        topic_partitions=owned(topic_id, 0, 1),
    )
    described(b, v, "g")
    b.ask("ListGroups", 5, states_filter=["stable"], types_filter=["consumer"])["groups"].clear()
    beat(b, v, member, -1)
    described(b, v, "g")
    b.ask("DeleteGroups", 2, groups_names=[b.name("g")])
    described(b, v, "g")


@cases("ConsumerGroupHeartbeat", ENDS)
def two_members_share(b: Client, v: int) -> None:
    topic, topic_id = topic_to_read(b, partitions=4)
    first = joins(b, v, "a", topic)["member_epoch"]
    second = joins(b, v, "b", topic)["member_epoch"]
    described(b, v, "g")
    told = beat(b, v, "a", first)
    kept = told["assignment"]["topic_partitions"][0]["partitions"]
    beat(b, v, "b", second)
    beat(b, v, "a", first, topic_partitions=owned(topic_id, *kept))
    beat(b, v, "b", second)
    described(b, v, "g")


@cases("ConsumerGroupHeartbeat", [1])
def a_static_consumer_joins_twice(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b)
    for _ in range(2):
        joins(b, v, "a", topic, instance_id="i")


@cases("ConsumerGroupHeartbeat", ENDS)
def static_members(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b, partitions=2)
    epoch = joins(b, v, "a", topic, instance_id="i")["member_epoch"]
    joins(b, v, "b", topic, instance_id="i")
    beat(b, v, "b", epoch, instance_id="i")
    beat(b, v, "a", epoch, instance_id="j")
    beat(b, v, "a", -2, instance_id="i")
    described(b, v, "g")
    joins(b, v, "b", topic, instance_id="i")
    beat(b, v, "a", -1, instance_id="i")
    beat(b, v, "b", -1, instance_id="i")


@cases("ConsumerGroupHeartbeat", ALL)
def refused(b: Client, v: int) -> None:
    topic, topic_id = topic_to_read(b)
    beat(b, v, "", 1)
    beat(b, v, "", -1)
    b.ask("ConsumerGroupHeartbeat", v, group_id="", member_id="m")
    for field in ("instance_id", "rack_id", "server_assignor"):
        joins(b, v, "m", topic, **{field: ""})
        joins(b, v, "m", topic, **{field: " "})
    for epoch in (-2, -3):
        beat(b, v, "m", epoch)
    joins(b, v, "m", topic, rebalance_timeout_ms=-1)
    joins(b, v, "m", topic, topic_partitions=None)
    joins(b, v, "m", topic, topic_partitions=owned(topic_id, 0))
    joins(b, v, "m", subscribed_topic_names=None)
    joins(b, v, "m", topic, server_assignor="mine")
    b.ask("ConsumerGroupHeartbeat", v, group_id=UNKNOWN_NAME, member_id=UNKNOWN_NAME, member_epoch=1)
    b.ask("ConsumerGroupHeartbeat", v, group_id=UNKNOWN_NAME, member_id=UNKNOWN_NAME, member_epoch=-1)


@cases("ConsumerGroupHeartbeat", ALL)
def epochs(b: Client, v: int) -> None:
    topic, topic_id = topic_to_read(b)
    epoch = joins(b, v, "m", topic)["member_epoch"]
    beat(b, v, "other", epoch)
    beat(b, v, "m", epoch + 1)
    beat(b, v, "m", epoch - 1)
    beat(b, v, "m", epoch, topic_partitions=owned(UNKNOWN_ID, UNKNOWN_INDEX))
    beat(b, v, "m", epoch, topic_partitions=owned(topic_id))
    again = beat(b, v, "m", epoch, subscribed_topic_names=[topic, OTHER_TOPIC])["member_epoch"]
    beat(b, v, "m", epoch, topic_partitions=owned(topic_id, 0))
    beat(b, v, "m", epoch, topic_partitions=owned(topic_id, 0, 1))
    beat(b, v, "m", again)


@cases("ConsumerGroupHeartbeat", ALL)
def no_topics(b: Client, v: int) -> None:
    joins(b, v, "m")
    joins(b, v, "n", OTHER_TOPIC, rack_id="r")
    described(b, v, "g")


@cases("ConsumerGroupHeartbeat", ENDS)
def a_full_group(b: Client, v: int) -> None:
    for member in "abcd":
        joins(b, v, member, OTHER_TOPIC)
    joins(b, v, "a", OTHER_TOPIC)


@cases("ConsumerGroupHeartbeat", ENDS)
def assignors(b: Client, v: int) -> None:
    topic, _ = topic_to_read(b, partitions=3)
    for member, assignor in (("a", "range"), ("b", "uniform"), ("c", "range")):
        joins(b, v, member, topic, server_assignor=assignor)
    described(b, v, "g")


@cases("ConsumerGroupHeartbeat", LAST)
def patterns(b: Client, v: int) -> None:
    names = [topic_to_read(b, name)[0] for name in ("topic", "other")]
    pattern = names[0].replace(".", "\\.")[:-1] + "[a-c]"
    values = {"subscribed_topic_names": None, "subscribed_topic_regex": pattern}
    epoch = joins(b, v, "m", **values)["member_epoch"]
    wait_until(
        lambda: b.quietly("ConsumerGroupDescribe", group_ids=[b.name("g")])["groups"][0]["group_epoch"] > epoch,
        "the pattern is resolved",
    )
    beat(b, v, "m", epoch)
    described(b, v, "g")
    joins(b, v, "n", subscribed_topic_names=None, subscribed_topic_regex="[a")
    joins(b, v, "n", subscribed_topic_names=None, subscribed_topic_regex="")


@cases("ConsumerGroupHeartbeat", LAST)
def offsets_of_members(b: Client, v: int) -> None:
    topic, topic_id = topic_to_read(b)
    epoch = joins(b, v, "m", topic)["member_epoch"]

    def commit(version: int, member: str, of_epoch: int) -> None:
        row = {"partition_index": 0, "committed_offset": 1}
        b.ask(
            "OffsetCommit",
            version,
            group_id=b.name("g"),
            member_id=member,
            generation_id_or_member_epoch=of_epoch,
            topics=[{"name": topic, "topic_id": topic_id, "partitions": [row]}],
        )

    def fetch(member: str | None, of_epoch: int) -> None:
        group = {"group_id": b.name("g"), "member_id": member, "member_epoch": of_epoch, "topics": None}
        b.ask("OffsetFetch", 9, groups=[group])

    for version in (8, 9, 10):
        commit(version, "m", epoch)
    for member, of_epoch in (("m", epoch - 1), ("m", epoch + 1), ("n", epoch), ("", -1)):
        commit(9, member, of_epoch)
        fetch(member, of_epoch)
    fetch("m", epoch)
    fetch(None, -1)
    b.ask("OffsetDelete", 0, group_id=b.name("g"), topics=[{"name": topic, "partitions": [{"partition_index": 0}]}])


@cases("ConsumerGroupHeartbeat", ENDS)
def a_classic_group_becomes_a_consumer_group(b: Client, v: int) -> None:
    alone(b, b.name("connect"), protocol_type="connect", protocols=[{"name": "x", "metadata": b""}])
    joins(b, v, "m", OTHER_TOPIC, group="connect")
    member = alone(b, b.name("g"), assignment=b"", protocols=[{"name": "range", "metadata": b"\0\0" + bytes(8)}])
    joins(b, v, "m", OTHER_TOPIC)
    described(b, v, "g")
    beats = {"group_id": b.name("g"), "generation_id": member["generation_id"], "member_id": member["member_id"]}
    b.ask("Heartbeat", 4, **beats)
    again = b.ask(
        "JoinGroup",
        9,
        **values_of_join(
            b.name("g"),
            member_id=member["member_id"],
            protocols=[{"name": "range", "metadata": b"\0\0" + bytes(8)}],
        ),
    )
    beats["generation_id"] = again["generation_id"]
    b.ask("SyncGroup", 5, **beats)
    b.ask("Heartbeat", 4, **beats)
    beat(b, v, "m", -1)


@cases("ConsumerGroupDescribe", ALL)
def describing(b: Client, v: int) -> None:
    alone(b, b.name("classic"))
    described(b, v, "classic")
    described(b, v, "unknown", "unknown")
    described(b, v)
    b.ask("ConsumerGroupDescribe", v, group_ids=[""])
    joins(b, v, "m", OTHER_TOPIC)
    b.ask("ConsumerGroupDescribe", v, group_ids=[b.name("g")], include_authorized_operations=True)
    b.ask("DescribeGroups", 6, groups=[b.name("g")])
    b.ask("DescribeGroups", 5, groups=[b.name("g")])


@cases.parametrize()
def test_consumer_groups(case: Case, pair: Pair) -> None:
    pair.compare(case)
