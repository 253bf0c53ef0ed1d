"""The server side of the SASL mechanisms, without sockets or clocks.

`evaluate` takes the client's message and returns the server's. The client is authenticated once `identity` is set.
Errors never reveal whether the user or the password was wrong, and a login takes equally long for unknown and known
users.

Counterpart: PlainSaslServer, ScramSaslServer, OAuthBearerSaslServer, and their callback handlers.
"""

from __future__ import annotations

import hmac
from collections.abc import Awaitable, Callable, Mapping
from typing import Final, NamedTuple, Protocol

from protocol.errors import DecodeError
from protocol.sasl import scram
from protocol.sasl.oauthbearer import decode_bearer
from protocol.sasl.plain import decode_plain
from protocol.sasl.scram import ClientFirst, ScramMechanism


class CredentialsRejectedError(Exception):
    """The client's credentials are wrong.

    `client_message` is sent to the client. If it is None, the client learns only that its credentials are invalid. The
    exception's own text is for the log. Neither text contains a secret.
    """

    def __init__(self, reason: str, client_message: str | None = None) -> None:
        super().__init__(reason)
        self.client_message = client_message


class AuthenticationPendingError(Exception):
    """Raised if a client's credentials cannot be checked yet, for example because the token issuer's keys are still
    loading.

    The caller may await `ready`, and then retry the check once. If `ready` is None, the caller closes the connection
    instead, so that the client reconnects. The caller must not report an authentication failure, because many clients
    treat that as fatal.
    """

    def __init__(self, reason: str, ready: Awaitable[object] | None) -> None:
        super().__init__(reason)
        self.ready = ready


class Identity(NamedTuple):
    """An authenticated user. `expires_ms` is the credential's expiry, in wall-clock time."""

    name: str
    expires_ms: int | None = None
    is_token: bool = False


class SaslServer(Protocol):
    identity: Identity | None

    def evaluate(self, response: bytes) -> bytes:
        """Processes the client's SASL message `response`, and returns the server's next message.

        Raises CredentialsRejectedError, or AuthenticationPendingError if the caller should try again later.
        """
        ...


# ---- PLAIN

_WRONG: Final = "Authentication failed: Invalid username or password"
_OTHER_ID: Final = "Authentication failed: Client requested an authorization id that is different from username"


class PlainServer:
    refused_user: str | None = None
    """The user name of a login that failed because of a wrong password. None if the login has not failed or the user
    does not exist.
    """

    def __init__(self, passwords: Mapping[str, str]) -> None:
        self._passwords = passwords
        self.identity: Identity | None = None

    def evaluate(self, response: bytes) -> bytes:
        try:
            message = decode_plain(response)
        except DecodeError as error:
            raise CredentialsRejectedError(str(error), f"Invalid SASL/PLAIN response: {error}") from None
        if not message.name:
            raise CredentialsRejectedError("no user name", "Authentication failed: username not specified")
        if not message.password:
            raise CredentialsRejectedError("no password", "Authentication failed: password not specified")
        expected, shown = self._passwords.get(message.name), _digest(message.password)
        readings = expected or "", as_java_reads(expected or "")
        is_valid = any(hmac.compare_digest(shown, _digest(each)) for each in readings)
        if expected is None or not is_valid:
            self.refused_user = None if expected is None else message.name
            raise CredentialsRejectedError(f"user {message.name}: unknown, or a wrong password", _WRONG)
        if message.authorization_id not in ("", message.name):
            raise CredentialsRejectedError(f"user {message.name} asks to be {message.authorization_id}", _OTHER_ID)
        self.identity = Identity(message.name)
        return b""


def as_java_reads(text: str) -> str:
    """Returns a name or password as Java misreads it from a UTF-8 properties file. Java decodes such files as
    ISO-8859-1, so "é" becomes "Ã©".

    Java clients log in with this garbled form, and other clients with the original. Accepting both is safe, because
    either can be computed from the other. The principal keeps the form that the client sent, so that the principal
    matches the ACLs that were created on an Apache Kafka cluster.
    """
    return _bytes(text).decode("latin-1")


def _digest(password: str) -> bytes:
    # Digests have a fixed length, so comparing them does not leak the password's length.
    return hmac.digest(b"", _bytes(password), "sha256")


def _bytes(text: str) -> bytes:
    # An environment variable may contain invalid UTF-8.
    return text.encode("utf-8", "surrogateescape")


# ---- SCRAM


class ScramSecret(NamedTuple):
    """The stored credential of a user or a delegation token.

    For an unknown name, `identity` is None and the credential is a made-up one. The SCRAM exchange then fails only at
    its end, which hides whether the name exists.
    """

    identity: Identity | None
    salt: bytes
    stored_key: bytes
    server_key: bytes
    iterations: int

    def __repr__(self) -> str:
        return "ScramSecret(hidden)"


class UsedCredential(NamedTuple):
    """Identifies the stored password, or the delegation token, that a SCRAM exchange uses."""

    mechanism_type: int
    name: str
    is_token: bool
    stored_key: bytes

    def __repr__(self) -> str:
        return f"UsedCredential({self.name})"


FindSecret = Callable[[ScramMechanism, str, bool], ScramSecret]
"""A function that looks up a stored SCRAM credential. It is called as `find(mechanism, name, is_token)`, where `name`
is a user name or the id of a delegation token."""


class ScramServer:
    def __init__(self, mechanism: ScramMechanism, find: FindSecret, nonce: str) -> None:
        """Starts a SCRAM exchange. `nonce` must be random and new for each exchange."""
        self._mechanism = mechanism
        self._find = find
        self._nonce = nonce
        self._first: tuple[ClientFirst, str, ScramSecret] | None = None
        self._is_over = False
        self.credential: UsedCredential | None = None
        self.identity: Identity | None = None

    @property
    def refused_user(self) -> str | None:
        """The user name of a failed SCRAM login, whether or not that user exists.

        None if the login used a delegation token, has succeeded, or is still in progress. A login counts as in progress
        until the client sends its proof, because the client may just be slow.
        """
        if self._first is None or self._first[0].is_token or not self._is_over or self.identity is not None:
            return None
        return self._first[0].name

    def evaluate(self, response: bytes) -> bytes:
        if self._is_over:
            raise CredentialsRejectedError("the client sent a message after the exchange had ended")
        try:
            if self._first is None:
                return self._begin(scram.read_client_first(response))
            self._is_over = True
            return self._check(scram.read_client_final(response), *self._first)
        except DecodeError as error:
            self._is_over = True
            raise CredentialsRejectedError(str(error)) from None

    def _begin(self, first: ClientFirst) -> bytes:
        if first.authorization_id not in ("", first.name):
            self._is_over = True
            raise CredentialsRejectedError(f"user {first.name} asks to be {first.authorization_id}", _OTHER_ID)
        secret = self._find(self._mechanism, first.name, first.is_token)
        response = scram.server_first(first.nonce + self._nonce, secret.salt, secret.iterations)
        self._first = first, response, secret
        if secret.identity is not None:
            self.credential = UsedCredential(self._mechanism.type, first.name, first.is_token, secret.stored_key)
        return response.encode()

    def _check(self, final: scram.ClientFinal, first: ClientFirst, response: str, secret: ScramSecret) -> bytes:
        signed = scram.auth_message(first.bare, response, final.without_proof)
        is_valid = scram.is_proof_of(self._mechanism, secret.stored_key, signed, final.proof)
        nonce = first.nonce + self._nonce
        # librdkafka before 2.6.1 repeats its own nonce. Kafka 3 accepts that; Kafka 4 does not.
        if final.nonce not in (nonce, first.nonce + nonce):
            raise CredentialsRejectedError(f"user {first.name}: the nonce does not match")
        if final.header != first.header:
            raise CredentialsRejectedError(f"user {first.name}: the header differs from the first message")
        if secret.identity is None or not is_valid:
            what = "delegation token" if first.is_token else "user"
            raise CredentialsRejectedError(f"{what} {first.name}: unknown, or a wrong password")
        self.identity = secret.identity
        return scram.server_final(scram.server_signature(self._mechanism, secret.server_key, signed))


# ---- OAUTHBEARER


class InvalidTokenError(Exception):
    """A bearer token is invalid. `status` and `scope` are sent to the client (RFC 7628, 3.2.2)."""

    def __init__(self, reason: str, status: str = "invalid_token", scope: str | None = None) -> None:
        super().__init__(reason)
        self.status = status
        self.scope = scope


class BearerServer:
    def __init__(self, validate: Callable[[str], Identity]) -> None:
        """Starts an OAUTHBEARER exchange. `validate` returns the user that a token identifies, or raises
        InvalidTokenError or AuthenticationPendingError.
        """
        self._validate = validate
        self.refused: CredentialsRejectedError | None = None
        self.identity: Identity | None = None

    def evaluate(self, response: bytes) -> bytes:
        if self.refused is not None:
            raise self.refused
        try:
            message = decode_bearer(response)
        except DecodeError as error:
            raise CredentialsRejectedError(str(error)) from None
        try:
            identity = self._validate(message.token)
        except InvalidTokenError as error:
            # The client acknowledges the error with one byte, and authentication then fails.
            scope = "" if error.scope is None else f', "scope":"{error.scope}"'
            client_message = f'{{"status":"{error.status}"{scope}}}'
            self.refused = CredentialsRejectedError(f"the token is refused: {error}", client_message)
            return client_message.encode()
        if message.authorization_id not in ("", identity.name):
            raise CredentialsRejectedError(
                f"user {identity.name} asks to be {message.authorization_id}",
                "Authentication failed: Client requested an authorization id that is different from the token's "
                "principal name",
            )
        self.identity = identity
        return b""
