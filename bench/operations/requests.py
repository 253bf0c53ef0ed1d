"""The requests of the scenarios. They use no client library, whose backoffs would be part of each time."""

from __future__ import annotations

import socket
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from itertools import islice
from typing import Final

from bench.operations.subject import WrongResultError
from broker.environment.time_slicing import group_by
from protocol.constants import LATEST
from protocol.errors import error_code
from protocol.ids import TopicPartition
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.incremental_alter_configs import IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import RecordBatch
from protocol.schema import decode
from tests.support.cluster import ClusterNode
from tests.support.waiting import DEADLINE_MS, DEADLINE_S, poll
from tests.support.wire import ask, frame, receive

PRODUCE_VERSION: Final = 8
PRODUCES_IN_FLIGHT: Final = 64
TOPIC_RESOURCE: Final = 2

Ends = Mapping[TopicPartition, int]
"""The end offset of each partition."""


def _check(what: str, codes: Iterable[int]) -> None:
    if failed := {error_code(code).name for code in codes if code}:
        raise WrongResultError(f"{what} failed: {', '.join(sorted(failed))}")


def create_topics(
    node: ClusterNode,
    names: Sequence[str],
    partitions: int,
    replicas: Sequence[int] = (1,),
    config: Mapping[str, str] | None = None,
) -> Counter[TopicPartition]:
    """Returns the end offsets of the new partitions, which the node may not serve yet."""
    assignments = [
        CreateTopicsRequest.CreatableReplicaAssignment(partition_index=index, broker_ids=list(replicas))
        for index in range(partitions)
    ]
    configs = [CreateTopicsRequest.CreatableTopicConfig(name=key, value=value) for key, value in (config or {}).items()]
    topics = [
        CreateTopicsRequest.CreatableTopic(
            name=name, num_partitions=-1, replication_factor=-1, assignments=assignments, configs=configs
        )
        for name in names
    ]
    response = ask(node.bootstrap, CreateTopicsRequest(topics=topics, timeout_ms=DEADLINE_MS), 4, CreateTopicsResponse)
    _check("CreateTopics", (each.error_code for each in response.topics))
    return Counter({TopicPartition(name, index): 0 for name in names for index in range(partitions)})


def delete_topics(node: ClusterNode, names: Sequence[str]) -> None:
    request = DeleteTopicsRequest(topic_names=list(names), timeout_ms=DEADLINE_MS)
    _check(
        "DeleteTopics", (each.error_code for each in ask(node.bootstrap, request, 5, DeleteTopicsResponse).responses)
    )


def set_topic_config(node: ClusterNode, topic: str, key: str, value: str) -> None:
    config = IncrementalAlterConfigsRequest.AlterableConfig(name=key, value=value)
    resource = IncrementalAlterConfigsRequest.AlterConfigsResource(
        resource_type=TOPIC_RESOURCE, resource_name=topic, configs=[config]
    )
    request = IncrementalAlterConfigsRequest(resources=[resource])
    response = ask(node.bootstrap, request, 1, IncrementalAlterConfigsResponse)
    _check("IncrementalAlterConfigs", (each.error_code for each in response.responses))


def reassign(node: ClusterNode, topic: str, replicas: Sequence[int]) -> None:
    """Starts the reassignment of partition 0."""
    partition = AlterPartitionReassignmentsRequest.ReassignablePartition(replicas=list(replicas))
    topics = [AlterPartitionReassignmentsRequest.ReassignableTopic(name=topic, partitions=[partition])]
    request = AlterPartitionReassignmentsRequest(topics=topics)
    response = ask(node.bootstrap, request, 0, AlterPartitionReassignmentsResponse)
    codes = [each.error_code for result in response.responses for each in result.partitions]
    _check("AlterPartitionReassignments", [response.error_code, *codes])


def new_producer_id(node: ClusterNode) -> int:
    """Apache Kafka rejects the first requests after a start, until it has a block of ids."""
    request = InitProducerIdRequest(transactional_id=None, transaction_timeout_ms=DEADLINE_MS)
    response = poll(
        lambda: ask(node.bootstrap, request, 4, InitProducerIdResponse), lambda each: not each.error_code, "an id"
    )
    return response.producer_id


def write(node: ClusterNode, batches: Iterable[tuple[TopicPartition, bytes]]) -> Counter[TopicPartition]:
    """Produces each batch in its own request, and returns the number of records by partition."""
    counts: Counter[TopicPartition] = Counter()
    remaining = iter(batches)
    with socket.create_connection((node.host, node.port), timeout=DEADLINE_S) as connection:
        while window := list(islice(remaining, PRODUCES_IN_FLIGHT)):
            connection.sendall(b"".join(_frame_produce(*each) for each in window))
            for partition, batch in window:
                response = decode(ProduceResponse, PRODUCE_VERSION, receive(connection), 4)
                _check("Produce", [response.responses[0].partition_responses[0].error_code])
                counts[partition] += RecordBatch(memoryview(batch), 0).records_count
    return counts


def _frame_produce(partition: TopicPartition, batch: bytes) -> bytes:
    data = ProduceRequest.PartitionProduceData(index=partition.partition, records=batch)
    topics = [ProduceRequest.TopicProduceData(name=partition.topic, partition_data=[data])]
    return frame(ProduceRequest(acks=-1, timeout_ms=DEADLINE_MS, topic_data=topics), PRODUCE_VERSION)


def wait_until_served(node: ClusterNode, ends: Ends) -> None:
    """Waits until the node reports exactly these end offsets."""
    # Asking for thousands of partitions all the time would slow the node down, so the last one is awaited first.
    for expected in dict([max(ends.items())]), ends:
        _wait_for_ends(node, expected)


def _wait_for_ends(node: ClusterNode, ends: Ends) -> None:
    asked = ListOffsetsRequest.ListOffsetsPartition
    topics = [
        ListOffsetsRequest.ListOffsetsTopic(
            name=name, partitions=[asked(partition_index=each.partition, timestamp=LATEST) for each in partitions]
        )
        for name, partitions in group_by(list(ends), lambda each: each.topic).items()
    ]

    def count_served() -> int:
        node.check_running()
        try:
            response = ask(node.bootstrap, ListOffsetsRequest(replica_id=-1, topics=topics), 5, ListOffsetsResponse)
        except ConnectionError:
            return 0
        return sum(
            not each.error_code and each.offset == ends[TopicPartition(topic.name, each.partition_index)]
            for topic in response.topics
            for each in topic.partitions
        )

    poll(count_served, lambda count: count == len(ends), f"{len(ends)} partitions have their end offsets")


def _describe(node: ClusterNode, topics: Sequence[str]) -> MetadataResponse:
    asked = [MetadataRequest.MetadataRequestTopic(name=name) for name in topics]
    return ask(node.bootstrap, MetadataRequest(topics=asked, allow_auto_topic_creation=False), 9, MetadataResponse)


def wait_for_brokers(node: ClusterNode, count: int) -> None:
    poll(lambda: len(_describe(node, []).brokers), lambda found: found == count, f"there are {count} brokers")


def wait_for_isr(node: ClusterNode, topic: str, replicas: Sequence[int]) -> None:
    """Waits until every partition of the topic has exactly these in-sync replicas."""

    def list_isrs() -> set[frozenset[int]]:
        return {frozenset(each.isr_nodes) for each in _describe(node, [topic]).topics[0].partitions}

    poll(list_isrs, lambda found: found == {frozenset(replicas)}, f"the ISR of {topic} is {replicas}")
