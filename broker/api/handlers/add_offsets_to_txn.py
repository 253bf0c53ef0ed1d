"""AddOffsetsToTxn (API key 25), versions 0-4: adds a group's offsets to a transaction.

The coordinator adds the group's partition of `__consumer_offsets` to the transaction, like any other partition.
Counterpart: KafkaApis.handleAddOffsetsToTxnRequest.
"""

from __future__ import annotations

from typing import Final

from broker.api.handlers.context import RequestContext
from broker.api.handlers.errors import error_for
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from broker.coordinator.transactions.transaction import ProducerIdAndEpoch
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.errors import ApiError, ErrorCode
from protocol.ids import TopicPartition
from protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse

FENCED_VERSION: Final = 2
CLIENT_VERSION: Final = 0
"""The producer's transaction protocol version (KIP-890), as this handler passes it to the transaction coordinator.

A constant is enough, because producers that use transaction protocol version 2 never send AddOffsetsToTxn.
"""


def handle(request: AddOffsetsToTxnRequest, context: RequestContext) -> ResultOrFuture[AddOffsetsToTxnResponse]:
    node = context.node
    if not node.groups.is_active:
        raise ApiError(ErrorCode.COORDINATOR_NOT_AVAILABLE)

    def respond(error: ErrorCode) -> AddOffsetsToTxnResponse:
        return AddOffsetsToTxnResponse(error_code=error_for(error, context.api_version, FENCED_VERSION))

    response = node.transactions.add_partitions(
        request.transactional_id,
        ProducerIdAndEpoch(request.producer_id, request.producer_epoch),
        frozenset({TopicPartition(GROUP_METADATA_TOPIC, node.groups.partition_for(request.group_id))}),
        CLIENT_VERSION,
    )
    return map_result(response, respond)
