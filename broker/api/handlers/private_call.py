"""Handles Barnabas's private API on a broker listener.

Each request contains one call, such as `CompareReplicas` or `RecopyLog`. Each call has a tag that names its type. The
tag decides which component handles the call.

Calls need the ClusterAction permission, except for those in `_CLIENT_CALLS`.
"""

from __future__ import annotations

import importlib
from collections.abc import Awaitable, Callable
from typing import Final

from broker.api.handlers.context import NodeServices, RequestContext
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.private_api import PrivateCallRequest, PrivateCallResponse, read_call_tag

CLIENT_CALL_BYTES_MAX: Final = 1 << 16
"""The size limit for a call that the private API parses before it checks the sender's ClusterAction permission.

The calls in `_CLIENT_CALLS` do not need that permission, so they must fit within this size.
"""
_CLIENT_CALLS: Final[dict[str, tuple[str, Operation | None]]] = {
    "ListConnections": ("list_connections", Operation.ALTER),
    "ReadAudit": ("read_audit", Operation.ALTER),
    "ReadSeries": ("read_series", None),
    "CheckPermission": ("check_permission", None),
}
"""The calls of commands and the console, by tag: the module with their `handle_call`, and the permission that they
need on the cluster. With None, the handler checks permissions itself. A module is imported at its first call.
"""

_Handler = Callable[[NodeServices, bytes], Awaitable[bytes]]


def _append_to_copies(node: NodeServices, call: bytes) -> Awaitable[bytes]:
    from broker.api.handlers.append_to_copies import handle_call  # only needed during a migration

    return handle_call(node, call)


_HANDLERS: Final[dict[str, _Handler]] = {
    "AppendToCopies": _append_to_copies,
    "CompareReplicas": lambda node, call: node.comparison.handle(call),
    "RecopyLog": lambda node, call: node.requested_copies.handle(call, has_backup=node.backup is not None),
}
"""The handlers of the private API's calls, by tag. Calls with any other tag go to the backup service."""


async def handle(request: PrivateCallRequest, context: RequestContext) -> PrivateCallResponse:
    if len(request.call) <= CLIENT_CALL_BYTES_MAX and (row := _CLIENT_CALLS.get(read_call_tag(request.call))):
        module, operation = row
        if operation is not None:
            context.require(operation, ResourceType.CLUSTER)
        handle_call = importlib.import_module(f"{__package__}.{module}").handle_call
        return PrivateCallResponse(reply=await handle_call(request.call, context))
    context.require(Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
    handler = _HANDLERS.get(read_call_tag(request.call), _call_backup)
    return PrivateCallResponse(reply=await handler(context.node, request.call))


async def _call_backup(node: NodeServices, call: bytes) -> bytes:
    if node.backup is None:
        raise ApiError(ErrorCode.UNSUPPORTED_VERSION)
    return await node.backup.handle(call)
