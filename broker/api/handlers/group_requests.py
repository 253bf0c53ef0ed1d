"""Helpers shared by the handlers of the group APIs."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from broker.api.handlers.context import RequestContext
from broker.coordinator.groups.group import ClientInfo, GroupType
from broker.coordinator.groups.member_refusals import Applicant
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC
from protocol.errors import ApiError, ErrorCode
from protocol.java_address import java_address

if TYPE_CHECKING:
    from broker.coordinator.groups.share.requests import ShareRequests


def client_of(context: RequestContext) -> ClientInfo:
    """Returns the sender's client id, address and API version, for the group coordinator.

    The address is in Java's format, such as "/127.0.0.1", as in DescribeGroups and `__consumer_offsets`.
    """
    return ClientInfo(context.client_id or "", f"/{java_address(context.connection.client_host)}", context.api_version)


def note_rejected_member(context: RequestContext, group_id: str, protocol: GroupType, error: ApiError) -> ApiError:
    """Tells the group coordinator that a handler has rejected a joining member without passing its request on. Returns
    `error`.
    """
    applicant = Applicant(client_of(context), group_id, protocol.value, is_new=True)
    context.node.groups.member_refusals.on_error(applicant, error)
    return error


def share_requests(context: RequestContext) -> ShareRequests:
    """Returns the coordinator's interface for share groups. Raises ApiError if share groups are disabled."""
    if not context.node.groups.settings.serves_share_protocol():
        message = "Share groups are off, because share.version is 0. `barnabas cluster upgrade` raises it."
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION, message)
    return context.node.groups.share


async def require_share_state_topic(context: RequestContext) -> None:
    """Creates `__share_group_state` if it is missing. Raises ApiError with the reason if the creation fails."""
    topics = context.node.auto_topics
    if topics.serves(SHARE_STATE_TOPIC):
        return
    topics.create([SHARE_STATE_TOPIC])
    await topics.until_served([SHARE_STATE_TOPIC])
    reason = topics.why_missing(SHARE_STATE_TOPIC)
    if reason is not None:
        raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE, reason)


def with_offsets_topic[T](context: RequestContext, act: Callable[[], T]) -> T | Coroutine[Any, Any, T]:
    """Calls `act` once this broker's metadata has the topic `__consumer_offsets`, or after a short timeout.

    The wait matters just after the topic is created. Another broker may learn of the topic first, and tell a client
    that this broker coordinates the client's group. The client's request can then arrive before this broker knows the
    topic.
    """
    if context.node.auto_topics.serves(GROUP_METADATA_TOPIC):
        return act()

    async def act_later() -> T:
        await context.node.auto_topics.until_served([GROUP_METADATA_TOPIC], is_known_elsewhere=True)
        return act()

    return act_later()
