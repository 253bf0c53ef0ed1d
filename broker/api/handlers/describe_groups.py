"""DescribeGroups (API key 15), versions 0-6: classic groups of any protocol type, with their members.

An unknown group is reported as Dead before version 6, and as GROUP_ID_NOT_FOUND from then on (KIP-1043).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_requests import client_of
from broker.coordinator.runtime.results import ResultOrFuture, map_result, query_in_batches
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse

GROUPS_AT_ONCE: Final = 16

Group = DescribeGroupsResponse.DescribedGroup


def handle(request: DescribeGroupsRequest, context: RequestContext) -> HandlerResult:
    refused = context.refused(Operation.DESCRIBE, ResourceType.GROUP, request.groups, str)
    allowed = [group_id for group_id in request.groups if group_id not in refused] if refused else request.groups

    def respond(groups: list[Group]) -> DescribeGroupsResponse:
        if request.include_authorized_operations:
            for group in groups:
                if not group.error_code:
                    group.authorized_operations = context.operations(ResourceType.GROUP, group.group_id)
        return DescribeGroupsResponse(
            groups=[_unauthorized_result(each) for each in request.groups if each in refused] + groups
        )

    def describe(group_ids: Sequence[str]) -> ResultOrFuture[list[Group]]:
        return context.node.groups.describe_groups(client_of(context), group_ids)

    async def respond_slowly() -> DescribeGroupsResponse:
        """Describes the groups a portion at a time, because monitoring tools ask for all groups in one request."""
        return respond(await query_in_batches(allowed, GROUPS_AT_ONCE, describe))

    return respond_slowly() if len(allowed) > GROUPS_AT_ONCE else map_result(describe(allowed), respond)


def _unauthorized_result(group_id: str) -> Group:
    return Group(group_id=group_id, error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED)
