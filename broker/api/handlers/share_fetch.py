"""ShareFetch (API key 78), versions 1-2: a member of a share group acknowledges records, and acquires the next ones.

The acknowledgements and the fetch run concurrently, and the response waits for both. A request that renews record locks
or closes its session fetches nothing. A member that is over its quota still gets its records, which are already locked
for it, and is throttled afterwards. Counterpart: KafkaApis.handleShareFetchRequest; KIP-932, KIP-1206, KIP-1222.
"""

from __future__ import annotations

import asyncio
from functools import cache
from typing import Final

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.api.handlers.fetch_sizing import limit_to_link
from broker.api.handlers.share_requests import acknowledge, fill_in, has_acknowledgements, member_of
from broker.environment.deferred import Deferred
from broker.sharing.acquisition import AcquireParams
from broker.sharing.manager import Acknowledgements
from broker.sharing.sessions import FINAL_EPOCH, INITIAL_EPOCH, ShareSession
from broker.sharing.share_fetch import FetchLimits, PartitionData, PartitionResponses, ShareFetch
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.share_fetch import ShareFetchRequest, ShareFetchResponse

BATCH_OPTIMIZED: Final = 0
RECORD_LIMIT: Final = 1


def handle(request: ShareFetchRequest, context: RequestContext) -> HandlerResult:
    group_id, member_id = member_of(request, context)
    _check(request)
    manager, epoch = context.node.sharing.manager, request.share_session_epoch
    if epoch != INITIAL_EPOCH:
        session = manager.sessions.resume(group_id, member_id, epoch)
    elif (opened := manager.open_session(group_id, member_id, context.connection)) is not None:
        session = opened
    else:
        return _refuse_after_wait(request.max_wait_ms)
    if epoch != FINAL_EPOCH:
        session.update(
            [(topic.topic_id, each.partition_index) for topic in request.topics for each in topic.partitions],
            [(topic.topic_id, each) for topic in request.forgotten_topics_data for each in topic.partitions],
        )
    acknowledged = acknowledge(request, session, context)
    fetch = None if epoch == FINAL_EPOCH or request.is_renew_ack else _fetch(request, session, context)
    if acknowledged.done() and (fetch is None or fetch.done()):
        return _response(session, acknowledged, fetch, context)
    return _when_both(acknowledged, fetch).map(lambda _: _response(session, acknowledged, fetch, context))


def _check(request: ShareFetchRequest) -> None:
    wants_records = request.max_bytes or request.min_bytes or request.max_records or request.max_wait_ms
    if (
        (request.is_renew_ack and wants_records)
        or (request.share_session_epoch == INITIAL_EPOCH and has_acknowledgements(request))
        or request.max_records < 0
        or request.share_acquire_mode not in (BATCH_OPTIMIZED, RECORD_LIMIT)
    ):
        raise ApiError(ErrorCode.INVALID_REQUEST)


def _refuse_after_wait(max_wait_ms: int) -> Deferred[ShareFetchResponse]:
    """Responds with SHARE_SESSION_LIMIT_REACHED, but only after `max_wait_ms`.

    Share consumers retry immediately after this error, so without the delay they would retry in a tight loop.
    """
    response: Deferred[ShareFetchResponse] = Deferred()
    refusal = ShareFetchResponse(error_code=ErrorCode.SHARE_SESSION_LIMIT_REACHED)
    timer = asyncio.get_running_loop().call_later(max(max_wait_ms, 0) / 1000, response.give, refusal)
    response.add_done_callback(lambda _: timer.cancel())
    return response


def _fetch(request: ShareFetchRequest, session: ShareSession, context: RequestContext) -> ShareFetch:
    node = context.node
    max_bytes = limit_to_link(min(request.max_bytes, node.config.fetch_max_bytes), request.min_bytes, context)
    if context.charges is not None:
        max_bytes = int(min(max_bytes, max(context.charges.fetch_max_bytes, 1)))
    limits = FetchLimits(request.max_records, max_bytes, min(request.min_bytes, max_bytes), request.max_wait_ms)
    is_strict = request.share_acquire_mode == RECORD_LIMIT
    params = AcquireParams(session.member_id, max(request.batch_size, 1), is_strict, request.max_records)
    is_refused = None
    if node.authorizer is not None:
        is_refused = cache(lambda topic: not context.authorize(Operation.READ, ResourceType.TOPIC, topic))
    return node.sharing.manager.fetch(session, params, limits, is_refused)


def _when_both(acknowledged: Acknowledgements, fetch: ShareFetch | None) -> Deferred[None]:
    """Returns a Deferred that completes when both the acknowledgements and the fetch are done.

    At least one of the two must still be pending when this is called. If the client disconnects, only the fetch is
    cancelled.
    """
    both: Deferred[None] = Deferred()

    def one_done(_: object) -> None:
        if acknowledged.done() and (fetch is None or fetch.done()):
            both.give(None)

    acknowledged.add_done_callback(one_done)
    if fetch is not None:
        fetch.add_done_callback(one_done)
        both.add_done_callback(lambda _: fetch.cancel())
    return both


def _response(
    session: ShareSession, acknowledged: Acknowledgements, fetch: ShareFetch | None, context: RequestContext
) -> ShareFetchResponse:
    responses = {} if fetch is None else _changed_partitions(session, fetch)
    for partition_id, error in acknowledged.errors.items():
        data = responses.get(partition_id)
        if data is None:
            data = responses[partition_id] = PartitionData(partition_index=partition_id[1])
        if error is not None:
            data.acknowledge_error_code, data.acknowledge_error_message = error.code, error.message
    response = ShareFetchResponse(acquisition_lock_timeout_ms=session.group.settings.lock_duration_ms)
    fill_in(response, ShareFetchResponse.ShareFetchableTopicResponse, responses, context)
    if context.charges is not None and not context.charges.is_exempt:
        response.throttle_time_ms = context.charges.delivered(0 if fetch is None else fetch.size)
    return response


def _changed_partitions(session: ShareSession, fetch: ShareFetch) -> PartitionResponses:
    """Returns the partitions to include in a ShareFetch response.

    A partition is included if it has records or an error, is new to the share session, or has just recovered from an
    error.
    """
    fetch.result()  # Raises any error from the wait.
    responses, entries = fetch.responses, session.partitions
    for partition in fetch.partitions:
        partition_id = partition.key.topic_id, partition.key.partition
        entry = entries.get(partition_id)
        if entry is not None and entry.must_report and partition.is_loaded:
            responses.setdefault(partition_id, PartitionData(partition_index=partition_id[1]))
    for partition_id, data in responses.items():
        if partition_id in entries:
            entries[partition_id].must_report = data.error_code != ErrorCode.NONE
    return responses
