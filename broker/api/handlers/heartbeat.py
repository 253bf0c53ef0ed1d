"""Heartbeat (API key 12), versions 0-4: keeps a member of a classic group alive, and tells it of rebalances."""

from __future__ import annotations

from broker.api.handlers.context import RequestContext
from broker.coordinator.runtime.results import ResultOrFuture
from protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse


def handle(request: HeartbeatRequest, context: RequestContext) -> ResultOrFuture[HeartbeatResponse]:
    return context.node.groups.classic.heartbeat(request)
