"""Forwards a request unchanged to the active controller, and returns the controller's response.

The table in `broker.api.api` lists these APIs. AlterConfigs and IncrementalAlterConfigs have their own modules, because
the broker first validates its own settings.

Counterpart: KafkaApis.forwardToController.
"""

from __future__ import annotations

import asyncio
from typing import Any

from broker.api.handlers.context import RequestContext
from protocol.schema import Message


def handle(request: Message, context: RequestContext) -> asyncio.Future[Any]:
    return context.forward(request)
