"""ShareGroupHeartbeat (API key 76), version 1: members of share groups join, stay and leave (KIP-932)."""

from __future__ import annotations

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_requests import client_of, share_requests, with_offsets_topic
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest


def handle(request: ShareGroupHeartbeatRequest, context: RequestContext) -> HandlerResult:
    requests = share_requests(context)
    context.require(Operation.READ, ResourceType.GROUP, request.group_id)
    if context.refused(Operation.DESCRIBE, ResourceType.TOPIC, request.subscribed_topic_names or (), str):
        raise ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
    return with_offsets_topic(context, lambda: requests.heartbeat(client_of(context), request))
