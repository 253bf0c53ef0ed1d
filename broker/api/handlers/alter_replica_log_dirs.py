"""AlterReplicaLogDirs (API key 34), versions 1-2: moves partitions to another log directory of this broker (KIP-113).

The response says whether a move has started; DescribeLogDirs shows its progress. Counterpart:
ReplicaManager.alterReplicaLogDirs.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.security.audit import change
from common.escaping import find_escaped
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.alter_replica_log_dirs import AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse

Topic = AlterReplicaLogDirsResponse.AlterReplicaLogDirTopicResult
Partition = AlterReplicaLogDirsResponse.AlterReplicaLogDirPartitionResult


def handle(request: AlterReplicaLogDirsRequest, context: RequestContext) -> AlterReplicaLogDirsResponse:
    topics: dict[str, Topic] = {}
    for topic_partition, path in _requested_paths(request).items():
        topic = topics.setdefault(topic_partition.topic, Topic(topic_name=topic_partition.topic))
        code = _move(topic_partition, path, context)
        topic.partitions.append(Partition(partition_index=topic_partition.partition, error_code=code))
    return AlterReplicaLogDirsResponse(results=list(topics.values()))


def _requested_paths(request: AlterReplicaLogDirsRequest) -> dict[TopicPartition, str]:
    """Returns the requested log directory for each partition. For a duplicate partition the last entry wins."""
    return {
        TopicPartition(topic.name, partition): directory.path
        for directory in request.dirs
        for topic in directory.topics
        for partition in topic.partitions
    }


def _move(topic_partition: TopicPartition, path: str, context: RequestContext) -> ErrorCode:
    path = find_escaped(path, context.node.config.log_dirs)
    try:
        if path in context.node.config.cordoned_log_dirs:
            raise ApiError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, f"{path} is cordoned")
        if not context.node.replicas.moves.move(topic_partition, path):
            return ErrorCode.NONE
    except ApiError as error:
        return error.code
    topic, partition = topic_partition
    context.node.audit.record(context.origin, [change("move-replica", topic=topic, partition=partition, log_dir=path)])
    return ErrorCode.NONE
