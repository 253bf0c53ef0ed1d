"""AlterShareGroupOffsets (API key 91), version 0: sets the start offsets of an empty share group (KIP-932)."""

from __future__ import annotations

from collections import defaultdict
from operator import attrgetter

from broker.api.handlers.context import RequestContext
from broker.api.handlers.group_requests import require_share_state_topic, share_requests
from broker.coordinator.share_state.values import NO_START_OFFSET, SharePartitionKey, StateResult, refusal
from broker.security.audit import describe_move
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID, TopicPartition
from protocol.messages.alter_share_group_offsets import AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse

Topic = AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponseTopic
Partition = AlterShareGroupOffsetsResponse.AlterShareGroupOffsetsResponsePartition


async def handle(request: AlterShareGroupOffsetsRequest, context: RequestContext) -> AlterShareGroupOffsetsResponse:
    requests = share_requests(context)
    context.require(Operation.READ, ResourceType.GROUP, request.group_id)
    refused = context.refused(Operation.READ, ResourceType.TOPIC, request.topics, attrgetter("topic_name"))
    by_name = context.node.metadata.image.topics.by_name
    requested = {
        TopicPartition(topic.topic_name, each.partition_index): each.start_offset
        for topic in request.topics
        for each in topic.partitions
    }
    results: dict[TopicPartition, StateResult] = {}
    keys: dict[TopicPartition, SharePartitionKey] = {}
    for partition, offset in requested.items():
        name, index = partition
        if name in refused:
            results[partition] = refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        elif name not in by_name or index not in by_name[name].partitions:
            results[partition] = refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        elif offset < NO_START_OFFSET:
            results[partition] = refusal(ErrorCode.INVALID_REQUEST, f"{offset} is not an offset.")
        else:
            keys[partition] = SharePartitionKey(request.group_id, by_name[name].id, index)
    if keys:
        await require_share_state_topic(context)
    summaries = await requests.summaries(keys.values())
    altered = await requests.alter_offsets(request.group_id, {key: requested[each] for each, key in keys.items()})
    moved: dict[str, dict[int, int]] = {}
    old: dict[str, dict[int, object]] = defaultdict(dict)
    for partition, key in keys.items():
        if not altered[key].error:
            moved.setdefault(partition.topic, {})[partition.partition] = requested[partition]
        if (summary := summaries[key]).error or summary.start_offset != NO_START_OFFSET:
            old[partition.topic][partition.partition] = "unknown" if summary.error else summary.start_offset
    context.node.audit.record(
        context.origin,
        (describe_move("set-share-offsets", request.group_id, name, moved[name], old[name]) for name in moved),
    )
    topics = {
        name: Topic(
            topic_name=name, topic_id=by_name[name].id if name in by_name and name not in refused else ZERO_UUID
        )
        for name in map(attrgetter("topic_name"), request.topics)
    }
    for partition in requested:
        name, index = partition
        result = altered[keys[partition]] if partition in keys else results[partition]
        topics[name].partitions.append(
            Partition(partition_index=index, error_code=result.error, error_message=result.message)
        )
    return AlterShareGroupOffsetsResponse(responses=list(topics.values()))
