"""The client side of the SASL mechanisms: pure state machines, one per connection.

`respond` takes the server's message (b"" at first) and returns the client's next message. A result of None means that
the exchange is complete. If the mechanism also authenticates the server, None also means that the server's identity has
been verified. Counterparts: SaslClientAuthenticator, ScramSaslClient, OAuthBearerSaslClient,
com.sun.security.sasl.PlainClient.
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping

from credentials.errors import AuthenticationError
from protocol.errors import DecodeError
from protocol.sasl import scram
from protocol.sasl.oauthbearer import ACKNOWLEDGED_REFUSAL, encode_bearer
from protocol.sasl.plain import encode_plain
from protocol.sasl.scram import ScramMechanism


class PlainClient:
    mechanism = "PLAIN"

    def __init__(self, name: str, password: str) -> None:
        self._message: bytes | None = encode_plain(name, password)

    def respond(self, challenge: bytes) -> bytes | None:
        message, self._message = self._message, None
        return message


class ScramLogin:
    """A SCRAM user's name and password. Caches the latest salted password, which takes milliseconds to derive."""

    def __init__(self, mechanism: ScramMechanism, name: str, password: str, *, is_token: bool = False) -> None:
        """Stores a SCRAM user's credentials.

        With `is_token`, `name` and `password` are the id and the HMAC of a delegation token.
        """
        self.mechanism = mechanism
        self.name = name
        self.is_token = is_token
        self._password = password
        self._salted: tuple[bytes, int, bytes] | None = None

    def salted(self, salt: bytes, iterations: int) -> bytes:
        if self._salted is None or self._salted[:2] != (salt, iterations):
            made = scram.salted_password(self.mechanism, self._password, salt, iterations)
            self._salted = (salt, iterations, made)
        return self._salted[2]


class ScramClient:
    def __init__(self, login: ScramLogin, nonce: str) -> None:
        """Starts the client side of one SCRAM exchange. `nonce` must be random, and new for each exchange."""
        self.mechanism = login.mechanism.name
        self._login = login
        self._first = scram.client_first(login.name, nonce, is_token=login.is_token)
        self._expected = b""
        self._steps = iter((self._begin, self._prove, self._end))

    def respond(self, challenge: bytes) -> bytes | None:
        step = next(self._steps, None)
        if step is None:
            raise AuthenticationError(f"{self.mechanism}: the server continued after the exchange was complete")
        try:
            return step(challenge)
        except DecodeError as error:
            raise AuthenticationError(f"{self.mechanism}: {error}") from None

    def _begin(self, _: bytes) -> bytes:
        return (self._first.header + self._first.bare).encode()

    def _prove(self, challenge: bytes) -> bytes:
        server = scram.read_server_first(challenge)
        if not server.nonce.startswith(self._first.nonce) or server.nonce == self._first.nonce:
            raise AuthenticationError(f"{self.mechanism}: the server did not add to our nonce")
        if not scram.MIN_ITERATIONS <= server.iterations <= scram.MAX_ITERATIONS_OF_OTHERS:
            raise AuthenticationError(f"{self.mechanism}: the server asks for {server.iterations} iterations")
        mechanism, salted = self._login.mechanism, self._login.salted(server.salt, server.iterations)
        unproved = scram.without_proof(self._first.header, server.nonce)
        signed = scram.auth_message(self._first.bare, challenge.decode(), unproved)
        server_key = scram.keys_of(mechanism, salted).server_key
        self._expected = scram.server_signature(mechanism, server_key, signed)
        return scram.client_final(unproved, scram.client_proof(mechanism, salted, signed))

    def _end(self, challenge: bytes) -> None:
        if not hmac.compare_digest(scram.read_server_final(challenge), self._expected):
            raise AuthenticationError(f"{self.mechanism}: the server does not know the password")


class BearerClient:
    """The client side of one OAUTHBEARER exchange, which logs in with a given token."""

    mechanism = "OAUTHBEARER"

    def __init__(self, token: str, extensions: Mapping[str, str]) -> None:
        self._message: bytes | None = encode_bearer(token, extensions)
        self._refusal = ""

    def respond(self, challenge: bytes) -> bytes | None:
        message, self._message = self._message, None
        if message is not None:
            return message
        if self._refusal:
            raise AuthenticationError(self._refusal)
        if not challenge:
            return None
        self._refusal = f"OAUTHBEARER: the server refuses the token: {challenge.decode('utf-8', 'replace')[:200]}"
        return ACKNOWLEDGED_REFUSAL
