"""OffsetCommit (API key 8), versions 2-10: commits a group's offsets.

Only existing partitions are accepted. Topics are identified by id from version 10 (KIP-848). Counterpart:
KafkaApis.handleOffsetCommitRequest.
"""

from __future__ import annotations

from msgspec.structs import replace

from broker.api.handlers.committed_topics import merge_results, split_committable
from broker.api.handlers.context import RequestContext
from broker.coordinator.groups.errors import commit_error
from broker.coordinator.groups.offset_requests import TOPIC_ID_VERSION
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from protocol.errors import ErrorCode
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse

RequestTopic = OffsetCommitRequest.OffsetCommitRequestTopic


def handle(request: OffsetCommitRequest, context: RequestContext) -> ResultOrFuture[OffsetCommitResponse]:
    accepted, others = split_committable(request.topics, context, by_id=context.api_version >= TOPIC_ID_VERSION)
    if not others and (len(accepted) == 1 or len({topic.name for topic in accepted}) == len(accepted) > 0):
        # There are no results to merge.
        if len(accepted) < len(request.topics):
            request = replace(request, topics=accepted)
        return context.node.groups.commit_offsets(request, context.api_version)
    return _commit_and_merge(request, context, accepted, others)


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
