"""ConsumerGroupHeartbeat (API key 68), versions 0-1: members of consumer groups join, stay and leave (KIP-848)."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_requests import client_of, note_rejected_member, with_offsets_topic
from broker.coordinator.groups.group import GroupType
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.consumer_group_heartbeat import ConsumerGroupHeartbeatRequest


def handle(request: ConsumerGroupHeartbeatRequest, context: RequestContext) -> HandlerResult:
    if not context.node.groups.settings.serves_consumer_protocol():
        raise note_rejected_member(
            context, request.group_id, GroupType.CONSUMER, ApiError(ErrorCode.UNSUPPORTED_VERSION)
        )
    if context.node.authorizer is not None:
        context.require(Operation.READ, ResourceType.GROUP, request.group_id)
        if context.refused(Operation.DESCRIBE, ResourceType.TOPIC, request.subscribed_topic_names or (), str):
            raise ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)

    def hidden(topics: Iterable[str]) -> frozenset[str]:
        return context.refused(Operation.DESCRIBE, ResourceType.TOPIC, topics, str, log=False)

    heartbeat = partial(context.node.groups.consumer.heartbeat, client_of(context), request, hidden)
    return with_offsets_topic(context, heartbeat)
