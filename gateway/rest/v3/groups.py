"""The API v3 calls that describe consumer groups, their members and their lag."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from client.coordinators import list_completely
from client.errors import RefusedError
from client.groups import CLASSIC, CONSUMER, DEAD, Group, describe_group, list_groups
from client.lag import describe_lag
from gateway.http.api import ApiError
from gateway.rest.callers import Call
from gateway.rest.errors import NOT_FOUND
from gateway.rest.v3.resources import Cluster, Handler, Resource, listed, one_of
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.errors import ErrorCode

GROUPS: Final = "consumer-groups"


def _find_group(call: Call, name: str) -> Group | None:
    try:
        group = describe_group(call.client, name)
    except RefusedError as error:
        if error.code in (ErrorCode.GROUP_ID_NOT_FOUND, ErrorCode.INVALID_GROUP_ID):
            return None
        raise
    return None if group.state == DEAD else group


def _group_in_path(call: Call) -> Group:
    group = _find_group(call, call.name("group"))
    if group is None:
        raise ApiError(NOT_FOUND, f"Consumer group {call.name('group')} could not be found.")
    return group


def _group(cluster: Cluster, group: Group) -> Resource:
    path = (GROUPS, group.id)
    return cluster.resource(
        "ConsumerGroup",
        path,
        consumer_group_id=group.id,
        is_simple=group.is_simple,
        partition_assignor=group.assignor,
        state=re.sub("(?<=.)(?=[A-Z])", "_", group.state).upper(),
        type=(CLASSIC if group.epoch is None else CONSUMER).upper(),
        is_mixed_consumer_group=len({each.protocol for each in group.members}) > 1,
        coordinator=cluster.link("brokers", group.coordinator.id),
        consumers=cluster.link(*path, "consumers"),
        lag_summary=cluster.link(*path, "lag-summary"),
    )


def _groups(call: Call, cluster: Cluster) -> Iterator[Resource]:
    groups = list_completely(call.client, GROUP_METADATA_TOPIC, lambda: list_groups(call.client))
    found = call.client.map(lambda each: _find_group(call, each.id), groups)
    return (_group(cluster, group) for group in found if group is not None)


def _consumers(call: Call, cluster: Cluster) -> Iterator[Resource]:
    group = _group_in_path(call)
    for member in group.members:
        path = (GROUPS, group.id, "consumers", member.id)
        yield cluster.resource(
            "Consumer",
            path,
            consumer_group_id=group.id,
            consumer_id=member.id,
            instance_id=member.instance_id,
            client_id=member.client_id,
            assignments=cluster.link(*path, "assignments"),
        )


def _assignments(call: Call, cluster: Cluster) -> Iterator[Resource]:
    group, consumer = _group_in_path(call), call.name("consumer")
    member = next((each for each in group.members if each.id == consumer), None)
    if member is None:
        raise ApiError(NOT_FOUND, f"Consumer {consumer} could not be found.")
    for topic, partition in sorted(member.assignment):
        yield cluster.resource(
            "ConsumerAssignment",
            (GROUPS, group.id, "consumers", consumer, "assignments", topic, "partitions", partition),
            consumer_group_id=group.id,
            consumer_id=consumer,
            topic_name=topic,
            partition_id=partition,
            partition=cluster.link("topics", topic, "partitions", partition),
            lag=cluster.link(GROUPS, group.id, "lags", topic, "partitions", partition),
        )


def _lags(call: Call, cluster: Cluster) -> list[Resource]:
    """Returns the group's lag in each partition for which the group has committed an offset, largest lag first."""
    group = _group_in_path(call)
    lags = [
        cluster.resource(
            "ConsumerLag",
            (GROUPS, group.id, "lags", each.partition.topic, "partitions", each.partition.partition),
            consumer_group_id=group.id,
            topic_name=each.partition.topic,
            partition_id=each.partition.partition,
            consumer_id="" if each.member is None else each.member.id,
            instance_id=None if each.member is None else each.member.instance_id,
            client_id="" if each.member is None else each.member.client_id,
            current_offset=each.position.offset,
            log_end_offset=each.end,
            lag=each.lag,
        )
        for each in describe_lag(call.client, group)
        if each.position is not None and each.end is not None
    ]
    return sorted(lags, key=lambda each: -each["lag"])


def _summary(call: Call, cluster: Cluster) -> Resource:
    group, lags = call.name("group"), _lags(call, cluster)
    if not lags:
        raise ApiError(NOT_FOUND, f"Consumer group {group} has no offsets, and so no lag.")
    worst = lags[0]
    given = ("consumer_id", "instance_id", "client_id", "topic_name", "partition_id")
    return cluster.resource(
        "ConsumerGroupLagSummary",
        (GROUPS, group, "lag-summary"),
        consumer_group_id=group,
        **{f"max_lag_{name}": worst[name] for name in given},
        max_lag=worst["lag"],
        total_lag=sum(each["lag"] for each in lags),
        max_lag_consumer=cluster.link(GROUPS, group, "consumers", worst["consumer_id"]),
        max_lag_partition=cluster.link("topics", worst["topic_name"], "partitions", worst["partition_id"]),
    )


_GROUP: Final = "/consumer-groups/{group}"
_ASSIGNMENTS: Final = f"{_GROUP}/consumers/{{consumer}}/assignments"
_PARTITION: Final = "/{topic}/partitions/{partition}"
CALLS: Final[tuple[tuple[str, str, Handler], ...]] = (
    ("GET", "/consumer-groups", listed("ConsumerGroup", _groups)),
    ("GET", _GROUP, lambda call, cluster: _group(cluster, _group_in_path(call))),
    ("GET", f"{_GROUP}/consumers", listed("Consumer", _consumers)),
    ("GET", f"{_GROUP}/consumers/{{consumer}}", one_of(_consumers, consumer_id="consumer")),
    ("GET", _ASSIGNMENTS, listed("ConsumerAssignment", _assignments)),
    ("GET", _ASSIGNMENTS + _PARTITION, one_of(_assignments, topic_name="topic", partition_id="partition")),
    ("GET", f"{_GROUP}/lags", listed("ConsumerLag", _lags)),
    ("GET", f"{_GROUP}/lags{_PARTITION}", one_of(_lags, topic_name="topic", partition_id="partition")),
    ("GET", f"{_GROUP}/lag-summary", _summary),
)
