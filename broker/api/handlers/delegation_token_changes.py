"""CreateDelegationToken (API key 38), versions 1-3, RenewDelegationToken (39) and ExpireDelegationToken (40), versions
1-2: handled by the controller.

Counterpart: KafkaApis.handleCreateTokenRequest, handleRenewTokenRequest and handleExpireTokenRequest, and those of
ControllerApis.
"""

from __future__ import annotations

import asyncio
from typing import Any

from broker.api.handlers.context import AnyContext
from broker.api.handlers.delegation_tokens import TokenRequest, may_ask, not_allowed, refusal
from protocol.schema import Message


def handle(request: TokenRequest, context: AnyContext) -> asyncio.Future[Any] | Message:
    version, origin = context.api_version, context.origin
    if not may_ask(context):
        return not_allowed(request, version, origin)
    return refusal(request, version, origin, context.node.authorizer) or context.ask_controller(request)
