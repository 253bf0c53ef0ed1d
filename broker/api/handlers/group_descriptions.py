"""Authorization and time slicing for the APIs that describe consumer, share and streams groups."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result, query_in_batches
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.schema import Message

GROUPS_AT_ONCE: Final = 16


class _Request(Protocol):
    group_ids: list[str]
    include_authorized_operations: bool


class _Described(Protocol):
    group_id: str
    error_code: int
    authorized_operations: int


def describe_visible_groups[G: _Described](
    request: _Request,
    context: RequestContext,
    describe: Callable[[Sequence[str]], ResultOrFuture[list[G]]],
    topics_of: Callable[[G], Iterable[str]],
    new_group: Callable[..., G],
    response_of: Callable[[list[G]], Message],
) -> HandlerResult:
    """Handles a request that describes groups.

    A group is described only if the sender has Describe permission on the group and on all its topics.
    """
    refused = context.refused(Operation.DESCRIBE, ResourceType.GROUP, request.group_ids, str)
    allowed = [group_id for group_id in request.group_ids if group_id not in refused]

    def visible(group: G) -> G:
        if context.refused(Operation.DESCRIBE, ResourceType.TOPIC, topics_of(group), str):
            return new_group(
                group_id=group.group_id,
                error_code=ErrorCode.TOPIC_AUTHORIZATION_FAILED,
                error_message="The group uses a topic that the client may not describe.",
            )
        if request.include_authorized_operations and not group.error_code:
            group.authorized_operations = context.operations(ResourceType.GROUP, group.group_id)
        return group

    def respond(groups: list[G]) -> Message:
        hidden = [
            new_group(group_id=each, error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED)
            for each in request.group_ids
            if each in refused
        ]
        return response_of(hidden + [visible(group) for group in groups])

    async def respond_slowly() -> Message:
        """Describes the groups `GROUPS_AT_ONCE` at a time, because monitoring tools ask for all groups together."""
        return respond(await query_in_batches(allowed, GROUPS_AT_ONCE, describe))

    return respond_slowly() if len(allowed) > GROUPS_AT_ONCE else map_result(describe(allowed), respond)
