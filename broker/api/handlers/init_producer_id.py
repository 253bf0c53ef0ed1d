"""InitProducerId (API key 22), versions 0-5: a producer id and epoch for an idempotent or transactional producer.

Without a transactional id, every request gets a new producer id at epoch 0, and Write permission on at least one topic
is enough. With a transactional id, the coordinator assigns the epoch, starting at 0. When another producer starts with
the same transactional id, the coordinator aborts any open transaction and bumps the epoch, which fences the previous
producer.

Counterpart: KafkaApis.handleInitProducerIdRequest (KIP-98, KIP-360).
"""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any, Final

from broker.api.handlers.context import RequestContext
from broker.api.handlers.errors import error_for
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from broker.coordinator.transactions.transaction import ProducerIdAndEpoch
from broker.coordinator.transactions.transaction_shard import ProducerReply
from protocol.acls import Operation, ResourceType
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.errors import ApiError, ErrorCode
from protocol.extensions.refusals import RefusalKey, RefusalKind
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

NONE: Final = -1
FENCED_VERSION: Final = 4


def handle(
    request: InitProducerIdRequest, context: RequestContext
) -> ResultOrFuture[InitProducerIdResponse] | Coroutine[Any, Any, ResultOrFuture[InitProducerIdResponse]]:
    if request.transactional_id is not None:
        context.require(Operation.WRITE, ResourceType.TRANSACTIONAL_ID, request.transactional_id)
        if request.enable2_pc:
            context.require(Operation.TWO_PHASE_COMMIT, ResourceType.TRANSACTIONAL_ID, request.transactional_id)
    elif not context.authorize(Operation.IDEMPOTENT_WRITE, ResourceType.CLUSTER, log=False) and not context.allows_some(
        Operation.WRITE, ResourceType.TOPIC
    ):
        key = RefusalKey(RefusalKind.DENIAL, context.principal, operation=Operation.IDEMPOTENT_WRITE)
        context.node.refusals.add(key, address=context.client_host)
        raise ApiError(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    if (request.producer_id == NONE) != (request.producer_epoch == NONE):
        raise ApiError(ErrorCode.INVALID_REQUEST, "the producer id and the epoch must be given together")
    if request.transactional_id is None:
        context.node.new_producers.add(context.connection, 1)
        producer_id = context.node.producer_ids.take()
        return _wait(context) if producer_id is None else _response(producer_id)
    if context.node.producer_ids.has_any and context.node.auto_topics.serves(TRANSACTION_STATE_TOPIC):
        return _begin(request, context)
    return _begin_first(request, context)


def _response(producer_id: int) -> InitProducerIdResponse:
    return InitProducerIdResponse(producer_id=producer_id, producer_epoch=0)


async def _wait(context: RequestContext) -> InitProducerIdResponse:
    return _response(await context.node.producer_ids.wait())


async def _begin_first(
    request: InitProducerIdRequest, context: RequestContext
) -> ResultOrFuture[InitProducerIdResponse]:
    """Waits until this broker can serve transactional producers, and then handles the InitProducerId request.

    The broker must have producer ids to hand out. Its metadata must also have the topic `__transaction_state`, which
    may have just been created.

    If the wait for producer ids times out, the request is handled anyway, because most transactional ids already have a
    producer id. The request then fails only if it needs a new producer id.
    """
    await context.node.auto_topics.until_served([TRANSACTION_STATE_TOPIC], is_known_elsewhere=True)
    try:
        await context.node.producer_ids.wait_for_any()
    except ApiError as error:
        if error.code != ErrorCode.COORDINATOR_LOAD_IN_PROGRESS:
            raise
    return _begin(request, context)


def _begin(request: InitProducerIdRequest, context: RequestContext) -> ResultOrFuture[InitProducerIdResponse]:
    assert request.transactional_id is not None
    expected = None if request.producer_id == NONE else ProducerIdAndEpoch(request.producer_id, request.producer_epoch)

    def respond(reply: ProducerReply) -> InitProducerIdResponse:
        return InitProducerIdResponse(
            error_code=error_for(reply.error, context.api_version, FENCED_VERSION),
            producer_id=reply.producer_id,
            producer_epoch=reply.epoch,
        )

    response = context.node.transactions.init_producer_id(
        request.transactional_id,
        request.transaction_timeout_ms,
        expected,
        is_two_phase_commit=request.enable2_pc,
        keeps_prepared=request.keep_prepared_txn,
    )
    return map_result(response, respond)
