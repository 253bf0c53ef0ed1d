"""ShareGroupDescribe (API key 77), version 1: share groups with their members and assignments (KIP-932)."""

from __future__ import annotations

from collections.abc import Iterator

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.group_descriptions import describe_visible_groups
from broker.api.handlers.group_requests import share_requests
from protocol.messages.share_group_describe import ShareGroupDescribeRequest, ShareGroupDescribeResponse

Group = ShareGroupDescribeResponse.DescribedGroup


def handle(request: ShareGroupDescribeRequest, context: RequestContext) -> HandlerResult:
    describe = share_requests(context).describe
    return describe_visible_groups(
        request, context, describe, _topics, Group, lambda groups: ShareGroupDescribeResponse(groups=groups)
    )


def _topics(group: Group) -> Iterator[str]:
    for member in group.members:
        for each in member.assignment.topic_partitions:
            yield each.topic_name
