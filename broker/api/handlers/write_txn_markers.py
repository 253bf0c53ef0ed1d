"""WriteTxnMarkers (API key 27), versions 1-2: appends a transaction coordinator's commit or abort markers.

Counterpart: KafkaApis.handleWriteTxnMarkersRequest.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture
from protocol.messages.write_txn_markers import WriteTxnMarkersRequest, WriteTxnMarkersResponse


def handle(request: WriteTxnMarkersRequest, context: RequestContext) -> ResultOrFuture[WriteTxnMarkersResponse]:
    return context.node.transaction_markers.write(request)
