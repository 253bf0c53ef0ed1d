"""ShareGroupHeartbeat (API key 76), version 1: members of share groups join, stay and leave (KIP-932)."""

from __future__ import annotations

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_requests import (
    client_of,
    note_rejected_member,
    require_share_state_topic,
    share_requests,
    with_offsets_topic,
)
from broker.coordinator.groups.group import GroupType
from broker.coordinator.groups.modern.members import LEAVING_EPOCH
from broker.coordinator.runtime.results import resolve
from protocol.acls import Operation, ResourceType
from protocol.coordinator.partitioning import SHARE_STATE_TOPIC
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse


def handle(request: ShareGroupHeartbeatRequest, context: RequestContext) -> HandlerResult:
    try:
        requests = share_requests(context)
    except ApiError as error:
        note_rejected_member(context, request.group_id, GroupType.SHARE, error)
        raise
    context.require(Operation.READ, ResourceType.GROUP, request.group_id)
    if context.refused(Operation.DESCRIBE, ResourceType.TOPIC, request.subscribed_topic_names or (), str):
        raise ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)

    async def heartbeat_with_state_topic() -> ShareGroupHeartbeatResponse:
        await require_share_state_topic(context)
        response = requests.heartbeat(client_of(context), request)
        return await resolve(response)

    # Kafka responds without an error and without partitions, so that the member never learns why it waits.
    if request.member_epoch != LEAVING_EPOCH and context.node.auto_topics.why_missing(SHARE_STATE_TOPIC):
        return heartbeat_with_state_topic()
    return with_offsets_topic(context, lambda: requests.heartbeat(client_of(context), request))
