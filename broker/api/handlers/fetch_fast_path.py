"""The fast path for consumer fetches, from frame to response, using the C extension.

It handles requests that have no session or continue one, and that read near the end of logs led by this broker.
`read_fetch` parses the request and `write_fetched` encodes the response. The fast path reports no errors: in any other
case `try_fetch` returns None, and `fetch.py` takes over.

Most partitions of a large session are idle: the consumer is at their end, and knows their offsets. They are only
compared with their logs, not read.

A delayed fetch reads again when data arrives, and its session advances only then.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, Final

import msgspec

from broker.api.handlers.context import RequestContext
from broker.environment.file_range import FileRange
from broker.network.server.outcome import Frame, Parts
from broker.replication.leader.delayed import DelayedFetch
from broker.replication.leader.fetch_reader import COPIED_BYTES_MAX, READ_COMMITTED
from broker.replication.leader.fetch_sessions import FINAL_EPOCH, NO_SESSION, FetchPartition, FetchSession
from broker.replication.partition import NO_EPOCH
from broker.replication.replica import Replica
from protocol.acls import Operation
from protocol.apis import FETCH, request_header_version
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.header import RequestHeader
from protocol.records.native import native as _native
from protocol.schema import decode, decode_prefix

if TYPE_CHECKING:
    from protocol.records._native import Asked, Fetch, Fetched


FLEXIBLE_VERSION: Final = 12
TOPIC_ID_VERSION: Final = 13
READ_AT_ONCE: Final = 200
"""The maximum number of partitions read in one loop iteration."""
COMPARED_AT_ONCE: Final = 5000
"""The maximum number of partitions in a session, idle ones included."""

Response = Parts | FetchResponse
Handle = Callable[[FetchRequest, RequestContext], Any]


def try_fetch(frame: Frame, context: RequestContext, handle: Handle) -> Response | DelayedFetch | None:
    """`handle` is the general path, for a delayed request that no longer qualifies for the fast path."""
    request = _native.read_fetch(frame)
    if request is None:
        return None
    found = _read_partitions(request, context)
    if found is None:
        return None
    authorizer = context.node.authorizer
    if authorizer is not None and not authorizer.has_granted(
        context.principal, context.client_host, Operation.READ, found.topics()
    ):
        return None
    max_wait_ms, _, _, _, _, _, _ = request
    if found.size >= found.min_bytes or max_wait_ms <= 0:
        return _encode_response(found, context)

    # The frame may be a view of a shared buffer, which is reused during the wait.
    frame_copy = bytes(frame)

    def complete(fetch: DelayedFetch) -> None:
        if fetch.done():
            return
        try:
            reread = _read_partitions(request, context)
            result = (
                _take_general_path(frame_copy, context, handle) if reread is None else _encode_response(reread, context)
            )
        except Exception as error:
            fetch.set_exception(error)  # The client must get a response in any case.
            return
        if isinstance(result, asyncio.Future):
            result.add_done_callback(fetch.take_over)
        else:
            fetch.set_result(result)

    return _wait(max_wait_ms, found, context, complete)


class _FetchResult(msgspec.Struct, gc=False):
    session: FetchSession | None
    replicas: list[Replica]
    asked: list[Asked]
    fetched: list[Fetched]
    """These three lists have one element per partition that was read."""
    idle: dict[Replica, FetchPartition]
    size: int
    min_bytes: int
    is_committed: bool

    def topics(self) -> list[str]:
        return [replica.topic_partition.topic for replica in (*self.replicas, *self.idle)]


def _read_partitions(request: Fetch, context: RequestContext) -> _FetchResult | None:
    """Reads all partitions. Returns None if the request needs the general path."""
    node, by_id = context.node, context.api_version >= TOPIC_ID_VERSION
    _, min_bytes, max_bytes, isolation_level, session_id, epoch, requested = request
    is_committed = isolation_level == READ_COMMITTED
    hosted: Mapping[Any, Replica] = node.replicas.by_id if by_id else node.replicas.by_name
    session = None
    idle: dict[Replica, FetchPartition] = {}
    if epoch != FINAL_EPOCH or session_id != NO_SESSION:
        session = node.fetch_sessions.find_next(session_id, epoch, requested, uses_topic_ids=by_id)
        if session is None or len(session.awake) > COMPARED_AT_ONCE:
            return None
        requested = _separate_idle(session, hosted, is_committed, idle)
    if len(requested) > READ_AT_ONCE or not (requested or idle):
        return None
    remaining_bytes = node.config.fetch_max_bytes
    if context.charges is not None:
        remaining_bytes = int(min(remaining_bytes, context.charges.fetch_max_bytes))
    if max_bytes < remaining_bytes:
        remaining_bytes = max_bytes
    # Otherwise the fetch would wait for more bytes than its response may have.
    if remaining_bytes < min_bytes:
        min_bytes = remaining_bytes
    total = 0
    replicas: list[Replica] = []
    fetched: list[Fetched] = []
    for topic, partition, leader_epoch, offset, _, partition_max in requested:
        replica = hosted.get((topic, partition))
        if replica is None or partition_max < 0:
            return None
        state, log = replica.state, replica.log
        if not state.is_leader or (leader_epoch != state.leader_epoch and leader_epoch != NO_EPOCH):
            return None
        high_watermark, stable_offset, start_offset = log.high_watermark, log.last_stable_offset, log.log_start_offset
        end_offset = stable_offset if is_committed else high_watermark
        records: Any = b""
        size = 0
        if offset != end_offset:
            if remaining_bytes > 0:
                recent = log.read_recent(
                    offset,
                    partition_max if partition_max < remaining_bytes else remaining_bytes,
                    end_offset,
                    COPIED_BYTES_MAX,
                )
                # `write_fetched` cannot list aborted transactions. The read is in the active segment, so their markers
                # would be there too.
                if recent is None or (is_committed and log.segments[-1].aborted):
                    return None
                file, position, size, records = recent
                if records is None:
                    # A file range keeps its file open until it is sent, and the general path limits those.
                    if log.are_files_scarce:
                        return None
                    records = FileRange(file, position, size, log.log_dir)
                remaining_bytes -= size
                total += size
            elif not total or not start_offset <= offset < end_offset:
                # The first batch is returned whatever the limit (KIP-74), and an offset may be out of range.
                return None
        replicas.append(replica)
        fetched.append((topic, partition, high_watermark, stable_offset, start_offset, size, records))
    # A partition is named twice, and `_wait` has only one entry per replica.
    if len(replicas) > 1 and len(set(replicas)) < len(replicas):
        return None
    return _FetchResult(session, replicas, requested, fetched, idle, total, min_bytes, is_committed)


def _separate_idle(
    session: FetchSession, hosted: Mapping[Any, Replica], is_committed: bool, idle: dict[Replica, FetchPartition]
) -> list[Asked]:
    """Adds the partitions without anything new to `idle`, and returns the requests for the others."""
    others: list[Asked] = []
    for key, known in session.awake.items():
        replica, leader_epoch = hosted.get(key), known.current_leader_epoch
        if replica is not None:
            state, log = replica.state, replica.log
            if (
                known.fetch_offset == (log.last_stable_offset if is_committed else log.high_watermark)
                # A changed offset is reported even without records.
                and known.high_watermark == log.high_watermark
                and known.leader_log_start_offset == log.log_start_offset
                and state.is_leader
                and (leader_epoch == state.leader_epoch or leader_epoch == NO_EPOCH)
            ):
                idle[replica] = known
                continue
        topic, partition = key
        others.append((topic, partition, leader_epoch, known.fetch_offset, known.log_start_offset, known.max_bytes))
    return others


def _count_reads(found: _FetchResult) -> None:
    for replica in found.replicas:
        replica.stats.total_fetch_requests += 1
    for replica in found.idle:
        replica.stats.total_fetch_requests += 1


def _encode_response(found: _FetchResult, context: RequestContext) -> Response:
    if context.node.authorizer is not None:
        context.node.authorizer.relied_on(found.topics())
    _count_reads(found)
    session, fetched, version = found.session, found.fetched, context.api_version
    session_id = NO_SESSION
    if session is not None:
        session_id, fetched = session.id, session.changed(fetched)
    parts = _native.write_fetched(version, context.correlation_id, session_id, found.is_committed, fetched)
    throttle_ms = 0
    if context.charges is not None:
        header_bytes = 5 if version >= FLEXIBLE_VERSION else 4  # Quotas do not count the header.
        throttle_ms = context.charges.fetched(lambda: sum(map(len, parts)) - header_bytes)
    if session is not None:
        # A throttled response has no partitions, so the session must not record them as sent.
        context.node.fetch_sessions.finish_next(session, [] if throttle_ms else fetched)
    if throttle_ms:
        return FetchResponse(throttle_time_ms=throttle_ms, session_id=session_id)
    if found.size:
        for replica, (_, _, _, _, _, size, _) in zip(found.replicas, found.fetched, strict=True):
            replica.stats.bytes_out += size
    context.codes = 1 + len(fetched)
    return parts


def _wait(
    max_wait_ms: int, found: _FetchResult, context: RequestContext, complete: Callable[[DelayedFetch], None]
) -> DelayedFetch:
    """Returns a delayed fetch that waits for the minimum number of bytes."""
    _count_reads(found)
    is_committed, min_bytes = found.is_committed, found.min_bytes

    def available(replica: Replica, requested: Asked | FetchPartition) -> int:
        """Returns the bytes available now, or `min_bytes` if the fetch must be read again."""
        if isinstance(requested, tuple):
            _, _, _, offset, _, partition_max = requested
        else:
            offset, partition_max = requested.fetch_offset, requested.max_bytes
        log = replica.log
        end_offset = log.last_stable_offset if is_committed else log.high_watermark
        if offset == end_offset:
            return 0
        # Any new record satisfies a minimum of one byte, so the size is not needed then.
        recent = log.locate_recent(offset, max(partition_max, 0), end_offset) if min_bytes > 1 else None
        if recent is None:
            return min_bytes
        _, _, size = recent
        return size

    requested: dict[Replica, Any] = found.idle
    sizes = dict.fromkeys(requested, 0)
    for index, replica in enumerate(found.replicas):
        _, _, _, _, _, size, _ = found.fetched[index]
        requested[replica], sizes[replica] = found.asked[index], size
    return context.node.replicas.wait_for_data(max_wait_ms, min_bytes, requested, sizes, available, complete)


def _take_general_path(frame: bytes, context: RequestContext, handle: Handle) -> Any:
    version = context.api_version
    _, position = decode_prefix(RequestHeader, request_header_version(FETCH, version), frame, 0)
    request = decode(FetchRequest, version, frame, position)
    request.max_wait_ms = 0  # It has waited already.
    return handle(request, context)
