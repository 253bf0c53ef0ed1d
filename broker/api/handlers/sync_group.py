"""SyncGroup (API key 14), versions 0-5: the group leader submits the assignment, and each member receives its part.

From version 5, a member must state the group's protocol (KIP-559).
"""

from __future__ import annotations

from typing import Final

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.messages.sync_group import SyncGroupRequest, SyncGroupResponse

PROTOCOL_VERSION: Final = 5


def handle(request: SyncGroupRequest, context: RequestContext) -> ResultOrFuture[SyncGroupResponse]:
    names_protocol = request.protocol_type is not None and request.protocol_name is not None
    if context.api_version >= PROTOCOL_VERSION and not names_protocol:
        return SyncGroupResponse(error_code=ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
    context.require(Operation.READ, ResourceType.GROUP, request.group_id)
    return context.node.groups.classic.sync(request)
