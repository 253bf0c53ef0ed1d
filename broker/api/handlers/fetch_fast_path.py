"""The fast path for Fetch, from frame to response, using the C extension.

It handles two kinds of request: a consumer's fetch without a session (`fetch_without_session.py`), and an incremental
fetch in the session of a consumer or an in-sync follower. This broker must lead the partitions, and the read must not
have to wait for the disk. `read_fetch` parses the request and `write_fetched` encodes the response.

If a fetch needs an error response, the fast path passes it to the general path in `fetch.py`. The general path normally
handles the whole request. But if the fast path has already updated the fetch session, the general path only reads the
partitions.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from operator import attrgetter
from typing import TYPE_CHECKING, Final

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.fetch_authorization import identify_reader
from broker.api.handlers.fetch_fast_read import READ_AT_ONCE, TOPIC_ID_VERSION, Result, charge_fetch, read_partitions
from broker.api.handlers.fetch_sizing import limit_to_link
from broker.api.handlers.fetch_without_session import Handle, fetch_without_session
from broker.network.server.outcome import Frame
from broker.replication.leader.delayed import DelayedFetch
from broker.replication.leader.fetch_positions import take_positions
from broker.replication.leader.fetch_reader import FetchParams, available_bytes
from broker.replication.leader.fetch_sessions import (
    FINAL_EPOCH,
    INITIAL_EPOCH,
    NO_SESSION,
    FetchContext,
    IncrementalContext,
)
from broker.replication.leader.session_state import FetchSession
from broker.replication.replica import Replica
from protocol.acls import CLUSTER_NAME, Operation, ResourceType
from protocol.constants import CONSUMER_ID, READ_COMMITTED
from protocol.messages.fetch import FetchResponse
from protocol.native import native as _native

if TYPE_CHECKING:
    from broker.api.throttling import Charges
    from broker.security.authorizer import Authorizer
    from protocol.native._native import Fetched


_ASKED: Final = attrgetter(
    "key", "current_leader_epoch", "fetch_offset", "log_start_offset", "max_bytes", "last_fetched_epoch"
)
"""Converts a fetch session's partition to an `Asked` tuple, the fast path's form of a requested partition."""

Read = Callable[[FetchContext, FetchParams, RequestContext, bool], HandlerResult]
"""A function that hands a fetch over to the general path, which then reads the partitions. The boolean argument is True
if the fetch may still wait for data, and False if it has already waited.
"""


def try_fetch(handle: Handle, read: Read, frame: Frame, context: RequestContext) -> Result:
    """Serves a Fetch request on the fast path, or returns None if the request needs the general path.

    A fetch may turn out to need the general path only later, for example after waiting for data. By then it is too late
    to return None, so the fetch continues through one of two callbacks:

    - `handle` runs the whole request on the general path.
    - `read` only reads the partitions on the general path. It is used if the fetch session has already been updated.
    """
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
        if replica_id >= 0:
            context.charges.is_exempt = True
        else:
            max_bytes = int(min(max_bytes, context.charges.fetch_max_bytes))
    if max_bytes > (limit := node.dynamic_config.config.fetch_max_bytes):
        max_bytes = limit
    withheld_bytes = 0
    if replica_id == CONSUMER_ID and not context.connection.is_near:
        withheld_bytes = max_bytes - limit_to_link(max_bytes, min_bytes, context)
        max_bytes -= withheld_bytes
    if min_bytes > max_bytes:  # The fetch would wait for more bytes than its response may have.
        min_bytes = max_bytes
    is_committed, listener = isolation_level == READ_COMMITTED, context.connection.listener_name
    params = FetchParams(
        replica_id, replica_epoch, max_bytes, min_bytes, max_wait_ms, is_committed, True, rack, listener, withheld_bytes
    )
    if session_id == NO_SESSION:
        is_sessionless = epoch == FINAL_EPOCH or (epoch == INITIAL_EPOCH and node.fetch_sessions.refuses(len(asked)))
        return (
            fetch_without_session(handle, frame, asked, params, context) if is_sessionless and replica_id < 0 else None
        )
    session = node.fetch_sessions.find_next(session_id, epoch, asked, context.api_version >= TOPIC_ID_VERSION)
    if session is None:
        return None
    identify_reader(session, params, context)
    # A consumer's idle partitions are authorized already.
    needs_check = replica_id >= 0 or bool(session.active)
    if needs_check and node.authorizer is not None and not _is_authorized(node.authorizer, session, params, context):
        return None
    # No return of None from here on.
    context.is_from_follower = replica_id >= 0
    node.fetch_sessions.advance(session)
    manager = node.replicas
    if needs_check and not take_positions(manager, session, params, [*session.active.values()]):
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


def _is_authorized(authorizer: Authorizer, session: FetchSession, params: FetchParams, context: RequestContext) -> bool:
    """Whether the authorizer's cache of earlier decisions allows everything that this fetch needs.

    If so, the checks are added to the authorizer's count of allowed operations. False does not mean that the fetch is
    denied, but that the general path must check the ACLs.
    """
    if params.replica_id >= 0:
        operation, resource, names = Operation.CLUSTER_ACTION, ResourceType.CLUSTER, {CLUSTER_NAME}
    else:
        operation, resource = Operation.READ, ResourceType.TOPIC
        names = {each.topic or "" for each in session.active.values()}
    peer = context.connection
    if "" in names or not authorizer.has_granted(peer.principal, peer.client_host, operation, names, resource):
        return False
    authorizer.relied_on(names)
    return True


def _respond_in_session(
    read: Read, session: FetchSession, epoch: int, params: FetchParams, context: RequestContext, is_first_read: bool
) -> Result:
    if not (session.active or session.unsent or is_first_read) and session.epoch == epoch and context.charges is None:
        # Most long polls of a large fleet end like this, without news.
        session.waiting = None
        session.reads += 1
        context.codes = 1
        return _native.write_fetched(
            context.api_version, context.correlation_id, session.id, params.is_read_committed, []
        )
    partitions, result = session.to_read(), None
    if session.epoch == epoch and len(partitions) <= READ_AT_ONCE:
        result = read_partitions(map(_ASKED, partitions), params, context)
    if result is None or (is_first_read and result[1] < params.min_bytes and params.max_wait_ms > 0):
        return read(IncrementalContext(session, epoch), params, context, is_first_read)
    session.waiting = None
    session.count_read()
    found, _ = result
    if (
        context.charges is not None
        and not context.charges.is_exempt
        and (throttled := _throttle_session(context.charges, session, found, params, context))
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
    """Charges the fetch to the consumer's quotas. Returns an empty response if the consumer is throttled, otherwise
    None.

    A throttled consumer does not receive the data in `found`, so the session does not mark that data as sent.
    """
    throttle_ms = charge_fetch(charges, filter(partial(_is_news, session), found.values()), params, context)
    if not throttle_ms:
        return None
    for replica in found:
        replica.stats.total_fetch_requests += 1
    return FetchResponse(throttle_time_ms=throttle_ms, session_id=session.id)
