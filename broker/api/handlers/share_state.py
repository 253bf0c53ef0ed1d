"""Handles the requests that other brokers send to the share coordinator (KIP-932, API keys 83 to 87).

These are InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and
ReadShareGroupStateSummary.

As in Kafka, a request gets an empty response if its group id is empty, or if any of its partition lists is empty.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.coordinator.runtime.results import result_or_future
from broker.coordinator.share_state.messages import calls_in, response_of
from broker.coordinator.share_state.values import SharePartitionKey, StateResult
from broker.environment.deferred import Deferred
from protocol.schema import Message


def handle(request: Any, context: RequestContext) -> HandlerResult:
    calls = calls_in(request)
    if not request.group_id or not calls or not all(topic.partitions for topic in request.topics):
        return response_of(context.api_key, ())
    results = {key: StateResult() for key, _ in calls}
    open_count = len(calls)
    response = Deferred[Message]()

    def take(key: SharePartitionKey, result: StateResult) -> None:
        """Stores one partition's result, and sends the response once all results are in.

        If the request names a partition twice, the response has one result for it, and an error takes precedence.
        """
        nonlocal open_count
        open_count -= 1
        if not results[key].error:
            results[key] = result
        if not open_count:
            response.give(response_of(context.api_key, results.items()))

    for key, call in calls:
        context.node.share_coordinator.call(key, call, partial(take, key))
    return result_or_future(response)
