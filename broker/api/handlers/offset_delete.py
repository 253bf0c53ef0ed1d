"""OffsetDelete (API key 47), version 0: deletes a group's offsets in topics that the group does not subscribe to
(KIP-496).

Counterpart: KafkaApis.handleOffsetDeleteRequest.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from broker.security.audit import change, join_numbers
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.messages.offset_delete import OffsetDeleteRequest, OffsetDeleteResponse

RequestTopic = OffsetDeleteRequest.OffsetDeleteRequestTopic
ResponseTopic = OffsetDeleteResponse.OffsetDeleteResponseTopic


def handle(request: OffsetDeleteRequest, context: RequestContext) -> ResultOrFuture[OffsetDeleteResponse]:
    topics = context.node.metadata.image.topics.by_name
    known: list[RequestTopic] = []
    refused: list[ResponseTopic] = []
    hidden = context.refused(Operation.READ, ResourceType.TOPIC, request.topics, lambda topic: topic.name)
    for topic in request.topics:
        if topic.name in hidden:
            indexes = [each.partition_index for each in topic.partitions]
            refused.append(_error_result(topic.name, indexes, ErrorCode.TOPIC_AUTHORIZATION_FAILED))
            continue
        image = topics.get(topic.name)
        existing = {} if image is None else image.partitions
        present = [each for each in topic.partitions if each.partition_index in existing]
        missing = [each for each in topic.partitions if each.partition_index not in existing]
        if present:
            known.append(RequestTopic(name=topic.name, partitions=present))
        if missing:
            indexes = [each.partition_index for each in missing]
            refused.append(_error_result(topic.name, indexes, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION))
    stored: set[tuple[str, int]] = set()
    deletion = OffsetDeleteRequest(group_id=request.group_id, topics=known)
    result = context.node.groups.delete_offsets(deletion, on_stored=stored.update)

    def respond(response: OffsetDeleteResponse) -> OffsetDeleteResponse:
        changes = []
        for topic in () if response.error_code else response.topics:
            done = (each.partition_index for each in topic.partitions if not each.error_code)
            if deleted := join_numbers(index for index in done if (topic.name, index) in stored):
                changes.append(change("delete-offsets", group=request.group_id, topic=topic.name, partitions=deleted))
        context.node.audit.record(context.origin, changes)
        return _with_refused(response, refused)

    return map_result(result, respond)


def _error_result(name: str, indexes: list[int], error: ErrorCode) -> ResponseTopic:
    return ResponseTopic(
        name=name,
        partitions=[
            OffsetDeleteResponse.OffsetDeleteResponsePartition(partition_index=index, error_code=error)
            for index in indexes
        ],
    )


def _with_refused(response: OffsetDeleteResponse, refused: list[ResponseTopic]) -> OffsetDeleteResponse:
    if response.error_code:
        return response
    topics = {topic.name: topic for topic in refused}
    for topic in response.topics:
        present = topics.setdefault(topic.name, topic)
        if present is not topic:
            present.partitions += topic.partitions
    response.topics = list(topics.values())
    return response
