"""JoinGroup (API key 11), versions 0-9: a member joins a classic group, or rejoins it during a rebalance (KIP-62, 345,
394, 559, 814).

If `__consumer_offsets` has only just been created, this broker's metadata may not have that topic yet. The request then
waits briefly for the topic to appear in the metadata.
"""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from broker.api.handlers.context import RequestContext
from broker.api.handlers.group_requests import client_of
from broker.coordinator.runtime.results import ResultOrFuture
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.messages.join_group import JoinGroupRequest, JoinGroupResponse


def handle(
    request: JoinGroupRequest, context: RequestContext
) -> ResultOrFuture[JoinGroupResponse] | Coroutine[Any, Any, ResultOrFuture[JoinGroupResponse]]:
    if context.node.auto_topics.serves(GROUP_METADATA_TOPIC):
        return _join(request, context)
    return _join_first(request, context)


async def _join_first(request: JoinGroupRequest, context: RequestContext) -> ResultOrFuture[JoinGroupResponse]:
    await context.node.auto_topics.until_served([GROUP_METADATA_TOPIC], is_known_elsewhere=True)
    return _join(request, context)


def _join(request: JoinGroupRequest, context: RequestContext) -> ResultOrFuture[JoinGroupResponse]:
    return context.node.groups.classic.join(client_of(context), request)
