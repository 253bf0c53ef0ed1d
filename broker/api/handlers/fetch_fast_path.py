"""The fast path for Fetch, from frame to response, using the C extension.

It handles consumers without a session, and the next request in the session of a consumer or an in-sync follower, if
they read near the end of logs led by this broker. `read_fetch` parses the request and `write_fetched` encodes the
response. The fast path reports no errors: `fetch.py` takes over, with the whole request or, once the session has
advanced, with the read.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Any, Final, TypeAlias

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.fetch_authorization import identify_reader
from broker.environment.file_range import FileRange
from broker.network.server.outcome import Frame, Parts
from broker.replication.leader.delayed import DelayedFetch
from broker.replication.leader.fetch_positions import take_positions
from broker.replication.leader.fetch_reader import COPIED_BYTES_MAX, READ_COMMITTED, FetchParams, available_bytes
from broker.replication.leader.fetch_sessions import FINAL_EPOCH, NO_SESSION, FetchContext, IncrementalContext
from broker.replication.leader.session_state import FetchSession
from broker.replication.partition import NO_EPOCH
from broker.replication.replica import Replica
from protocol.acls import CLUSTER_NAME, Operation, ResourceType
from protocol.apis import FETCH, request_header_version
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.header import RequestHeader
from protocol.native import native as _native
from protocol.schema import decode, decode_prefix

if TYPE_CHECKING:
    from broker.api.throttling import Charges
    from broker.security.authorizer import Authorizer
    from protocol.native._native import Asked, Fetched


FLEXIBLE_VERSION: Final = 12
TOPIC_ID_VERSION: Final = 13
READ_AT_ONCE: Final = 200
"""The maximum number of partitions read in one loop iteration."""

_SIZE: Final = 5
"""The index of the size in `Fetched`."""
_ASKED: Final = attrgetter(
    "key", "current_leader_epoch", "fetch_offset", "log_start_offset", "max_bytes", "last_fetched_epoch"
)
"""Makes `Asked` of a session's partition."""

Result: TypeAlias = "HandlerResult | Parts"
Handle = Callable[[FetchRequest, RequestContext], HandlerResult]
Read = Callable[[FetchContext, FetchParams, RequestContext, bool], HandlerResult]
"""The general path from the read on. The flag is False after a wait."""


def try_fetch(handle: Handle, read: Read, frame: Frame, context: RequestContext) -> Result:
    """Returns None if the request needs the general path, which `handle` and `read` belong to."""
    request = _native.read_fetch(frame)
    if request is None:
        return None
    max_wait_ms, min_bytes, max_bytes, isolation_level, session_id, epoch, asked, replica_id, replica_epoch, rack = (
        request
    )
    node = context.node
    if rack and node.replicas.selects_by_rack:
        return None
    if context.charges is not None:
        context.charges.is_exempt |= replica_id >= 0
        max_bytes = int(min(max_bytes, context.charges.fetch_max_bytes))
    if max_bytes > node.config.fetch_max_bytes:
        max_bytes = node.config.fetch_max_bytes
    if min_bytes > max_bytes:  # The fetch would wait for more bytes than its response may have.
        min_bytes = max_bytes
    is_committed, listener = isolation_level == READ_COMMITTED, context.connection.listener_name
    params = FetchParams(
        replica_id, replica_epoch, max_bytes, min_bytes, max_wait_ms, is_committed, True, rack, listener
    )
    if epoch == FINAL_EPOCH:
        is_ordinary = session_id == NO_SESSION and replica_id < 0 and 0 < len(asked) <= READ_AT_ONCE
        return _fetch_without_session(handle, frame, asked, params, context) if is_ordinary else None
    session = node.fetch_sessions.find_next(session_id, epoch, asked, context.api_version >= TOPIC_ID_VERSION)
    if session is None:
        return None
    identify_reader(session, params, context)
    if node.authorizer is not None and not _is_authorized(node.authorizer, session, params, context):
        return None
    # No return of None from here on.
    context.is_from_follower = replica_id >= 0
    node.fetch_sessions.advance(session)
    manager = node.replicas
    if not take_positions(manager, session, params, [*session.active.values()]):
        session.resolve_names(node.metadata.topic_name)
        return read(IncrementalContext(session, session.epoch), params, context, True)
    if session.active or max_wait_ms <= 0 or min_bytes <= 0 or not session.idle:
        return _respond_in_session(read, session, session.epoch, params, context, True)
    session.reads += 1
    respond = partial(_respond_in_session, read, session, session.epoch, params, context, False)
    session.waiting = DelayedFetch(
        manager.purgatory, max_wait_ms, min_bytes, partial(available_bytes, manager, params), respond
    )
    return session.waiting


def _read_partitions(
    asked: Iterable[Asked], params: FetchParams, context: RequestContext
) -> tuple[dict[Replica, Fetched], int] | None:
    """Returns the data of all partitions and its size, or None if one needs the general path. It changes nothing."""
    manager = context.node.replicas
    hosted: Mapping[Any, Replica] = manager.by_id if context.api_version >= TOPIC_ID_VERSION else manager.by_name
    follower_id, is_committed, remaining_bytes = params.replica_id, params.is_read_committed, params.max_bytes
    found: dict[Replica, Fetched] = {}
    for key, leader_epoch, offset, _, partition_max, last_epoch in asked:
        replica = hosted.get(key)
        if replica is None or partition_max < 0:
            return None
        state, log = replica.state, replica.log
        if not state.is_leader or (leader_epoch != state.leader_epoch and leader_epoch != NO_EPOCH):
            return None
        high_watermark, stable_offset, start_offset = log.high_watermark, log.last_stable_offset, log.log_start_offset
        if follower_id < 0 and last_epoch < 0:
            end_offset = stable_offset if is_committed else high_watermark
        elif follower_id in state.isr:
            end_offset = log.log_end_offset  # `take_positions` has compared the epochs.
        else:
            return None
        records: Any = b""
        size = 0
        if offset != end_offset:
            if remaining_bytes > 0:
                limit = partition_max if partition_max < remaining_bytes else remaining_bytes
                recent = log.read_recent(offset, limit, end_offset, COPIED_BYTES_MAX)
                # `write_fetched` cannot list aborted transactions. The read is in the active segment, so their markers
                # would be there too.
                if recent is None or (
                    is_committed and (aborted := log.active.aborted) and aborted[-1].last_offset >= offset
                ):
                    return None
                file, position, size, records = recent
                if records is None:
                    # A file range keeps its file open until it is sent, and the general path limits those.
                    if log.are_files_scarce:
                        return None
                    records = FileRange(file, position, size, log.log_dir)
                remaining_bytes -= size
            elif remaining_bytes == params.max_bytes or not start_offset <= offset < end_offset:
                # The first batch is returned whatever the limit (KIP-74), and an offset may be out of range.
                return None
        topic, partition = key
        found[replica] = topic, partition, high_watermark, stable_offset, start_offset, size, records
    return found, params.max_bytes - remaining_bytes


def _throttle_ms(charges: Charges, fetched: Iterable[Fetched], params: FetchParams, context: RequestContext) -> int:
    def response_size() -> int:
        version = context.api_version
        header_bytes = 5 if version >= FLEXIBLE_VERSION else 4  # Quotas do not count the header.
        return sum(map(len, _native.write_fetched(version, 0, 0, params.is_read_committed, [*fetched]))) - header_bytes

    return 0 if charges.is_exempt else charges.fetched(response_size)


# In a session.


def _is_authorized(authorizer: Authorizer, session: FetchSession, params: FetchParams, context: RequestContext) -> bool:
    """Whether the authorizer's cache allows the request. Only then does it count as checked."""
    if params.replica_id >= 0:
        operation, resource, names = Operation.CLUSTER_ACTION, ResourceType.CLUSTER, {CLUSTER_NAME}
    else:
        operation, resource = Operation.READ, ResourceType.TOPIC
        names = {each.topic or "" for each in session.active.values()}
    if "" in names or not authorizer.has_granted(context.principal, context.client_host, operation, names, resource):
        return False
    authorizer.relied_on(names)
    return True


def _respond_in_session(
    read: Read, session: FetchSession, epoch: int, params: FetchParams, context: RequestContext, is_first_read: bool
) -> Result:
    partitions, result = session.to_read(), None
    if session.epoch == epoch and len(partitions) <= READ_AT_ONCE:
        result = _read_partitions(map(_ASKED, partitions), params, context)
    if result is None or (is_first_read and result[1] < params.min_bytes and params.max_wait_ms > 0):
        return read(IncrementalContext(session, epoch), params, context, is_first_read)
    session.waiting = None
    session.count_read()
    found, _ = result
    if context.charges is not None and (
        throttled := _throttle_session(context.charges, session, found, params, context)
    ):
        return throttled
    changed: list[Fetched] = []
    for replica, fetched in found.items():
        topic, index, high_watermark, _, start_offset, size, _ = fetched
        partition, stats = session.partitions[topic, index], replica.stats  # type: ignore[index]
        stats.total_fetch_requests += 1
        if size:
            partition.rank = next(session.ranks)
            if context.is_from_follower:
                stats.replication_bytes_out += size
                context.node.replicas.quotas.leader.record_of(replica.topic_partition, size)
            else:
                stats.bytes_out += size
        elif not _is_news(session, fetched):
            continue
        partition.high_watermark = high_watermark
        partition.leader_log_start_offset = start_offset
        changed.append(fetched)
    session.unsent.clear()
    context.codes = 1 + len(changed)
    return _native.write_fetched(
        context.api_version, context.correlation_id, session.id, params.is_read_committed, changed
    )


def _is_news(session: FetchSession, fetched: Fetched) -> bool:
    topic, index, high_watermark, _, start_offset, size, _ = fetched
    known = session.partitions[topic, index]  # type: ignore[index]
    return size > 0 or known.high_watermark != high_watermark or known.leader_log_start_offset != start_offset


def _throttle_session(
    charges: Charges, session: FetchSession, found: dict[Replica, Fetched], params: FetchParams, context: RequestContext
) -> FetchResponse | None:
    """Returns the empty response of a throttled consumer, whose session records nothing as sent."""
    throttle_ms = _throttle_ms(charges, filter(partial(_is_news, session), found.values()), params, context)
    if not throttle_ms:
        return None
    for replica in found:
        replica.stats.total_fetch_requests += 1
    return FetchResponse(throttle_time_ms=throttle_ms, session_id=session.id)


# Without a session.


def _fetch_without_session(
    handle: Handle, frame: Frame, asked: list[Asked], params: FetchParams, context: RequestContext
) -> Result:
    result = _read_partitions(asked, params, context)
    if result is None or len(result[0]) < len(asked):  # A partition is named twice.
        return None
    found, size = result
    authorizer = context.node.authorizer
    if authorizer is not None and not authorizer.has_granted(
        context.principal, context.client_host, Operation.READ, _topics(found)
    ):
        return None
    if size >= params.min_bytes or params.max_wait_ms <= 0:
        return _respond(found, size, params, context)
    # The frame may be a view of a shared buffer, which is reused during the wait.
    respond = partial(_respond_after_wait, handle, bytes(frame), asked, params, context)
    fetch = DelayedFetch(
        context.node.replicas.purgatory,
        params.max_wait_ms,
        params.min_bytes,
        partial(_available_bytes, params),
        respond,
    )
    for requested, (replica, fetched) in zip(asked, found.items(), strict=True):
        replica.stats.total_fetch_requests += 1
        fetch.watch(replica, requested, fetched[_SIZE])
    return fetch


def _topics(replicas: Iterable[Replica]) -> list[str]:
    return [replica.topic_partition.topic for replica in replicas]


def _respond(found: dict[Replica, Fetched], size: int, params: FetchParams, context: RequestContext) -> Result:
    if context.node.authorizer is not None:
        context.node.authorizer.relied_on(_topics(found))
    version = context.api_version
    parts = _native.write_fetched(
        version, context.correlation_id, NO_SESSION, params.is_read_committed, [*found.values()]
    )
    throttle_ms = 0 if context.charges is None else _throttle_ms(context.charges, found.values(), params, context)
    for replica in found:
        replica.stats.total_fetch_requests += 1
    if size and not throttle_ms:
        for replica, fetched in found.items():
            replica.stats.bytes_out += fetched[_SIZE]
    context.codes = 1 + len(found)
    return FetchResponse(throttle_time_ms=throttle_ms) if throttle_ms else parts


def _available_bytes(params: FetchParams, replica: Replica, requested: Asked) -> int:
    """Returns the bytes available now, or the minimum if the fetch must be read again."""
    _, _, offset, _, partition_max, _ = requested
    log = replica.log
    end_offset = log.last_stable_offset if params.is_read_committed else log.high_watermark
    if offset == end_offset:
        return 0
    # Any new record satisfies a minimum of one byte, so the size is not needed then.
    recent = log.locate_recent(offset, partition_max, end_offset) if params.min_bytes > 1 else None
    return params.min_bytes if recent is None else recent[2]


def _respond_after_wait(
    handle: Handle, frame: bytes, asked: list[Asked], params: FetchParams, context: RequestContext
) -> Result:
    if result := _read_partitions(asked, params, context):
        return _respond(*result, params, context)
    version = context.api_version
    _, position = decode_prefix(RequestHeader, request_header_version(FETCH, version), frame, 0)
    request = decode(FetchRequest, version, frame, position)
    request.max_wait_ms = 0  # It has waited already.
    return handle(request, context)
