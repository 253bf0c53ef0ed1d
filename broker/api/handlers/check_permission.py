"""Tells a client whether it has a permission. Any login may ask about itself, and a "no" is not logged as a denial."""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.permission_call import CheckPermission
from protocol.extensions.private_api import decode_call
from protocol.extensions.serialization import to_msgpack
from protocol.operations import OPERATIONS


async def handle_call(data: bytes, context: RequestContext) -> bytes:
    call = decode_call(data, CheckPermission)
    if call.resource_type not in OPERATIONS:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"{call.resource_type.name} is not a type of resource")
    if call.name is None:
        return to_msgpack(context.allows_some(call.operation, call.resource_type))
    return to_msgpack(context.authorize(call.operation, call.resource_type, call.name, log=False))
