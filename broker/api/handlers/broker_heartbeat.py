"""BrokerHeartbeat (API key 63), versions 0-2, on a controller listener: keeps a broker's session alive (KIP-631).

The controller also watches the connection that the heartbeat came on, because a closed connection may mean that the
broker has died. Counterpart: ControllerApis.handleBrokerHeartBeatRequest.
"""

from __future__ import annotations

import asyncio
from typing import Any

from broker.api.handlers.context import ControllerContext
from protocol.messages.broker_heartbeat import BrokerHeartbeatRequest


def handle(request: BrokerHeartbeatRequest, context: ControllerContext) -> asyncio.Future[Any]:
    return context.node.requests.heartbeat(request, context.api_version, context.origin, context.connection)
