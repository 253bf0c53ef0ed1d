"""StreamsGroupHeartbeat (API key 88), versions 0-1: members of streams groups join, stay and leave (KIP-1071).

The broker creates the missing internal topics of a topology, on behalf of the member, so the member's ACLs apply. The
response does not wait for the creation. The response's status lists the missing topics, and gives the reason if they
cannot be created. Counterpart: KafkaApis.handleStreamsGroupHeartbeat.
"""

from __future__ import annotations

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_requests import client_of, note_rejected_member, with_offsets_topic
from broker.coordinator.groups.group import GroupType
from broker.coordinator.groups.streams.heartbeats import HeartbeatResult
from broker.coordinator.groups.streams.statuses import StatusCode, some_of
from broker.coordinator.groups.streams.topology import check_names, topics_named
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.streams_group_heartbeat import StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse


def handle(request: StreamsGroupHeartbeatRequest, context: RequestContext) -> HandlerResult:
    if not context.node.groups.settings.serves_streams_protocol():
        raise note_rejected_member(
            context, request.group_id, GroupType.STREAMS, ApiError(ErrorCode.UNSUPPORTED_VERSION)
        )
    context.require(Operation.READ, ResourceType.GROUP, request.group_id)
    if request.topology is not None:
        names = topics_named(request.topology.subtopologies)
        try:
            check_names(names)
        except ApiError as error:  # The generic error response has no message.
            note_rejected_member(context, request.group_id, GroupType.STREAMS, error)
            return StreamsGroupHeartbeatResponse(error_code=error.code, error_message=error.message)
        if context.refused(Operation.DESCRIBE, ResourceType.TOPIC, names, str):
            raise ApiError(ErrorCode.TOPIC_AUTHORIZATION_FAILED)

    def heartbeat() -> ResultOrFuture[StreamsGroupHeartbeatResponse]:
        result = context.node.groups.streams.heartbeat(client_of(context), request)
        return map_result(result, lambda result: _respond(result, context))

    return with_offsets_topic(context, heartbeat)


def _respond(result: HeartbeatResult, context: RequestContext) -> StreamsGroupHeartbeatResponse:
    for status in result.response.status or ():
        if status.status_code == StatusCode.MISSING_INTERNAL_TOPICS:
            status.status_detail += _create(result, context)
    return result.response


def _create(result: HeartbeatResult, context: RequestContext) -> str:
    """Requests the creation of a topology's missing internal topics.

    Returns an empty string normally. If the creation is denied or has recently failed, it returns an explanation, which
    the caller adds to the status in the heartbeat response.
    """
    if not context.authorize(Operation.CREATE, ResourceType.CLUSTER, log=False):
        refused = context.refused(Operation.CREATE, ResourceType.TOPIC, result.to_create, lambda topic: topic.name)
        if refused:
            return f"; Unauthorized to CREATE on topics {some_of(sorted(refused))}."
    # Back off for two heartbeats, so that every member sees the failure.
    pause_s = 2 * result.response.heartbeat_interval_ms / 1000
    failures = context.node.auto_topics.create_as_given(result.to_create, context.origin, pause_s)
    reasons = [f"{name} ({reason})" for name, reason in failures.items()]
    return f"; Creation failed: {some_of(reasons, 'more')}." if reasons else ""
