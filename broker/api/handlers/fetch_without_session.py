"""The fast path for a consumer's sessionless Fetch. It runs no Python code for an idle partition."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from itertools import compress, count
from operator import itemgetter, not_
from typing import TYPE_CHECKING, Any, Final

import msgspec

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.fetch_fast_read import READ_AT_ONCE, Result, charge_fetch, read_partitions
from broker.network.server.outcome import Frame
from broker.replication.leader.delayed import DelayedFetch
from broker.replication.leader.fetch_reader import FetchParams, readable_bytes
from broker.replication.leader.fetch_sessions import NO_SESSION
from broker.replication.leader.idle_responses import IdleResponses
from broker.replication.replica import Replica
from protocol.acls import Operation
from protocol.apis import FETCH, request_header_version
from protocol.errors import ApiError, StorageError
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.header import RequestHeader
from protocol.native import native as _native
from protocol.schema import decode, decode_prefix

if TYPE_CHECKING:
    from protocol.native._native import Asked, Fetched


IDLE_FROM: Final = 8
"""The responses for idle partitions (those without new records) are cached if a fetch has at least this many
partitions. For a smaller fetch, it is cheaper to read every partition each time."""
PARTITIONS_MAX: Final = 10_000
"""The maximum number of partitions in a request on this fast path. A larger request would block the event loop, so the
general path reads it in slices.
"""

_KEY: Final = itemgetter(0)
_SIZE: Final = 5
"""The index at which a `Fetched` tuple holds the records' size in bytes."""

Handle = Callable[[FetchRequest, RequestContext], HandlerResult]


class _ReadResult(msgspec.Struct, gc=False):
    responses: list[Fetched]
    """The results for all partitions, in the order of the request."""
    active: list[Asked]
    found: dict[Replica, Fetched]
    """The read result of each partition in `active`, in the same order.

    Both `active` and `found` leave out the idle partitions (those without new records) whose responses are cached.
    """
    size: int


def fetch_without_session(
    handle: Handle, frame: Frame, asked: list[Asked], params: FetchParams, context: RequestContext
) -> Result:
    """Serves a consumer's sessionless Fetch on the fast path, or returns None if the fetch needs the general path.

    `handle` is the general path's handler. It is called if the fetch waits for data and then needs the general path.
    """
    if not 0 < len(asked) <= PARTITIONS_MAX or len({*map(_KEY, asked)}) < len(asked):  # A partition is named twice.
        return None
    idle = _find_idle_responses(params, context) if len(asked) >= IDLE_FROM else None
    result = _read(idle, asked, params, context)
    if result is None:
        return None
    authorizer = context.node.authorizer
    if authorizer is not None and not authorizer.has_granted(
        context.principal, context.client_host, Operation.READ, _topics(idle, result.found)
    ):
        return None
    if result.size >= params.min_bytes or params.max_wait_ms <= 0:
        return _respond(idle, result, params, context)
    # The frame may be a view of a shared buffer, which is reused during the wait.
    respond = partial(_respond_after_wait, handle, bytes(frame), idle, asked, params, context)
    fetch = DelayedFetch(
        context.node.replicas.purgatory,
        params.max_wait_ms,
        params.min_bytes,
        partial(_available_bytes, params),
        respond,
    )
    if idle is not None:
        idle.reads += 1
        idle.waiting = fetch
    for requested, (replica, fetched) in zip(result.active, result.found.items(), strict=True):
        replica.stats.total_fetch_requests += 1
        fetch.watch(replica, requested, fetched[_SIZE])
    if result.size:
        fetch.recheck_all()
    return fetch


def _find_idle_responses(params: FetchParams, context: RequestContext) -> IdleResponses | None:
    """Returns the connection's cache of fetch responses for idle partitions (those without new records).

    Returns None if an earlier fetch on the connection is still using the cache.
    """
    idle = context.connection.fetch_state
    if isinstance(idle, IdleResponses):
        if idle.waiting is not None:
            return None
        if idle.is_committed == params.is_read_committed:
            return idle
        idle.close()
    new = context.connection.fetch_state = IdleResponses(params.is_read_committed)
    return new


def _read(
    idle: IdleResponses | None, asked: list[Asked], params: FetchParams, context: RequestContext
) -> _ReadResult | None:
    """Reads the requested partitions. Returns None if the fetch needs the general path.

    `idle` caches the responses for partitions without new records. A partition in that cache is not read.

    The fast path reads at most `READ_AT_ONCE` partitions. If more need reading, the fetch needs the general path. Even
    then, if there is a cache, this function reads `READ_AT_ONCE` partitions to fill it. The next fetch then has fewer
    partitions to read, and may stay on the fast path.
    """
    if idle is None:
        read = read_partitions(asked, params, context) if len(asked) <= READ_AT_ONCE else None
        return None if read is None else _ReadResult([*read[0].values()], asked, *read)
    responses: list[Any] = [*map(idle.responses.get, asked)]
    missing = [*compress(count(), map(not_, responses))]
    if len(idle.responses) > len(asked) - len(missing):
        idle.keep_only(asked)
    read = read_partitions(map(asked.__getitem__, missing[:READ_AT_ONCE]), params, context)
    if read is None:
        return None
    found, size = read
    result = _ReadResult(responses, [], {}, size)
    for number, (replica, fetched) in zip(missing, found.items(), strict=False):
        responses[number] = fetched
        _, _, offset, _, _, _ = requested = asked[number]
        _, _, high_watermark, stable_offset, _, _, _ = fetched
        if offset == (stable_offset if params.is_read_committed else high_watermark):
            idle.add(requested, replica, fetched)
        else:
            result.active.append(requested)
            result.found[replica] = fetched
    return result if len(missing) <= READ_AT_ONCE else None


def _topics(idle: IdleResponses | None, replicas: Iterable[Replica]) -> set[str]:
    return {replica.topic_partition.topic for replica in replicas}.union(() if idle is None else idle.topics)


def _respond(idle: IdleResponses | None, result: _ReadResult, params: FetchParams, context: RequestContext) -> Result:
    if context.node.authorizer is not None:
        context.node.authorizer.relied_on(_topics(idle, result.found))
    throttle_ms = 0 if context.charges is None else charge_fetch(context.charges, result.responses, params, context)
    if idle is not None:
        idle.reads += 1
    for replica, fetched in result.found.items():
        replica.stats.total_fetch_requests += 1
        if not throttle_ms:
            replica.stats.bytes_out += fetched[_SIZE]
    if throttle_ms:
        return FetchResponse(throttle_time_ms=throttle_ms)
    context.codes = 1 + len(result.responses)
    return _native.write_fetched(
        context.api_version, context.correlation_id, NO_SESSION, params.is_read_committed, result.responses
    )


def _available_bytes(params: FetchParams, replica: Replica, requested: Asked) -> int:
    """Returns how many bytes a waiting fetch could now read from a partition.

    The caller only needs to know whether the fetch has reached `min_bytes` and can stop waiting. So the result is not
    always exact. For a partition with new records, the result is simply `min_bytes` in two cases:

    - `min_bytes` is at most 1, so any new record is enough.
    - The size of the new records cannot be measured.
    """
    _, _, offset, _, partition_max, _ = requested
    log = replica.log
    end_offset = log.last_stable_offset if params.is_read_committed else log.high_watermark
    if offset == end_offset:
        return 0
    if params.min_bytes <= 1:
        return params.min_bytes  # Any new record is enough, so the size is not needed.
    try:
        return readable_bytes(log, offset, partition_max, end_offset, params)
    except ApiError, StorageError, BlockingIOError:
        return params.min_bytes


def _respond_after_wait(
    handle: Handle,
    frame: bytes,
    idle: IdleResponses | None,
    asked: list[Asked],
    params: FetchParams,
    context: RequestContext,
) -> Result:
    if idle is not None:
        idle.waiting = None
    if result := _read(idle, asked, params, context):
        return _respond(idle, result, params, context)
    version = context.api_version
    _, position = decode_prefix(RequestHeader, request_header_version(FETCH, version), frame, 0)
    request = decode(FetchRequest, version, frame, position)
    request.max_wait_ms = 0  # It has waited already.
    return handle(request, context)
