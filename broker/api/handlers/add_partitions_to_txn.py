"""AddPartitionsToTxn (API key 24), versions 0-5: adds partitions to a transaction before a producer writes to them.

Up to version 3, a producer sends the request for one transaction. From version 4, brokers send the request for several
transactions. A broker either adds a partition on a producer's behalf, or verifies that the partition was added
(`verify_only`, KIP-890). If one partition is unknown, all partitions of that transaction get an error. Counterpart:
KafkaApis.handleAddPartitionsToTxnRequest.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from broker.coordinator.transactions.partition_requests import BATCH_VERSION
from protocol.acls import Operation, ResourceType
from protocol.messages.add_partitions_to_txn import AddPartitionsToTxnRequest, AddPartitionsToTxnResponse


def handle(request: AddPartitionsToTxnRequest, context: RequestContext) -> ResultOrFuture[AddPartitionsToTxnResponse]:
    partitions = context.node.transaction_partitions
    if context.api_version >= BATCH_VERSION:
        context.require(Operation.CLUSTER_ACTION, ResourceType.CLUSTER)
        return partitions.add_partitions(request, context.api_version)
    context.require(Operation.WRITE, ResourceType.TRANSACTIONAL_ID, request.v3_and_below_transactional_id)
    topics = request.v3_and_below_topics
    refused = context.refused(Operation.WRITE, ResourceType.TOPIC, topics, lambda topic: topic.name)
    batch = AddPartitionsToTxnRequest(
        transactions=[
            AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction(
                transactional_id=request.v3_and_below_transactional_id,
                producer_id=request.v3_and_below_producer_id,
                producer_epoch=request.v3_and_below_producer_epoch,
                topics=request.v3_and_below_topics,
            )
        ]
    )

    def respond(response: AddPartitionsToTxnResponse) -> AddPartitionsToTxnResponse:
        (result,) = response.results_by_transaction
        return AddPartitionsToTxnResponse(results_by_topic_v3_and_below=result.topic_results)

    return map_result(partitions.add_partitions(batch, context.api_version, refused), respond)
