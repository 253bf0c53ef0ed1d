"""InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and
ReadShareGroupStateSummary (API keys 83 to 87): other brokers call the share coordinator (KIP-932).

A request without a group id, or with a topic without partitions, gets an answer without results, as from Kafka.
"""

from __future__ import annotations

from functools import partial
from typing import Any

from broker.api.handlers.context import HandlerResult, RequestContext
from broker.coordinator.runtime.answers import answer_of
from broker.coordinator.share_state.messages import calls_in, response_of
from broker.coordinator.share_state.values import SharePartitionKey, StateResult
from broker.environment.deferred import Deferred
from protocol.schema import Message


def handle(request: Any, context: RequestContext) -> HandlerResult:
    calls = calls_in(request)
    if not request.group_id or not calls or not all(topic.partitions for topic in request.topics):
        return response_of(context.api_key, ())
    results: dict[SharePartitionKey, StateResult] = {}
    answer = Deferred[Message]()

    def take(key: SharePartitionKey, result: StateResult) -> None:
        results[key] = result
        if len(results) == len(calls):
            answer.give(response_of(context.api_key, ((each, results[each]) for each in calls)))

    for key, call in calls.items():
        context.node.share_coordinator.call(key, call, partial(take, key))
    return answer_of(answer)
