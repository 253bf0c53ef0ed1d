"""OffsetFetch (API key 9), versions 1-10: the committed offsets of groups.

From version 8, a request may have several groups (KIP-709). A null topic list requests all topics. Topics are
identified by id from version 10. Counterpart: KafkaApis.handleOffsetFetchRequest.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_requests import client_of
from broker.coordinator.groups.errors import fetch_group_error
from broker.coordinator.runtime.results import ResultOrFuture, gather_results, map_result, resolve
from broker.environment.time_slicing import slices
from broker.metadata.encoded import EncodedResponse, LongResponse
from broker.metadata.image import TopicsImage
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse

BATCH_VERSION: Final = 8
TOPIC_ID_VERSION: Final = 10
INVALID_OFFSET: Final = -1
GROUPS_AT_ONCE: Final = 16

RequestGroup = OffsetFetchRequest.OffsetFetchRequestGroup
RequestTopic = OffsetFetchRequest.OffsetFetchRequestTopics
ResponseGroup = OffsetFetchResponse.OffsetFetchResponseGroup
ResponseTopic = OffsetFetchResponse.OffsetFetchResponseTopics


def handle(request: OffsetFetchRequest, context: RequestContext) -> HandlerResult:
    if len(request.groups) > GROUPS_AT_ONCE:
        return _handle_slowly(request, context)
    if len(request.groups) == 1:
        fetched = _fetch(request.groups[0], request.require_stable, context)
        if type(fetched) is ResponseGroup:
            return OffsetFetchResponse(groups=[fetched])
        return map_result(fetched, lambda group: OffsetFetchResponse(groups=[group]))
    if context.api_version >= BATCH_VERSION:
        responses = [_fetch(group, request.require_stable, context) for group in request.groups]
        return map_result(gather_results(responses), lambda groups: OffsetFetchResponse(groups=groups))
    topics = None
    if request.topics is not None:
        topics = [RequestTopic(name=each.name, partition_indexes=each.partition_indexes) for each in request.topics]
    group = RequestGroup(group_id=request.group_id, topics=topics)
    return map_result(_fetch(group, request.require_stable, context), _of_one_group)


async def _handle_slowly(request: OffsetFetchRequest, context: RequestContext) -> EncodedResponse:
    """Fetches the offsets of many groups in time slices, because lag monitors request all groups every few seconds."""
    response = LongResponse(OffsetFetchResponse(), context.api_version, context.node.clock)
    for groups in slices(request.groups, GROUPS_AT_ONCE):
        responses = gather_results([_fetch(group, request.require_stable, context) for group in groups])
        found = await resolve(responses)
        await response.add(OffsetFetchResponse(groups=found), len(found))
    return response.encoded()


def _fetch(group: RequestGroup, require_stable: bool, context: RequestContext) -> ResultOrFuture[ResponseGroup]:
    uses_ids = context.api_version >= TOPIC_ID_VERSION
    if context.node.authorizer is None and not uses_ids:
        # No topic is refused, hidden or renamed.
        return context.node.groups.fetch_offsets(client_of(context), group, require_stable, context.follows_commit)
    return _fetch_filtered(group, require_stable, context, uses_ids)


def _fetch_filtered(
    group: RequestGroup, require_stable: bool, context: RequestContext, uses_ids: bool
) -> ResultOrFuture[ResponseGroup]:
    if not context.authorize(Operation.DESCRIBE, ResourceType.GROUP, group.group_id):
        return fetch_group_error(group, ErrorCode.GROUP_AUTHORIZATION_FAILED, context.api_version)
    topics = context.node.metadata.image.topics
    refused: list[ResponseTopic] = []
    if group.topics is not None and uses_ids:
        unknown = ErrorCode.UNKNOWN_TOPIC_ID
        refused = [_error_result(topic, unknown) for topic in group.topics if topic.topic_id not in topics.by_id]
        known = [
            RequestTopic(
                name=topics.by_id[topic.topic_id].name,
                topic_id=topic.topic_id,
                partition_indexes=topic.partition_indexes,
            )
            for topic in group.topics
            if topic.topic_id in topics.by_id
        ]
        group = replace(group, topics=known)
    is_all = group.topics is None
    if group.topics is not None:
        hidden = _unauthorized_topics(group.topics, context)
        if hidden:
            forbidden = ErrorCode.TOPIC_AUTHORIZATION_FAILED
            refused += [_error_result(topic, forbidden, uses_ids) for topic in group.topics if topic.name in hidden]
            left = [topic for topic in group.topics if topic.name not in hidden]
            group = replace(group, topics=left)

    def respond(response: ResponseGroup) -> ResponseGroup:
        if response.error_code:
            return response
        if is_all and (hidden := _unauthorized_topics(response.topics, context)):
            response.topics = [topic for topic in response.topics if topic.name not in hidden]
        if is_all and uses_ids:
            response.topics = _with_ids(response.topics, topics)
        response.topics += refused
        return response

    fetched = context.node.groups.fetch_offsets(client_of(context), group, require_stable, context.follows_commit)
    return map_result(fetched, respond)


def _unauthorized_topics(topics: Iterable[RequestTopic | ResponseTopic], context: RequestContext) -> frozenset[str]:
    return context.refused(Operation.DESCRIBE, ResourceType.TOPIC, topics, lambda topic: topic.name)


def _error_result(topic: RequestTopic, code: ErrorCode, uses_ids: bool = True) -> ResponseTopic:
    return ResponseTopic(
        name="" if uses_ids else topic.name,
        topic_id=topic.topic_id,
        partitions=[
            OffsetFetchResponse.OffsetFetchResponsePartitions(
                partition_index=index, committed_offset=INVALID_OFFSET, error_code=code
            )
            for index in topic.partition_indexes
        ],
    )


def _with_ids(fetched: list[ResponseTopic], topics: TopicsImage) -> list[ResponseTopic]:
    """Fills in the ids of the topics. Deleted topics have no id, so they are omitted."""
    named = []
    for topic in fetched:
        image = topics.by_name.get(topic.name)
        if topic.topic_id == ZERO_UUID and image is not None:
            topic.topic_id = image.id
        if topic.topic_id != ZERO_UUID:
            named.append(topic)
    return named


def _of_one_group(group: ResponseGroup) -> OffsetFetchResponse:
    return OffsetFetchResponse(
        error_code=group.error_code,
        topics=[
            OffsetFetchResponse.OffsetFetchResponseTopic(
                name=topic.name,
                partitions=[
                    OffsetFetchResponse.OffsetFetchResponsePartition(
                        partition_index=partition.partition_index,
                        committed_offset=partition.committed_offset,
                        committed_leader_epoch=partition.committed_leader_epoch,
                        metadata=partition.metadata,
                        error_code=partition.error_code,
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in group.topics
        ],
    )
