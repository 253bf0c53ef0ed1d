"""DescribeProducers (API key 61), version 0: the producers and open transactions of local partitions (KIP-664).

Counterpart: KafkaApis.handleDescribeProducersRequest, UnifiedLog.activeProducers.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.replication.replica_manager import ReplicaManager
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse
from protocol.topic_names import topic_name_problem
from storage.producer_entry import ProducerStateEntry

Partition = DescribeProducersResponse.PartitionResponse
Producer = DescribeProducersResponse.ProducerState


def handle(request: DescribeProducersRequest, context: RequestContext) -> DescribeProducersResponse:
    valid = (topic for topic in request.topics if topic_name_problem(topic.name) is None)
    refused = context.refused(Operation.READ, ResourceType.TOPIC, valid, lambda topic: topic.name)
    return DescribeProducersResponse(
        topics=[
            DescribeProducersResponse.TopicResponse(
                name=topic.name,
                partitions=[_describe(topic.name, index, refused, context) for index in topic.partition_indexes],
            )
            for topic in request.topics
        ]
    )


def _describe(topic: str, index: int, refused: frozenset[str], context: RequestContext) -> Partition:
    problem = topic_name_problem(topic)
    if problem is not None:
        return _error_result(index, ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
    if topic in refused:
        return _error_result(index, ErrorCode.TOPIC_AUTHORIZATION_FAILED, None)
    if topic not in context.node.metadata.image.topics.by_name:
        return _error_result(index, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, None)
    try:
        producers = _producers(context.node.replicas, topic, index)
    except ApiError as error:
        return _error_result(index, error.code, error.message)
    return Partition(partition_index=index, active_producers=producers)


def _producers(replicas: ReplicaManager, topic: str, index: int) -> list[Producer]:
    return [_producer(entry) for entry in list(replicas.replica(topic, index).log.producer_state.producers.values())]


def _producer(entry: ProducerStateEntry) -> Producer:
    first_offset = entry.current_txn_first_offset
    return Producer(
        producer_id=entry.producer_id,
        producer_epoch=entry.producer_epoch,
        last_sequence=entry.last_sequence,
        last_timestamp=entry.last_timestamp,
        coordinator_epoch=entry.coordinator_epoch,
        current_txn_start_offset=-1 if first_offset is None else first_offset,
    )


def _error_result(index: int, code: ErrorCode, message: str | None) -> Partition:
    return Partition(partition_index=index, error_code=code, error_message=message or code.message)
