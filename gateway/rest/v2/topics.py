"""The API v2 calls that describe brokers, topics and partitions."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from client.configs import TOPIC, Resource, describe_configs
from client.errors import RefusedError
from client.offsets import offsets_at
from client.topics import Partition, Topic, describe_topics, topic_names
from gateway.http.api import ApiError
from gateway.rest.callers import Call
from gateway.rest.errors import PARTITION_NOT_FOUND, UNKNOWN_TOPIC_OR_PARTITION
from protocol.constants import EARLIEST, LATEST
from protocol.errors import ErrorCode
from protocol.ids import TopicPartition
from protocol.internal_topics import COORDINATOR_TOPICS
from protocol.topic_names import topic_name_problem


def topic_of(call: Call) -> Topic:
    """Returns the topic that the URL's path names. Raises RefusedError or ApiError."""
    name = call.name("topic")
    try:
        if not topic_name_problem(name):
            return describe_topics(call.client, [name])[0]
    except RefusedError as refusal:
        if refusal.code != ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
            raise
    raise ApiError(UNKNOWN_TOPIC_OR_PARTITION, "Topic not found.")


def partition_of(call: Call, missing: int = PARTITION_NOT_FOUND) -> Partition:
    """Returns the partition that the URL's path names.

    Raises ApiError with the error code `missing` if the partition does not exist. May also raise RefusedError.
    """
    for partition in topic_of(call).partitions:
        if str(partition.number) == call.name("partition"):
            return partition
    raise ApiError(missing, "Partition not found.")


def offsets_of(call: Call, partition: Partition) -> tuple[int, int]:
    """Returns the partition's (log start offset, end offset)."""
    place = TopicPartition(call.name("topic"), partition.number)
    return offsets_at(call.client, [place], EARLIEST)[place], offsets_at(call.client, [place], LATEST)[place]


def _brokers(call: Call) -> dict[str, list[int]]:
    return {"brokers": sorted(call.client.retry(call.client.fresh_view).nodes)}


def _topics(call: Call) -> list[str]:
    return [name for name in topic_names(call.client) if name not in COORDINATOR_TOPICS]


def _topic(call: Call) -> dict[str, Any]:
    topic = topic_of(call)
    (entries,) = describe_configs(call.client, [Resource(TOPIC, topic.name)]).values()
    configs = {each.name: each.value for each in entries}
    return {"name": topic.name, "configs": configs, "partitions": list(map(_describe_partition, topic.partitions))}


def _partitions(call: Call) -> list[dict[str, Any]]:
    return list(map(_describe_partition, topic_of(call).partitions))


def _offsets(call: Call) -> dict[str, int]:
    start, end = offsets_of(call, partition_of(call))
    return {"beginning_offset": start, "end_offset": end}


def _describe_partition(partition: Partition) -> dict[str, Any]:
    replicas = [
        {"broker": each, "leader": each == partition.leader, "in_sync": each in partition.isr}
        for each in partition.replicas
    ]
    leader = -1 if partition.leader is None else partition.leader
    return {"partition": partition.number, "leader": leader, "replicas": replicas}


CALLS: Final[tuple[tuple[str, str, Callable[[Call], Any]], ...]] = (
    ("GET", "/", lambda call: {}),
    ("GET", "/brokers", _brokers),
    ("GET", "/topics", _topics),
    ("GET", "/topics/{topic}", _topic),
    ("GET", "/topics/{topic}/partitions", _partitions),
    ("GET", "/topics/{topic}/partitions/{partition}", lambda call: _describe_partition(partition_of(call))),
    ("GET", "/topics/{topic}/partitions/{partition}/offsets", _offsets),
)
