"""DeleteShareGroupOffsets (API key 92), version 0: deletes an empty share group's offsets for the given topics
(KIP-932).
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.api.handlers.group_requests import share_requests
from broker.coordinator.share_state.values import refusal
from broker.security.audit import change
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.ids import ZERO_UUID
from protocol.messages.delete_share_group_offsets import DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse

Topic = DeleteShareGroupOffsetsResponse.DeleteShareGroupOffsetsResponseTopic


async def handle(request: DeleteShareGroupOffsetsRequest, context: RequestContext) -> DeleteShareGroupOffsetsResponse:
    requests = share_requests(context)
    context.require(Operation.DELETE, ResourceType.GROUP, request.group_id)
    names = list(dict.fromkeys(topic.topic_name for topic in request.topics))
    refused = context.refused(Operation.READ, ResourceType.TOPIC, names, str)
    by_name = context.node.metadata.image.topics.by_name
    ids = {name: by_name[name].id for name in names if name in by_name and name not in refused}
    results = await requests.delete_offsets(request.group_id, list(ids.values()))
    deleted = [name for name, topic_id in ids.items() if topic_id in results and not results[topic_id].error]
    context.node.audit.record(
        context.origin, (change("delete-share-offsets", group=request.group_id, topic=name) for name in deleted)
    )

    def result_of(name: str) -> Topic:
        topic_id = ZERO_UUID
        if name in refused:
            result = refusal(ErrorCode.TOPIC_AUTHORIZATION_FAILED)
        elif name not in ids:
            result = refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        elif ids[name] not in results:
            result = refusal(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "There is no offset information to delete.")
        else:
            topic_id, result = ids[name], results[ids[name]]
        return Topic(topic_name=name, topic_id=topic_id, error_code=result.error, error_message=result.message)

    return DeleteShareGroupOffsetsResponse(responses=[result_of(name) for name in names])
