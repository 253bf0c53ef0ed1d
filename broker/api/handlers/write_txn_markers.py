"""WriteTxnMarkers (API key 27), versions 1-2: appends a transaction coordinator's commit or abort markers.

Counterpart: KafkaApis.handleWriteTxnMarkersRequest.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from protocol.extensions.tags import Tag, decode_tag, encode_tag
from protocol.extensions.transaction_calls import Call, Reply
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse


def handle(request: WriteTxnMarkersRequest, context: RequestContext) -> ResultOrFuture[WriteTxnMarkersResponse]:
    call = decode_tag(request, Tag.TRANSACTION_CALL, Call)
    if call is not None:
        return map_result(context.node.open_transactions.serve(call), _response_of)
    return context.node.transaction_markers.write(request)


def _response_of(reply: Reply) -> WriteTxnMarkersResponse:
    response = WriteTxnMarkersResponse()
    encode_tag(response, Tag.TRANSACTION_CALL, reply)
    return response
