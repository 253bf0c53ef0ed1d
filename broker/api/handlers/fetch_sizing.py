"""Limits the size of a distant consumer's fetch responses, so that they do not overload its network link. See
`broker/network/server/response_limit.py`.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.network.server.response_limit import ResponseLimit, is_near
from broker.replication.leader.fetch_sessions import FetchContext
from broker.replication.leader.session_state import FetchPartition, PartitionResponses
from protocol.errors import ErrorCode


def limit_to_link(max_bytes: int, min_bytes: int, context: RequestContext) -> int:
    """Returns `max_bytes`, lowered to the response size that the consumer's network link can carry.

    Only distant consumers are limited in this way. `max_bytes` is never lowered below twice `min_bytes`. With a lower
    limit, a response might not reach `min_bytes`, because it holds only whole batches.
    """
    connection = context.connection
    if connection.is_near or not context.node.config.barnabas_fetch_link_sizing_enable:
        connection.response_limit = None
        return max_bytes
    info = connection.read_tcp_info()
    if info is None or is_near(info):
        connection.is_near, connection.response_limit = True, None
        return max_bytes
    limit, now_s = connection.response_limit, connection.server.monotonic()
    if limit is None:
        # The hash, because a client id can have 32 KB.
        consumer = connection.client_host, connection.principal, hash(context.client_id)
        limit = connection.response_limit = connection.server.paused_consumers.create_limit(consumer, info, now_s)
    else:
        limit.update(info, now_s)
    return min(max_bytes, max(limit.max_bytes, 2 * min_bytes))


class RoundRobinFetchContext(FetchContext):
    """The `FetchContext` for fetches without a session. Like a fetch session, it rotates the order in which partitions
    are read.

    A consumer without a session may list its partitions in the same order in every fetch. It expects the response to
    have room for all of them. But this broker limits the response size for distant consumers. The first partitions
    could then fill every response, and the last ones would never be read.

    So this context first reads the partitions that have waited longest to be served. The response still lists the
    partitions in the order of the request.
    """

    __slots__ = ("_limit", "_whole")

    def __init__(self, whole: FetchContext, limit: ResponseLimit) -> None:
        super().__init__(whole.partitions, whole.error)
        self._whole = whole
        self._limit = limit

    def begin_read(self) -> list[FetchPartition]:
        # A new partition comes last, because clients leave one out while they still have its records.
        places = self._limit.read_order
        return sorted(self.partitions, key=lambda each: places.get(each.key, len(places)))

    def finish(self, responses: PartitionResponses) -> tuple[ErrorCode, int, PartitionResponses]:
        served_last = sorted(responses, key=lambda pair: bool(pair[1].records))
        self._limit.read_order = {each.key: place for place, (each, _) in enumerate(served_last)}
        places = {each.key: place for place, each in enumerate(self.partitions)}
        return self._whole.finish(sorted(responses, key=lambda pair: places[pair[0].key]))
