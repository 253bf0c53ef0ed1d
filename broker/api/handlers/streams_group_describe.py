"""StreamsGroupDescribe (API key 89), versions 0-1: streams groups with their topologies, members and tasks (KIP-1071).

Counterpart: KafkaApis.handleStreamsGroupDescribe.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_descriptions import describe_visible_groups
from broker.coordinator.groups.streams.description import DescribedGroup
from broker.coordinator.groups.streams.topology import topics_named
from protocol.errors import ApiError, ErrorCode
from protocol.messages.streams_group_describe import StreamsGroupDescribeRequest, StreamsGroupDescribeResponse

DESCRIPTION_NOT_STORED: Final = 1
"""The status code in a StreamsGroupDescribe response for a group that has no stored topology description. Kafka stores
descriptions only if a plug-in is configured.
"""


def handle(request: StreamsGroupDescribeRequest, context: RequestContext) -> HandlerResult:
    if not context.node.groups.settings.serves_streams_protocol():
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION)

    def response_of(groups: list[DescribedGroup]) -> StreamsGroupDescribeResponse:
        for group in groups:
            if request.include_topology_description and not group.error_code:
                group.topology_description_status = DESCRIPTION_NOT_STORED
        return StreamsGroupDescribeResponse(groups=groups)

    describe = context.node.groups.streams.describe
    return describe_visible_groups(request, context, describe, _topics, DescribedGroup, response_of)


def _topics(group: DescribedGroup) -> Iterator[str]:
    if group.topology is not None:
        yield from topics_named(group.topology.subtopologies or ())
