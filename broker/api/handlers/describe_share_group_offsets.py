"""DescribeShareGroupOffsets (API key 90), versions 0-1: the start offsets and lag of share groups (KIP-1226).

The lag counts the records after the start offset that are still to be delivered.

Two cases differ from Kafka. If the partition leader is unreachable, the lag is -1 but the start offset is still
returned (Kafka hides both). If the share coordinator is unreachable, the partition gets an error (Kafka reports that
there is no offset).
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from broker.api.handlers.context import RequestContext
from broker.api.handlers.group_requests import share_requests
from broker.coordinator.share_state.values import (
    NO_COUNT,
    NO_START_OFFSET,
    SharePartitionKey,
    StateResult,
    complete_count_from,
    refusal,
)
from broker.environment.time_slicing import slices
from protocol.acls import Operation, ResourceType
from protocol.constants import EARLIEST
from protocol.errors import ApiError, ErrorCode
from protocol.ids import ZERO_UUID, TopicPartition
from protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsResponse,
)

GROUPS_AT_ONCE: Final = 16
NO_LAG: Final = -1

GroupRequest = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup
Group = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseGroup
Topic = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponseTopic
Partition = DescribeShareGroupOffsetsResponse.DescribeShareGroupOffsetsResponsePartition


def handle(
    request: DescribeShareGroupOffsetsRequest, context: RequestContext
) -> asyncio.Future[DescribeShareGroupOffsetsResponse]:
    return asyncio.ensure_future(_describe(request, context))


async def _describe(
    request: DescribeShareGroupOffsetsRequest, context: RequestContext
) -> DescribeShareGroupOffsetsResponse:
    groups: list[Group] = []
    for some in slices(request.groups, GROUPS_AT_ONCE):
        groups += await asyncio.gather(*(_group(requested, context) for requested in some))
    return DescribeShareGroupOffsetsResponse(groups=groups)


async def _group(requested: GroupRequest, context: RequestContext) -> Group:
    try:
        share_requests(context)
        context.require(Operation.DESCRIBE, ResourceType.GROUP, requested.group_id)
        if requested.topics is None:
            topics, refused = await _all_topics(requested.group_id, context), frozenset[str]()
        else:
            topics = {topic.topic_name: topic.partitions for topic in requested.topics}
            refused = context.refused(Operation.DESCRIBE, ResourceType.TOPIC, topics, str)
    except ApiError as error:
        return Group(group_id=requested.group_id, error_code=error.code, error_message=error.message)
    return Group(group_id=requested.group_id, topics=await _topics(requested.group_id, topics, refused, context))


async def _all_topics(group_id: str, context: RequestContext) -> dict[str, list[int]]:
    """Returns the partitions in which the share group has share state, by topic.

    Topics that the sender may not describe are left out.
    """
    topics: dict[str, list[int]] = {}
    for key in await context.node.groups.share.initialized(group_id):
        name = context.node.groups.topics.name_of(key.topic_id)
        if name is not None:
            topics.setdefault(name, []).append(key.partition)
    hidden = context.refused(Operation.DESCRIBE, ResourceType.TOPIC, topics, str, log=False)
    return {name: indexes for name, indexes in topics.items() if name not in hidden}


async def _topics(
    group_id: str, topics: Mapping[str, list[int]], refused: frozenset[str], context: RequestContext
) -> list[Topic]:
    by_name = context.node.metadata.image.topics.by_name
    known = {name: by_name[name] for name in topics if name in by_name and name not in refused}
    keys = {
        TopicPartition(name, index): SharePartitionKey(group_id, topic.id, index)
        for name, topic in known.items()
        for index in topics[name]
        if index in topic.partitions and group_id
    }
    summaries = await context.node.groups.share.summaries(keys.values())
    states = {partition: summaries[key] for partition, key in keys.items()}
    lags = await _lags({each: keys[each] for each in states if _has_lag(states[each])}, states, context)

    def describe(partition: TopicPartition) -> Partition:
        is_refused = partition.topic in refused
        state = refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED) if is_refused else states.get(partition, StateResult())
        return Partition(
            partition_index=partition.partition,
            start_offset=NO_START_OFFSET if state.error else state.start_offset,
            leader_epoch=state.leader_epoch,
            lag=lags.get(partition, NO_LAG),
            error_code=state.error,
            error_message=state.message,
        )

    return [
        Topic(
            topic_name=name,
            topic_id=known[name].id if name in known else ZERO_UUID,
            partitions=[describe(TopicPartition(name, index)) for index in indexes],
        )
        for name, indexes in topics.items()
    ]


async def _lags(
    keys: Mapping[TopicPartition, SharePartitionKey],
    states: Mapping[TopicPartition, StateResult],
    context: RequestContext,
) -> dict[TopicPartition, int]:
    """Returns the share group's lag in each partition.

    Records that retention or DeleteRecords has removed do not count as lag. Kafka still counts them until the group's
    share state is next written.
    """
    offsets = context.node.end_offsets
    ends = await offsets.of(keys)
    done = {each: states[each].start_offset + states[each].delivery_complete_count for each in ends}
    starts = await offsets.of([each for each in ends if ends[each] > done[each]], EARLIEST)
    passed = [each for each in starts if starts[each] > states[each].start_offset]
    stored = await context.node.groups.share.read_batches({keys[each]: states[each] for each in passed})
    done |= {each: starts[each] + complete_count_from(stored[keys[each]].batches, starts[each]) for each in passed}
    return {each: max(0, ends[each] - done[each]) for each in ends}


def _has_lag(state: StateResult) -> bool:
    return not state.error and state.start_offset != NO_START_OFFSET and state.delivery_complete_count != NO_COUNT
