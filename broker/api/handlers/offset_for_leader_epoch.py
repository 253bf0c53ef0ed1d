"""OffsetForLeaderEpoch (API key 23), versions 2-4: the end offset of a leader epoch in this leader's log.

Followers and consumers use it to detect log divergence (KIP-101, KIP-279, KIP-320). For an epoch that the log does not
have, the response describes the closest earlier epoch. Followers may query all topics, but consumers need the Describe
permission on a topic.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.replication.replica_manager import ReplicaManager
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.offset_for_leader_epoch import OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse

PartitionRequest = OffsetForLeaderEpochRequest.OffsetForLeaderPartition
PartitionResult = OffsetForLeaderEpochResponse.EpochEndOffset


def handle(request: OffsetForLeaderEpochRequest, context: RequestContext) -> OffsetForLeaderEpochResponse:
    refused: frozenset[str] = frozenset()
    if not context.authorize(Operation.CLUSTER_ACTION, ResourceType.CLUSTER, log=False):
        refused = context.refused(Operation.DESCRIBE, ResourceType.TOPIC, request.topics, lambda topic: topic.topic)
    return OffsetForLeaderEpochResponse(
        topics=[
            OffsetForLeaderEpochResponse.OffsetForLeaderTopicResult(
                topic=topic.topic,
                partitions=[
                    _unauthorized_result(requested)
                    if topic.topic in refused
                    else _find_end_offset(context.node.replicas, topic.topic, requested)
                    for requested in topic.partitions
                ],
            )
            for topic in request.topics
        ]
    )


def _unauthorized_result(requested: PartitionRequest) -> PartitionResult:
    return PartitionResult(partition=requested.partition, error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED)


def _find_end_offset(replicas: ReplicaManager, topic: str, requested: PartitionRequest) -> PartitionResult:
    try:
        replica = replicas.replica(topic, requested.partition)
        replica.check_epoch(requested.current_leader_epoch, leader_only=True)
        if replicas.may_be_replaced:
            replica.check_not_behind(requested.leader_epoch)
    except ApiError as error:
        return PartitionResult(partition=requested.partition, error_code=error.code)
    end = replica.end_offset_for_epoch(requested.leader_epoch)
    return PartitionResult(partition=requested.partition, leader_epoch=end.epoch, end_offset=end.offset)
