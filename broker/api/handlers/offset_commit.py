"""OffsetCommit (API key 8), versions 2-10: a group's positions are stored.

Only positions in partitions that exist are taken; topics go by id from version 10 (KIP-848). Counterpart:
KafkaApis.handleOffsetCommitRequest.
"""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from broker.api.handlers.committed_topics import merged, sort_out
from broker.api.handlers.context import RequestContext
from broker.api.handlers.group_requests import client_of
from broker.coordinator.groups.offset_errors import commit_error
from broker.coordinator.runtime.results import Answer, mapped
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse

TOPIC_ID_VERSION: Final = 10


def handle(request: OffsetCommitRequest, context: RequestContext) -> Answer[OffsetCommitResponse]:
    accepted, others = sort_out(request.topics, context, by_id=context.api_version >= TOPIC_ID_VERSION)
    refused = [
        answer for topic, error in others for answer in commit_error(OffsetCommitRequest(topics=[topic]), error).topics
    ]
    if not accepted:
        return OffsetCommitResponse(topics=merged(refused, ()))
    answer = context.node.groups.commit_offsets(client_of(context), replace(request, topics=accepted))
    return mapped(answer, lambda response: OffsetCommitResponse(topics=merged(refused, response.topics)))
