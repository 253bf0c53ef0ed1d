"""CreateDelegationToken (API key 38), versions 1-3, RenewDelegationToken (39) and ExpireDelegationToken (40), versions
1-2: handled by the controller.

Counterpart: KafkaApis.handleCreateTokenRequest, handleRenewTokenRequest and handleExpireTokenRequest, and the matching
handlers in ControllerApis.
"""

from __future__ import annotations

import asyncio
from typing import Any, Final

from broker.api.handlers.context import AnyContext, HandlerResult
from broker.api.handlers.delegation_tokens import TokenRequest, may_ask, not_allowed, refusal
from broker.network.server.outcome import CloseConnectionError
from broker.network.server.revocation import explain_revocation
from broker.security.mechanisms import UsedCredential
from protocol.messages.create_delegation_token import CreateDelegationTokenRequest

METADATA_TIMEOUT_S: Final = 30.0
POLL_S: Final = 0.01


def handle(request: TokenRequest, context: AnyContext) -> HandlerResult:
    version, origin = context.api_version, context.origin
    if not may_ask(context):
        return not_allowed(request, version, origin)
    if refused := refusal(request, version, origin, context.node.authorizer):
        return refused
    session = context.connection.login.session if context.node.config.barnabas_sasl_revocation_enable else None
    if isinstance(request, CreateDelegationTokenRequest) and session is not None and session.credential is not None:
        return _create_unless_revoked(request, session.credential, context)
    return context.ask_controller(request)


async def _create_unless_revoked(
    request: CreateDelegationTokenRequest, credential: UsedCredential, context: AnyContext
) -> Any:
    """Creates a delegation token. If the sender's credential is revoked meanwhile, closes the connection instead of
    responding.

    Revoking a credential removes the user's existing tokens. But the controller may create the new token just after the
    revocation, and the client must not receive that token.

    This node may learn of the revocation late. So this function waits until the new token appears in the node's
    metadata, and checks the credential again. Metadata changes arrive in order, so that check sees any revocation from
    before the token was created.
    """
    response = await context.ask_controller(request)
    clock = context.node.clock
    deadline_s = clock.monotonic() + METADATA_TIMEOUT_S
    while clock.monotonic() < deadline_s:
        image = context.node.metadata.image
        if reason := explain_revocation(credential, image, image):
            raise CloseConnectionError(reason)
        if response.error_code or response.token_id in image.delegation_tokens.tokens:
            return response
        await asyncio.sleep(POLL_S)
    raise CloseConnectionError("its new delegation token has not reached this node's metadata")
