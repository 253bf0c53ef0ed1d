"""The API v3 calls for topics, their partitions and their replicas."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec

from client.reassignments import reassignments
from client.topics import (
    CLUSTER_DEFAULT,
    NewTopic,
    Partition,
    Topic,
    add_partitions,
    all_topics,
    create_topic,
    delete_topics,
)
from gateway.http.api import NO_CONTENT, ApiError, Response, json_response
from gateway.rest.callers import Body, Call
from gateway.rest.errors import INVALID_PAYLOAD, NOT_FOUND
from gateway.rest.v2.topics import offsets_of, partition_of, topic_of
from gateway.rest.v3.clusters import broker
from gateway.rest.v3.configs import ConfigChange
from gateway.rest.v3.resources import Cluster, Handler, Resource, listed, one_of
from protocol.topic_names import topic_name_problem

Int32 = Annotated[int, msgspec.Meta(ge=-1, lt=2**31)]
Int16 = Annotated[int, msgspec.Meta(ge=-1, lt=2**15)]
ALL: Final = "-"


class _Creation(Body):
    topic_name: str
    partitions_count: Int32 | None = None
    replication_factor: Int16 | None = None
    replicas_assignments: dict[int, list[Int32]] | None = None
    configs: list[ConfigChange] | None = None
    validate_only: bool = False


class _Growth(Body):
    partitions_count: Int32


def _topic(cluster: Cluster, name: str, partitions: int, replicas: int, *, is_internal: bool = False) -> Resource:
    path = ("topics", name)
    return cluster.resource(
        "Topic",
        path,
        topic_name=name,
        is_internal=is_internal,
        replication_factor=replicas,
        partitions_count=partitions,
        partitions=cluster.link(*path, "partitions"),
        configs=cluster.link(*path, "configs"),
        partition_reassignments=cluster.link(*path, "partitions", ALL, "reassignment"),
        authorized_operations=[],
    )


def _existing_topic(cluster: Cluster, topic: Topic) -> Resource:
    replicas = len(topic.partitions[0].replicas) if topic.partitions else 0
    return _topic(cluster, topic.name, len(topic.partitions), replicas, is_internal=topic.is_internal)


def _topics(call: Call, cluster: Cluster) -> Iterator[Resource]:
    return (_existing_topic(cluster, topic) for topic in all_topics(call.client) if not topic.is_internal)


def _create(call: Call, cluster: Cluster) -> Response:
    body = call.json(_Creation)
    if problem := topic_name_problem(body.topic_name):
        raise ApiError(INVALID_PAYLOAD, problem)
    topic = NewTopic(
        body.topic_name,
        CLUSTER_DEFAULT if body.partitions_count is None else body.partitions_count,
        CLUSTER_DEFAULT if body.replication_factor is None else body.replication_factor,
        [replicas for _, replicas in sorted((body.replicas_assignments or {}).items())],
        {each.name: each.text for each in body.configs or () if each.text is not None},
    )
    partitions, replicas = create_topic(call.client, topic, validate_only=body.validate_only)
    created = _topic(cluster, topic.name, partitions, replicas)
    if body.validate_only:
        return json_response(created)
    return json_response(created, 201)._replace(headers={"location": created["metadata"]["self"]})


def _grow(call: Call, cluster: Cluster) -> Resource:
    topic, count = topic_of(call), call.json(_Growth).partitions_count
    add_partitions(call.client, {topic.name: count})
    # The broker that is asked next may not know of the new partitions yet.
    return _existing_topic(cluster, topic) | {"partitions_count": count}


def _delete(call: Call, cluster: Cluster) -> Response:
    delete_topics(call.client, [topic_of(call).name])
    return NO_CONTENT


def _partition(cluster: Cluster, topic: str, partition: Partition) -> Resource:
    path = ("topics", topic, "partitions", partition.number)
    return cluster.resource(
        "Partition",
        path,
        topic_name=topic,
        partition_id=partition.number,
        leader=None if partition.leader is None else cluster.link(*path, "replicas", partition.leader),
        replicas=cluster.link(*path, "replicas"),
        reassignment=cluster.link(*path, "reassignment"),
    )


def _partition_in_path(call: Call) -> Partition:
    return partition_of(call, NOT_FOUND)


def _partitions(call: Call, cluster: Cluster) -> Iterator[Resource]:
    return (_partition(cluster, call.name("topic"), each) for each in topic_of(call).partitions)


def _offsets(call: Call, cluster: Cluster) -> Resource:
    topic, partition = call.name("topic"), partition_of(call)
    start, end = offsets_of(call, partition)
    path = ("topics", topic, "partitions", partition.number, "offset")
    fields = {"topic_name": topic, "partition_id": partition.number, "earliest_offset": start, "latest_offset": end}
    return cluster.resource("PartitionWithOffsets", path, **fields)


def _replica(cluster: Cluster, topic: str, partition: Partition, broker_id: int) -> Resource:
    return cluster.resource(
        "Replica",
        ("topics", topic, "partitions", partition.number, "replicas", broker_id),
        topic_name=topic,
        partition_id=partition.number,
        broker_id=broker_id,
        is_leader=broker_id == partition.leader,
        is_in_sync=broker_id in partition.isr,
        broker=cluster.link("brokers", broker_id),
    )


def _replicas(call: Call, cluster: Cluster) -> Iterator[Resource]:
    partition = _partition_in_path(call)
    return (_replica(cluster, call.name("topic"), partition, each) for each in partition.replicas)


def _replicas_of_broker(call: Call, cluster: Cluster) -> Iterator[Resource]:
    broker_id = broker(call, cluster)["broker_id"]
    for topic in all_topics(call.client):
        for partition in topic.partitions:
            if broker_id in partition.replicas:
                yield _replica(cluster, topic.name, partition, broker_id)


def _reassignments(call: Call, cluster: Cluster) -> Iterator[Resource]:
    for (topic, partition), moving in sorted(reassignments(call.client).items()):
        if call.name("topic") in (ALL, topic):
            path = ("topics", topic, "partitions", partition)
            yield cluster.resource(
                "Reassignment",
                (*path, "reassignment"),
                topic_name=topic,
                partition_id=partition,
                adding_replicas=moving.adding,
                removing_replicas=moving.removing,
                replicas=cluster.link(*path, "replicas"),
            )


_PARTITION: Final = "/topics/{topic}/partitions/{partition}"
CALLS: Final[tuple[tuple[str, str, Handler], ...]] = (
    ("GET", "/topics", listed("Topic", _topics)),
    ("POST", "/topics", _create),
    ("GET", "/topics/{topic}", lambda call, cluster: _existing_topic(cluster, topic_of(call))),
    ("PATCH", "/topics/{topic}", _grow),
    ("DELETE", "/topics/{topic}", _delete),
    ("GET", "/topics/{topic}/partitions", listed("Partition", _partitions)),
    ("GET", _PARTITION, lambda call, cluster: _partition(cluster, call.name("topic"), _partition_in_path(call))),
    ("GET", f"{_PARTITION}/offset", _offsets),
    ("GET", f"{_PARTITION}/replicas", listed("Replica", _replicas)),
    ("GET", f"{_PARTITION}/replicas/{{broker}}", one_of(_replicas, broker_id="broker")),
    ("GET", f"{_PARTITION}/reassignment", one_of(_reassignments, partition_id="partition")),
    ("GET", "/topics/{topic}/partitions/-/reassignment", listed("Reassignment", _reassignments)),
    ("GET", "/brokers/{broker}/partition-replicas", listed("Replica", _replicas_of_broker)),
)
