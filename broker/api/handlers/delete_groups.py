"""DeleteGroups (API key 42), versions 0-3: deletes empty groups and their offsets (KIP-229).

Apache Kafka writes a single batch of tombstones to each affected `__consumer_offsets` partition. If that batch is too
large, none of the groups in the batch is deleted. This handler deletes a few groups at a time instead.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result, query_in_batches
from broker.security.audit import change
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.messages.delete_groups import DeleteGroupsRequest, DeleteGroupsResponse

GROUPS_AT_ONCE: Final = 16

Result = DeleteGroupsResponse.DeletableGroupResult


def handle(request: DeleteGroupsRequest, context: RequestContext) -> HandlerResult:
    group_ids = list(dict.fromkeys(request.groups_names))
    refused: list[Result] = []
    if hidden := context.refused(Operation.DELETE, ResourceType.GROUP, group_ids, str):
        group_ids = [group_id for group_id in group_ids if group_id not in hidden]
        refused = [Result(group_id=each, error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED) for each in hidden]
    if len(group_ids) > GROUPS_AT_ONCE:
        return _handle_slowly(group_ids, refused, context)
    response = _delete(context, group_ids)
    return map_result(response, lambda results: DeleteGroupsResponse(results=results + refused))


def _delete(context: RequestContext, group_ids: Sequence[str]) -> ResultOrFuture[list[Result]]:
    def audit(results: list[Result]) -> list[Result]:
        deleted = [each.group_id for each in results if not each.error_code]
        context.node.audit.record(context.origin, (change("delete-group", group=each) for each in deleted))
        return results

    return map_result(context.node.groups.delete_groups(group_ids), audit)


async def _handle_slowly(
    group_ids: Sequence[str], refused: list[Result], context: RequestContext
) -> DeleteGroupsResponse:
    results = await query_in_batches(group_ids, GROUPS_AT_ONCE, partial(_delete, context))
    return DeleteGroupsResponse(results=refused + results)
