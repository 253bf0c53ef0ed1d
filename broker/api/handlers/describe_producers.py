"""DescribeProducers (API key 61), version 0: the producers and open transactions of local partitions (KIP-664).

The response has each producer's last sequence number. That number can be too low if compaction has removed the
producer's last batch.

Followers use this API to correct their own producer state, so they need to know which sequence numbers to trust. If a
follower adds a tagged field to its request, the leader also lists the producers whose sequence number may be too low
(protocol/extensions/certain_sequences.py).

Counterpart: KafkaApis.handleDescribeProducersRequest, UnifiedLog.activeProducers.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.replication.replica import Replica
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.certain_sequences import CertainSequences
from protocol.extensions.tags import Tag, encode_tag, read_tag
from protocol.messages.describe_producers import DescribeProducersRequest, DescribeProducersResponse
from protocol.topic_names import topic_name_problem
from storage.producer_entry import ProducerStateEntry

Partition = DescribeProducersResponse.PartitionResponse
Producer = DescribeProducersResponse.ProducerState


def handle(request: DescribeProducersRequest, context: RequestContext) -> DescribeProducersResponse:
    valid = (topic for topic in request.topics if topic_name_problem(topic.name) is None)
    refused = context.refused(Operation.READ, ResourceType.TOPIC, valid, lambda topic: topic.name)
    is_follower = read_tag(request, Tag.CERTAIN_SEQUENCES) is not None
    return DescribeProducersResponse(
        topics=[
            DescribeProducersResponse.TopicResponse(
                name=topic.name,
                partitions=[
                    _describe(topic.name, index, refused, context, is_follower) for index in topic.partition_indexes
                ],
            )
            for topic in request.topics
        ]
    )


def _describe(topic: str, index: int, refused: frozenset[str], context: RequestContext, is_follower: bool) -> Partition:
    problem = topic_name_problem(topic)
    if problem is not None:
        return _error_result(index, ErrorCode.INVALID_TOPIC_EXCEPTION, problem)
    if topic in refused:
        return _error_result(index, ErrorCode.TOPIC_AUTHORIZATION_FAILED, None)
    if topic not in context.node.metadata.image.topics.by_name:
        return _error_result(index, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, None)
    try:
        return _describe_replica(context.node.replicas.replica(topic, index), is_follower)
    except ApiError as error:
        return _error_result(index, error.code, error.message)


def _describe_replica(replica: Replica, is_follower: bool) -> Partition:
    state = replica.log.producer_state
    entries = list(state.producers.values())
    result = Partition(
        partition_index=replica.topic_partition.partition, active_producers=list(map(_producer, entries))
    )
    # A former leader may be copying the log again, and a damaged log may have hidden batches from the replay.
    if is_follower and replica.state.is_leader and replica.log.replay_offset is None:
        uncertain_ids = [each.producer_id for each in entries if not state.is_sequence_certain(each)]
        encode_tag(result, Tag.CERTAIN_SEQUENCES, CertainSequences(replica.state.leader_epoch, uncertain_ids))
    return result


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
