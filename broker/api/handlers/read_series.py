"""Handles the private API's call `ReadSeries`, which returns time series.

The sender needs Describe permission on each topic and group whose series it reads. For the node's own series, it needs
Describe on the cluster.
"""

from __future__ import annotations

from functools import cache

from broker.api.handlers.context import RequestContext
from broker.environment.time_slicing import compute_in_slices
from broker.series.query import read_series
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.private_api import decode_call
from protocol.extensions.serialization import to_msgpack
from protocol.extensions.series_call import ACTIVITY_TOPICS_MAX, POINTS_KEPT, ReadSeries


async def handle_call(data: bytes, context: RequestContext) -> bytes:
    node = context.node
    if node.series is None:
        raise ApiError(ErrorCode.BROKER_NOT_AVAILABLE)
    call = decode_call(data, ReadSeries)
    if call.resolution not in POINTS_KEPT:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"there are no series with the resolution {call.resolution}")
    if len(call.activity_of) > ACTIVITY_TOPICS_MAX:
        raise ApiError(ErrorCode.INVALID_REQUEST, f"a call can name at most {ACTIVITY_TOPICS_MAX} topics")

    @cache
    def may_describe(resource: ResourceType, name: str | None) -> bool:
        if name is not None:
            return context.authorize(Operation.DESCRIBE, resource, name, log=False)
        return node.authorizer is None or node.authorizer.allows_all(context.origin, Operation.DESCRIBE, resource)

    steps = read_series(node.series, call, may_describe, node.clock.wall_ms())
    return to_msgpack(await compute_in_slices(steps, node.clock))
