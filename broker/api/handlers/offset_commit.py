"""OffsetCommit (API key 8), versions 2-10: commits a group's offsets.

Only existing partitions are accepted. Topics are identified by id from version 10 (KIP-848). A commit with the tag
`GROUP_MOVE` is an administrative change, and goes to the audit log. Counterpart: KafkaApis.handleOffsetCommitRequest.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from broker.api.handlers.committed_topics import merge_results, split_committable
from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_requests import client_of
from broker.coordinator.groups.errors import commit_error
from broker.coordinator.groups.offset_requests import TOPIC_ID_VERSION
from broker.coordinator.runtime.results import ResultOrFuture, map_result, resolve
from broker.security.audit import Change, describe_move
from protocol.errors import ErrorCode
from protocol.extensions.tags import Tag, read_tag
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from protocol.messages.offset_fetch import OffsetFetchRequest, OffsetFetchResponse

RequestTopic = OffsetCommitRequest.OffsetCommitRequestTopic


def handle(request: OffsetCommitRequest, context: RequestContext) -> HandlerResult:
    accepted, others = split_committable(request.topics, context, by_id=context.api_version >= TOPIC_ID_VERSION)
    if request.unknown_tagged_fields and read_tag(request, Tag.GROUP_MOVE) is not None:
        return _move_group(request, context, accepted, others)
    if not others and accepted == request.topics and (len(accepted) == 1 or _are_distinct(accepted)):
        # There are no results to merge.
        return context.node.groups.commit_offsets(request, context.api_version)
    return _commit_and_merge(request, context, accepted, others)


def _are_distinct(topics: list[RequestTopic]) -> bool:
    return len({topic.name for topic in topics}) == len(topics) > 0


async def _move_group(
    request: OffsetCommitRequest,
    context: RequestContext,
    accepted: list[RequestTopic],
    others: list[tuple[RequestTopic, ErrorCode]],
) -> ResultOrFuture[OffsetCommitResponse]:
    """Commits offsets for a command or the console, and records the move in the audit log."""
    origin = context.origin
    wanted = [
        OffsetFetchRequest.OffsetFetchRequestTopics(
            name=topic.name, partition_indexes=[each.partition_index for each in topic.partitions]
        )
        for topic in accepted
    ]
    group = OffsetFetchRequest.OffsetFetchRequestGroup(group_id=request.group_id, topics=wanted)
    fetched = await resolve(context.node.groups.fetch_offsets(client_of(context), group, require_stable=False))

    def record(response: OffsetCommitResponse) -> OffsetCommitResponse:
        context.node.audit.record(origin, list(_describe_moves(accepted, fetched, response)))
        return response

    return map_result(_commit_and_merge(request, context, accepted, others), record)


def _describe_moves(
    topics: list[RequestTopic], before: OffsetFetchResponse.OffsetFetchResponseGroup, response: OffsetCommitResponse
) -> Iterator[Change]:
    done = {
        (topic.name, each.partition_index)
        for topic in response.topics
        for each in topic.partitions
        if not each.error_code
    }
    known = {
        topic.name: {
            each.partition_index: each.committed_offset for each in topic.partitions if each.committed_offset >= 0
        }
        for topic in before.topics
    }
    for topic in topics:
        offsets = {
            each.partition_index: each.committed_offset
            for each in topic.partitions
            if (topic.name, each.partition_index) in done
        }
        old = dict.fromkeys(offsets, "unknown") if before.error_code else known.get(topic.name, {})
        if moved := {partition: offset for partition, offset in offsets.items() if offset != old.get(partition)}:
            yield describe_move("set-offsets", before.group_id, topic.name, moved, old)


def _commit_and_merge(
    request: OffsetCommitRequest,
    context: RequestContext,
    accepted: list[RequestTopic],
    others: list[tuple[RequestTopic, ErrorCode]],
) -> ResultOrFuture[OffsetCommitResponse]:
    refused = [
        result for topic, error in others for result in commit_error(OffsetCommitRequest(topics=[topic]), error).topics
    ]
    if not accepted:
        return OffsetCommitResponse(topics=merge_results(refused, ()))
    result = context.node.groups.commit_offsets(replace(request, topics=accepted), context.api_version)
    return map_result(result, lambda response: OffsetCommitResponse(topics=merge_results(refused, response.topics)))
