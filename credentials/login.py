"""The request sequence of a SASL login, without I/O. Both inter-node connections and the blocking client use it.

Counterpart: SaslClientAuthenticator, starting with the SaslHandshake request.
"""

from __future__ import annotations

import math
from collections.abc import Generator

from credentials.errors import AuthenticationError, LoginError
from credentials.outgoing import SaslClient
from protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from protocol.schema import Message


def login(client: SaslClient) -> Generator[Message, Message, float]:
    """Performs a SASL login as a generator: it yields each request, and the caller sends back the response.

    Returns the session lifetime in seconds, which may be infinite. Raises AuthenticationError.
    """
    shaken = yield SaslHandshakeRequest(mechanism=client.mechanism)
    assert isinstance(shaken, SaslHandshakeResponse)
    if shaken.error_code:
        known = ", ".join(shaken.mechanisms) or "none"
        raise AuthenticationError(f"it does not take the SASL mechanism {client.mechanism}, only {known}")
    token, lifetime_ms = client.respond(b""), 0
    while token is not None:
        response = yield SaslAuthenticateRequest(auth_bytes=token)
        assert isinstance(response, SaslAuthenticateResponse)
        if response.error_code:
            reported = response.error_message or f"it refused the login: error {response.error_code}"
            # The server gives the reason in a machine-readable form (RFC 7628).
            raise LoginError(f"the token is refused: {reported}" if reported.startswith("{") else reported)
        token, lifetime_ms = client.respond(response.auth_bytes), response.session_lifetime_ms
    return lifetime_ms / 1000 if lifetime_ms else math.inf
