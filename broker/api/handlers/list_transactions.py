"""ListTransactions (API key 66), versions 0-2: lists the transactions that this broker coordinates, optionally filtered
(KIP-664, KIP-994, KIP-1152).

Counterpart: KafkaApis.handleListTransactionsRequest.
"""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture, map_result
from broker.coordinator.transactions.listing import ListFilter, states_of
from protocol.acls import Operation, ResourceType
from protocol.errors import ApiError, ErrorCode
from protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse
from protocol.patterns.pattern import compile_pattern
from protocol.patterns.syntax import PatternError


def handle(request: ListTransactionsRequest, context: RequestContext) -> ResultOrFuture[ListTransactionsResponse]:
    states, unknown = states_of(request.state_filters)
    matches = None
    if request.transactional_id_pattern:
        try:
            matches = compile_pattern(request.transactional_id_pattern).fullmatch
        except PatternError as error:
            raise ApiError(ErrorCode.INVALID_REGULAR_EXPRESSION, str(error)) from None
    wanted = ListFilter(
        states=states,
        producer_ids=frozenset(request.producer_id_filters) or None,
        duration_ms=request.duration_filter,
        matches=matches,
    )

    def respond(response: ListTransactionsResponse) -> ListTransactionsResponse:
        if response.error_code != ErrorCode.COORDINATOR_NOT_AVAILABLE:
            response.unknown_state_filters = unknown
        hidden = context.refused(
            Operation.DESCRIBE,
            ResourceType.TRANSACTIONAL_ID,
            response.transaction_states,
            lambda state: state.transactional_id,
        )
        if hidden:
            response.transaction_states = [
                state for state in response.transaction_states if state.transactional_id not in hidden
            ]
        return response

    return map_result(context.node.transactions.list_transactions(wanted), respond)
