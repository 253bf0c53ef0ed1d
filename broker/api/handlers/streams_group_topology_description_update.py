"""StreamsGroupTopologyDescriptionUpdate (API key 93), version 0: a member sends a description of its Streams topology.

Kafka passes this description to a plug-in, if one is configured. This broker loads no Java plug-ins, so it never asks a
member for a description, and responds as Kafka does without a plug-in.
"""

from __future__ import annotations

from typing import NoReturn

from broker.api.handlers.context import RequestContext
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.streams_group_topology_description_update import StreamsGroupTopologyDescriptionUpdateRequest


def handle(request: StreamsGroupTopologyDescriptionUpdateRequest, context: RequestContext) -> NoReturn:
    if not context.node.groups.settings.serves_streams_protocol():
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
    context.require(Operation.READ, ResourceType.GROUP, request.group_id)
    raise ApiError(ErrorCode.UNSUPPORTED_VERSION, "The broker has no plug-in that stores topology descriptions.")
