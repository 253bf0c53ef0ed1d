"""The state machine of SASL authentication and re-authentication on one connection, without I/O.

    SaslHandshake (mechanism) -> SaslAuthenticate, as often as the mechanism needs it -> a session

After a version 0 handshake, the client sends raw SASL tokens instead of SaslAuthenticate requests. A client may
re-authenticate on the same connection with the same mechanism and principal, and must do so if sessions expire.
Counterpart: SaslServerAuthenticator (KIP-43, KIP-152, KIP-368).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple, Protocol

from broker.security.mechanisms import (
    BearerServer,
    CredentialsRejectedError,
    Identity,
    PlainServer,
    SaslServer,
    ScramServer,
    UsedCredential,
)
from protocol.errors import ErrorCode

RENEWAL_PAUSE_S: Final = 1.0
"""The minimum interval between re-authentications."""


class Session(NamedTuple):
    """An authenticated session. Its times are from the monotonic clock."""

    mechanism: str
    principal: str
    began_s: float
    ends_s: float | None = None
    is_renewed: bool = False
    is_by_token: bool = False
    """Whether the client authenticated with a delegation token."""
    credential: UsedCredential | None = None
    """Identifies the password or delegation token of a SCRAM login. None for other mechanisms."""


class Mechanisms(Protocol):
    """The SASL mechanisms of a listener."""

    @property
    def mechanisms(self) -> tuple[str, ...]: ...

    def server(self, mechanism: str) -> SaslServer:
        """Returns the server side of a new authentication exchange with this mechanism."""
        ...

    def max_session_ms(self, mechanism: str) -> int:
        """Returns the maximum lifetime of a session that logs in with this SASL mechanism; 0 means unlimited."""
        ...


class SaslResponse(NamedTuple):
    token: bytes
    session: Session | None = None
    """The authenticated session; None while the exchange continues."""
    lifetime_ms: int = 0
    """The session lifetime to report in the SaslAuthenticate response. 0 means unlimited."""


class LoginFailedError(Exception):
    """Authentication failed. `client_message` is sent to the client; the exception's own text is for the log."""

    def __init__(self, reason: str, client_message: str) -> None:
        super().__init__(reason)
        self.client_message = client_message


class Login:
    refused_mechanism = ""
    """The SASL mechanism that the client asked for, if this listener does not offer that mechanism. Otherwise empty."""

    def __init__(
        self,
        config: Mechanisms,
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
        before: Session | None = None,
    ) -> None:
        """Starts an authentication. For a re-authentication, `before` is the current session."""
        self._config = config
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self.before = before
        self._mechanism: str | None = None
        self._server: SaslServer | None = None
        self.takes_tokens = False
        """Whether the client's next frame is a raw SASL token instead of a Kafka request. That is so after a
        SaslHandshake of version 0.
        """

    @property
    def has_handshake(self) -> bool:
        return self._mechanism is not None

    @property
    def is_scram(self) -> bool:
        return isinstance(self._server, ScramServer)

    @property
    def credential(self) -> UsedCredential | None:
        return self._server.credential if isinstance(self._server, ScramServer) else None

    @property
    def refusal(self) -> str | None:
        """Why the client's OAUTHBEARER token was rejected, or None if no token was rejected.

        The broker tells the client about the rejection in a SASL message. Some clients, such as aiokafka, ignore that
        message and go on to send an ordinary request. The broker then closes the connection, and gives this text as the
        reason.
        """
        refused = self._server.refused if isinstance(self._server, BearerServer) else None
        return None if refused is None else str(refused)

    def find_known_user(self, is_scram_user: Callable[[str], bool]) -> str | None:
        """Returns the user name from a failed login if it is known to be a user's name, and otherwise None."""
        server = self._server
        if isinstance(server, ScramServer) and (name := server.refused_user):
            return name if is_scram_user(name) else None
        return server.refused_user if isinstance(server, PlainServer) else None

    def handshake(self, mechanism: str, version: int) -> ErrorCode:
        """Handles a SaslHandshake request, in which the client chooses its SASL mechanism. Returns the response's error
        code.
        """
        if self._mechanism is not None:
            return ErrorCode.ILLEGAL_SASL_STATE
        if mechanism not in self._config.mechanisms:
            self.refused_mechanism = mechanism
            return ErrorCode.UNSUPPORTED_SASL_MECHANISM
        self._mechanism = mechanism
        self.takes_tokens = version == 0
        if self.before is None or self.before.mechanism == mechanism:
            self._server = self._config.server(mechanism)
        return ErrorCode.NONE

    def authenticate(self, token: bytes) -> SaslResponse:
        """Processes the client's next SASL token.

        Raises LoginFailedError if the login fails. Raises AuthenticationPendingError if the caller should try the same
        token again later.
        """
        mechanism, server, before = self._mechanism, self._server, self.before
        assert mechanism is not None
        if server is None:
            assert before is not None
            raise _failure(f"a login by {before.mechanism} cannot be renewed by {mechanism}")
        try:
            response = server.evaluate(token)
        except CredentialsRejectedError as refusal:
            what = "authentication" if before is None else "re-authentication"
            client_message = (
                f"Authentication failed during {what} due to invalid credentials with SASL mechanism {mechanism}"
            )
            raise LoginFailedError(f"{mechanism}: {refusal}", refusal.client_message or client_message) from None
        if server.identity is None:
            return SaslResponse(response)
        session, lifetime_ms = self._session(mechanism, server.identity)
        if before is not None and before.principal != session.principal:
            raise _failure(f"a login of {before.principal} cannot be renewed by {session.principal}")
        return SaslResponse(response, session, lifetime_ms)

    def _session(self, mechanism: str, identity: Identity) -> tuple[Session, int]:
        ends = []
        if identity.expires_ms is not None:
            ends.append(max(0, identity.expires_ms - self._wall_ms()))
        max_ms = self._config.max_session_ms(mechanism)
        if max_ms > 0:
            ends.append(max_ms)
        now_s, lifetime_ms = self._monotonic(), min(ends, default=0)
        ends_s = now_s + lifetime_ms / 1000 if ends else None
        principal, is_renewed = f"User:{identity.name}", self.before is not None
        return Session(mechanism, principal, now_s, ends_s, is_renewed, identity.is_token, self.credential), lifetime_ms


def _failure(reason: str) -> LoginFailedError:
    return LoginFailedError(reason, reason)
