"""Forwards a request unchanged to the active controller, and returns the controller's response.

The table in `broker.api.api` says which APIs are forwarded this way. AlterConfigs and IncrementalAlterConfigs have
their own modules, because the broker must validate changes to its own settings before it forwards them.

Counterpart: KafkaApis.forwardToController.
"""

from __future__ import annotations

import asyncio
from typing import Any

from broker.api.handlers.context import RequestContext
from protocol.schema import Message


def handle(request: Message, context: RequestContext) -> asyncio.Future[Any]:
    return context.forward(request)
