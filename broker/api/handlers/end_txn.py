"""EndTxn (API key 26), versions 0-5: commits or aborts a transaction.

The response is normally sent as soon as the coordinator's decision is replicated, without waiting for the markers. With
flush.messages=1, the response may also wait for the markers and for disk syncs. From version 5, the response carries
the producer id and epoch of the next transaction (KIP-890). Counterpart: KafkaApis.handleEndTxnRequest.
"""

from __future__ import annotations

from typing import Final

from broker.api.handlers.context import RequestContext
from broker.api.handlers.errors import error_for
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from broker.coordinator.transactions.transaction import ProducerIdAndEpoch
from broker.coordinator.transactions.transaction_shard import ProducerReply
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse

FENCED_VERSION: Final = 2
EPOCH_BUMP_VERSION: Final = 5


def handle(request: EndTxnRequest, context: RequestContext) -> ResultOrFuture[EndTxnResponse]:
    def respond(reply: ProducerReply) -> EndTxnResponse:
        return EndTxnResponse(
            error_code=error_for(reply.error, context.api_version, FENCED_VERSION),
            producer_id=reply.producer_id,
            producer_epoch=reply.epoch,
        )

    response = context.node.transactions.end_transaction(
        request.transactional_id,
        ProducerIdAndEpoch(request.producer_id, request.producer_epoch),
        request.committed,
        client_version=2 if context.api_version >= EPOCH_BUMP_VERSION else 0,
    )
    return map_result(response, respond)
