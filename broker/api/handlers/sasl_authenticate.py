"""SaslAuthenticate (API key 36), versions 0-2: one step of SASL authentication.

Counterpart: SaslServerAuthenticator.handleSaslToken, and KafkaApis.handleSaslAuthenticateRequest when no authentication
is in progress.
"""

from __future__ import annotations

from collections.abc import Coroutine
from functools import partial
from typing import Any

from broker.api.handlers.context import AnyContext
from broker.network.server.login_steps import complete_login, refuse_login, run_login_step
from broker.network.server.outcome import CloseConnectionError
from broker.security.login import Login, LoginFailedError
from protocol.errors import ErrorCode
from protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse


def handle(
    request: SaslAuthenticateRequest, context: AnyContext
) -> SaslAuthenticateResponse | Coroutine[Any, Any, SaslAuthenticateResponse]:
    connection = context.connection
    login = connection.login.authentication
    if login is None:
        return SaslAuthenticateResponse(
            error_code=ErrorCode.ILLEGAL_SASL_STATE,
            error_message=f"no authentication is in progress on listener {context.listener_name}",
        )
    if not login.has_handshake:
        raise CloseConnectionError("SaslAuthenticate without a SaslHandshake")
    return run_login_step(connection, partial(_authenticate, login, request, context))


def _authenticate(
    login: Login, request: SaslAuthenticateRequest, context: AnyContext
) -> SaslAuthenticateResponse | Coroutine[Any, Any, SaslAuthenticateResponse]:
    connection = context.connection
    try:
        result = login.authenticate(request.auth_bytes)
    except LoginFailedError as failure:
        response = SaslAuthenticateResponse(
            error_code=ErrorCode.SASL_AUTHENTICATION_FAILED, error_message=failure.client_message
        )
        return refuse_login(connection, str(failure), response)
    response = SaslAuthenticateResponse(error_message=None, auth_bytes=result.token)
    if result.session is not None:
        can_renew = context.api_version >= 1
        complete_login(connection, result.session, can_renew=can_renew)
        if can_renew:
            response.session_lifetime_ms = result.lifetime_ms
    return response
