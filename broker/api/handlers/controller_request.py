"""Handles the requests that brokers, controllers and admin tools send to the active controller's listener.

A standby controller responds with NOT_CONTROLLER, and the sender looks up the active controller again. Counterpart:
ControllerApis.
"""

from __future__ import annotations

import asyncio
from typing import Any

from broker.api.handlers.context import ControllerContext
from protocol.schema import Message


def handle(request: Message, context: ControllerContext) -> asyncio.Future[Any]:
    return context.node.requests.handle(request, context.api_version, context.origin)
