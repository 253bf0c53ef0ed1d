"""LeaveGroup (API key 13), versions 0-5: members leave a classic group, or are removed by an administrator.

Before version 3, a request names one member, and the response's top-level error is that member's error. KIP-345,
KIP-800.
"""

from __future__ import annotations

from typing import Final

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from protocol.messages.leave_group import LeaveGroupRequest, LeaveGroupResponse

BATCH_VERSION: Final = 3


def handle(request: LeaveGroupRequest, context: RequestContext) -> ResultOrFuture[LeaveGroupResponse]:
    groups = context.node.groups
    if context.api_version >= BATCH_VERSION:
        return groups.classic.leave(request)
    member = LeaveGroupRequest.MemberIdentity(member_id=request.member_id)
    batch = LeaveGroupRequest(group_id=request.group_id, members=[member])
    return map_result(groups.classic.leave(batch), _of_one_member)


def _of_one_member(response: LeaveGroupResponse) -> LeaveGroupResponse:
    error_code = response.error_code or response.members[0].error_code
    return LeaveGroupResponse(error_code=error_code)
