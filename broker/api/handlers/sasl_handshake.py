"""SaslHandshake (API key 17), versions 0-1: selects the mechanism for authentication or re-authentication.

Counterpart: SaslServerAuthenticator.handleHandshakeRequest, and KafkaApis.handleSaslHandshakeRequest when no
authentication is in progress.
"""

from __future__ import annotations

from collections.abc import Coroutine
from typing import Any

from broker.api.handlers.context import AnyContext
from broker.network.server.login_steps import find_or_begin_authentication, refuse_login
from protocol.errors import ErrorCode
from protocol.extensions.connections_call import CLAIM_CHARACTERS_MAX
from protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse


def handle(
    request: SaslHandshakeRequest, context: AnyContext
) -> SaslHandshakeResponse | Coroutine[Any, Any, SaslHandshakeResponse]:
    connection = context.connection
    login = find_or_begin_authentication(connection)
    if login is None:
        return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)
    connection.client_id = (context.client_id or "")[:CLAIM_CHARACTERS_MAX]
    code = login.handshake(request.mechanism, context.api_version)
    response = SaslHandshakeResponse(error_code=code, mechanisms=list(connection.security.mechanisms))
    if code == ErrorCode.NONE:
        return response
    if not request.mechanism:  # as the gateway does
        return refuse_login(connection, "it has only asked which SASL mechanisms are enabled", response)
    return refuse_login(connection, f"SASL mechanism {request.mechanism[:40]}: {code.message}", response)
