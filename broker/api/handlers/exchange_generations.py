"""Handles the private API on a controller listener. Two nodes use this call to exchange their
generations. A broker also passes on `ReadAudit` calls.

Each restore from a backup has an id. A node's generation is the id of the restore that produced the node's data.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from broker.api.handlers.context import ControllerContext, HandlerResult
from broker.network.server.outcome import CloseConnectionError
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.audit_call import ReadAudit
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse, decode_call, read_call_tag

GENERATION_BYTES_MAX: Final = 64


def handle(request: PrivateCallRequest, context: ControllerContext) -> HandlerResult:
    if read_call_tag(request.call) == ReadAudit.__name__:
        return _read_audit(request.call, context)
    text = bytes(request.call).decode("ascii", "replace")
    if len(text) > GENERATION_BYTES_MAX or not text.isprintable():
        raise ApiError(ErrorCode.INVALID_REQUEST)
    context.connection.generation = text
    with suppress(CloseConnectionError):  # The other node needs the response to say why it is rejected.
        context.node.check_generation(context.connection)
    return PrivateCallResponse(reply=context.node.generation().encode())


async def _read_audit(call: bytes, context: ControllerContext) -> PrivateCallResponse:
    from broker.api.handlers.read_audit import read_own_history  # only needed on a controller that is not a broker

    return PrivateCallResponse(reply=await read_own_history(decode_call(call, ReadAudit), context.node, []))
