"""ListGroups (API key 16), versions 0-5: the groups that this broker coordinates (KIP-518, KIP-848).

Without the Describe permission on the cluster, a client sees only the groups that it may describe.

Barnabas adds three private tagged fields to the request:

- One asks for the age of each group's oldest unread record.
- One asks which groups have left records unread for too long.
- One carries data between brokers, for their lag monitoring (`broker/lag/`).

The first two need the same ACLs as OffsetFetch.
"""

from __future__ import annotations

from functools import cache, partial

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result, resolve
from broker.environment.time_slicing import TimeSlicer
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, DecodeError, ErrorCode
from protocol.extensions.group_backlog import WatchedShards
from protocol.extensions.group_lag import LagQuery
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse


def handle(request: ListGroupsRequest, context: RequestContext) -> HandlerResult:
    try:
        query = decode_tag(request, Tag.GROUP_LAG, LagQuery)
        backlog_query = decode_tag(request, Tag.GROUP_BACKLOGS, LagQuery)
        unowned_query = decode_tag(request, Tag.UNOWNED_PARTITIONS, LagQuery)
        watched = decode_tag(request, Tag.WATCHED_GROUPS, WatchedShards)
    except DecodeError as error:
        raise ApiError(ErrorCode.INVALID_REQUEST, str(error)) from None
    if watched is not None:
        context.require(Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
        context.node.lag.receive_watched(watched)
        return ListGroupsResponse()
    if unowned_query is not None:
        return _report_unowned(unowned_query, context)
    if backlog_query is not None:
        return _report_backlogs(request, context)
    return _list(request, context) if query is None else _report_lag(request, query, context)


def _report_unowned(query: LagQuery, context: RequestContext) -> ListGroupsResponse:
    may_describe = partial(context.authorize, Operation.DESCRIBE, log=False)
    unowned = [
        each
        for each in context.node.lag.report_unowned(query.group)
        if may_describe(ResourceType.GROUP, each.group) and may_describe(ResourceType.TOPIC, each.topic)
    ]
    response = ListGroupsResponse()
    encode_tag(response, Tag.UNOWNED_PARTITIONS, unowned)
    return response


async def _report_backlogs(request: ListGroupsRequest, context: RequestContext) -> ListGroupsResponse:
    may_describe = partial(context.authorize, Operation.DESCRIBE, log=False)
    response = await resolve(_list(request, context))
    backlogs = [
        each
        for each in context.node.lag.report_backlogs()
        if may_describe(ResourceType.GROUP, each.group)
        and (not each.topic or may_describe(ResourceType.TOPIC, each.topic))
    ]
    encode_tag(response, Tag.GROUP_BACKLOGS, backlogs)
    return response


async def _report_lag(request: ListGroupsRequest, query: LagQuery, context: RequestContext) -> ListGroupsResponse:
    @cache
    def may_describe(resource: ResourceType, name: str) -> bool:
        return context.authorize(Operation.DESCRIBE, resource, name, log=False)

    def is_visible(group: str, topic: str) -> bool:
        return may_describe(ResourceType.GROUP, group) and may_describe(ResourceType.TOPIC, topic)

    # The list has an error if groups are missing because they are being loaded.
    response = await resolve(_list(request, context)) if query.group is None else ListGroupsResponse()
    lags = context.node.lag.report(TimeSlicer(context.node.clock).pause, query.group, is_visible)
    encode_tag(response, Tag.GROUP_LAG, [each async for each in lags])
    return response


def _list(request: ListGroupsRequest, context: RequestContext) -> ResultOrFuture[ListGroupsResponse]:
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
