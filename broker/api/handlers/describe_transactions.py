"""DescribeTransactions (API key 65), version 0: the state of transactional ids that this broker coordinates (KIP-664).

Topics that the sender may not describe are omitted. Counterpart: KafkaApis.handleDescribeTransactionsRequest.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, gather_results, map_result
from protocol.acls import Operation, ResourceType
from protocol.errors import ErrorCode
from protocol.messages.describe_transactions import DescribeTransactionsRequest, DescribeTransactionsResponse

State = DescribeTransactionsResponse.TransactionState


def handle(
    request: DescribeTransactionsRequest, context: RequestContext
) -> ResultOrFuture[DescribeTransactionsResponse]:
    transactions = context.node.transactions
    refused = context.refused(Operation.DESCRIBE, ResourceType.TRANSACTIONAL_ID, request.transactional_ids, str)
    responses = [
        _unauthorized_result(each) if each in refused else transactions.describe(each)
        for each in request.transactional_ids
    ]

    def respond(states: list[State]) -> DescribeTransactionsResponse:
        for state in states:
            hidden = context.refused(Operation.DESCRIBE, ResourceType.TOPIC, state.topics, lambda topic: topic.topic)
            if hidden:
                state.topics = [topic for topic in state.topics if topic.topic not in hidden]
        return DescribeTransactionsResponse(transaction_states=states)

    return map_result(gather_results(responses), respond)


def _unauthorized_result(transactional_id: str) -> State:
    return State(transactional_id=transactional_id, error_code=ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
