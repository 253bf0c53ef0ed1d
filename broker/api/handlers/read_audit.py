"""Handles the private API's call `ReadAudit`, which returns a node's history of administrative changes.

On a broker's listener, the sender needs Alter on the cluster. A broker passes a call for a controller on to that
controller's listener, where the broker's own ClusterAction permits it.
"""

from __future__ import annotations

import asyncio
from typing import Final

from broker.api.handlers.context import RequestContext, Services
from broker.environment.time_slicing import compute_in_slices
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.audit_call import ReadAudit
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse, decode_call
from protocol.extensions.serialization import to_msgpack

CONTROLLER_TIMEOUT_S: Final = 4.0
"""Shorter than the time for which the caller waits for this broker."""


async def handle_call(data: bytes, context: RequestContext) -> bytes:
    call, voters = decode_call(data, ReadAudit), context.node.voters()
    if call.controller is None:
        return await read_own_history(call, context.node, voters.ids)
    controller = voters.node(call.controller, context.node.config.controller_listener_names[0])
    if controller is None:
        raise ApiError(ErrorCode.BROKER_NOT_AVAILABLE)
    try:
        async with asyncio.timeout(CONTROLLER_TIMEOUT_S):
            response = await context.node.controller.ask_controller(controller, PrivateCallRequest(call=data))
    except OSError:
        raise ApiError(ErrorCode.BROKER_NOT_AVAILABLE) from None
    assert isinstance(response, PrivateCallResponse)
    return response.reply


async def read_own_history(call: ReadAudit, node: Services, voters: list[int]) -> bytes:
    return to_msgpack(await compute_in_slices(node.audit.history.read(call, voters), node.clock))
