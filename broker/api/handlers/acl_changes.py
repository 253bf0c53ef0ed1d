"""CreateAcls and DeleteAcls (API keys 30 and 31), versions 1-3: handled by the active controller."""

from __future__ import annotations

import asyncio
from typing import Any

from broker.api.handlers.acls import check_kinds
from broker.api.handlers.context import AnyContext
from protocol.messages.create_acls import CreateAclsRequest
from protocol.messages.delete_acls import DeleteAclsRequest


def handle(request: CreateAclsRequest | DeleteAclsRequest, context: AnyContext) -> asyncio.Future[Any]:
    check_kinds(request)
    return context.ask_controller(request)
