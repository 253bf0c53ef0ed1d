"""The steps of a connection's login. They are used by the SASL handlers, and by the code that handles requests during a
login.

These are functions rather than methods of a login object. Such an object and its connection would refer to each other,
and so stay in memory until a garbage collection. `login_state.py` defines the states of a login. Counterpart:
SaslServerAuthenticator.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from typing import TYPE_CHECKING, Any, Final

from broker.network.server.outcome import CloseConnectionError, Frame, Outcome, Parts
from common.shielding import shield
from protocol.apis import API_VERSIONS, SASL_AUTHENTICATE, SASL_HANDSHAKE

if TYPE_CHECKING:
    from broker.network.server.connection import Connection
    from broker.security.login import Login, Session

BEFORE_LOGIN: Final = frozenset({API_VERSIONS, SASL_HANDSHAKE, SASL_AUTHENTICATE})
"""The APIs that are allowed before authentication."""


def complete_tls_handshake(connection: Connection, transport: asyncio.BaseTransport) -> None:
    if connection.login.authentication is None:
        try:
            connection.principal = connection.security.principal_of_certificate(transport)
        except ValueError as error:
            connection.reject(str(error))
            return
    connection.login.on_secured()
    connection.apply_login_state()
    connection.server.on_authenticated(connection)


def complete_login(connection: Connection, session: Session, *, can_renew: bool) -> None:
    """Completes a SASL login, so that the client may use all APIs until its session expires."""
    server, is_renewed = connection.server, connection.login.session is not None
    if not can_renew:
        server.logins_without_reauthentication[connection.listener_name] += 1
    connection.principal = session.principal
    connection.login.on_authenticated(session)
    connection.apply_login_state()
    if is_renewed:
        server.on_reauthenticated(connection)
    else:
        server.on_authenticated(connection)


def find_or_begin_authentication(connection: Connection) -> Login | None:
    """Returns the authentication in progress, or begins a re-authentication. Returns None if the listener does not use
    SASL."""
    connection.login.begin_reauthentication()
    connection.apply_login_state()
    return connection.login.authentication


async def refuse_login[T](connection: Connection, reason: str, response: T) -> T:
    """Handles a failed authentication: waits briefly, and then returns `response`. The connection closes once the
    response is sent."""
    await asyncio.sleep(connection.server.refusal_delay_s)
    connection.server.on_authentication_failed(connection, reason)
    connection.stop_requests()
    return response


def run_login_step[T](
    connection: Connection, attempt: Callable[[], T | Coroutine[Any, Any, T]]
) -> T | Coroutine[Any, Any, T]:
    """Runs one authentication step, `attempt`, and returns its result.

    If `attempt` raises AuthenticationPendingError, the result is a coroutine that waits and then tries once more.
    """
    from broker.security.mechanisms import AuthenticationPendingError  # only needed with TLS or SASL

    try:
        return attempt()
    except AuthenticationPendingError as undecided:
        return _retry_login_step(connection, attempt, undecided.ready, str(undecided))


async def _retry_login_step[T](
    connection: Connection,
    attempt: Callable[[], T | Coroutine[Any, Any, T]],
    ready: Awaitable[object] | None,
    reason: str,
) -> T:
    from broker.security.mechanisms import AuthenticationPendingError

    if ready is None:
        raise CloseConnectionError(reason)
    await shield(ready)  # Other connections await the same future.
    if not connection.is_open:
        raise CloseConnectionError("the client has disconnected")
    try:
        outcome = attempt()
    except AuthenticationPendingError:
        raise CloseConnectionError(reason) from None
    return await outcome if isinstance(outcome, Coroutine) else outcome


def start_during_login(connection: Connection, login: Login, frame: Frame) -> Outcome:
    """Handles a frame that arrives during SASL authentication.

    After a SaslHandshake request of version 0, the frame is a raw SASL token. Otherwise it must be a request for one of
    the APIs in `BEFORE_LOGIN`, or the connection is closed.
    """
    if login.takes_tokens:
        token = bytes(frame)
        return run_login_step(connection, lambda: _respond_to_token(connection, login, token))
    key = int.from_bytes(frame[:2], "big")
    if key not in BEFORE_LOGIN:
        raise CloseConnectionError(login.refusal or f"a request for API {key} before authentication")
    return connection.server.sampler.start_request(frame, connection)


def _respond_to_token(
    connection: Connection, login: Login, token: bytes
) -> Parts | Coroutine[Any, Any, Parts | None] | None:
    from broker.security.login import LoginFailedError  # only needed with TLS or SASL

    try:
        response = login.authenticate(token)
    except LoginFailedError as failure:
        return refuse_login(connection, str(failure), None)
    if response.session is not None:
        complete_login(connection, response.session, can_renew=False)
    return [len(response.token).to_bytes(4, "big") + response.token]


def start_after_expiry(connection: Connection, frame: Frame) -> Outcome:
    """Handles a request on an expired SASL session: closes the connection, unless the request begins a
    re-authentication.
    """
    if int.from_bytes(frame[:2], "big") == SASL_HANDSHAKE:
        return connection.server.sampler.start_request(frame, connection)
    connection.server.expired_sessions += 1
    connection.close_for("its SASL session expired without re-authentication")
    return None
