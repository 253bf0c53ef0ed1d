"""ListGroups (API key 16), versions 0-5: the groups that this broker coordinates (KIP-518, KIP-848).

Without Describe on the cluster, a client sees only the groups that it may describe.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from protocol.acls import Operation, ResourceType
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse


def handle(request: ListGroupsRequest, context: RequestContext) -> ResultOrFuture[ListGroupsResponse]:
    result = context.node.groups.list_groups(request)
    if context.authorize(Operation.DESCRIBE, ResourceType.CLUSTER, log=False):
        return result

    def respond(response: ListGroupsResponse) -> ListGroupsResponse:
        hidden = context.refused(Operation.DESCRIBE, ResourceType.GROUP, response.groups, _group_id, log=False)
        response.groups = [group for group in response.groups if group.group_id not in hidden]
        return response

    return map_result(result, respond)


def _group_id(group: ListGroupsResponse.ListedGroup) -> str:
    return group.group_id
