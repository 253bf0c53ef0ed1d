"""One client's way to its rights on a SASL listener, without sockets: from its first request to its login, and later
from one login to the next.

    SaslHandshake (mechanism) -> SaslAuthenticate, as often as the mechanism needs it -> a session

After a handshake of version 0 bare tokens come in place of SaslAuthenticate. A client may log in anew over the same
connection, by the same mechanism and as the same principal; where sessions end, it must. Counterpart:
SaslServerAuthenticator (KIP-43, KIP-152, KIP-368).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple, Protocol

from broker.security.mechanisms import BearerServer, CredentialsRejectedError, Identity, SaslServer
from protocol.errors import ErrorCode

RENEWAL_PAUSE_S: Final = 1.0
"""A client may not log in anew more often."""


class Session(NamedTuple):
    """What a login is good for. Times are those of the monotonic clock."""

    mechanism: str
    principal: str
    began_s: float
    ends_s: float | None = None
    is_renewed: bool = False
    is_by_token: bool = False
    """Whether it was made with a delegation token."""


class Mechanisms(Protocol):
    """How one may log in at a listener."""

    @property
    def mechanisms(self) -> tuple[str, ...]: ...

    def server(self, mechanism: str) -> SaslServer:
        """Returns a new exchange."""
        ...

    def max_session_ms(self, mechanism: str) -> int:
        """Returns how long a login is good for at most; 0 for ever."""
        ...


class SaslResponse(NamedTuple):
    token: bytes
    session: Session | None = None
    """Set once the client has logged in."""
    lifetime_ms: int = 0
    """What the client is told of the session's end; 0 if there is none."""


class LoginFailedError(Exception):
    """The client is not let in. `client_message` is what it may know; the exception's own text is for the log."""

    def __init__(self, reason: str, client_message: str) -> None:
        super().__init__(reason)
        self.client_message = client_message


class Login:
    def __init__(
        self,
        config: Mechanisms,
        monotonic: Callable[[], float],
        wall_ms: Callable[[], int],
        before: Session | None = None,
    ) -> None:
        """`before` is the session that is to be renewed."""
        self._config = config
        self._monotonic = monotonic
        self._wall_ms = wall_ms
        self.before = before
        self._mechanism: str | None = None
        self._server: SaslServer | None = None
        self.takes_tokens = False
        """Whether the next frame is a bare token and no request."""

    @property
    def has_handshake(self) -> bool:
        return self._mechanism is not None

    @property
    def refusal(self) -> str | None:
        """Why the client was refused by an answer that it may have overlooked, as aiokafka does; None if it was not."""
        refused = self._server.refused if isinstance(self._server, BearerServer) else None
        return None if refused is None else str(refused)

    def handshake(self, mechanism: str, version: int) -> ErrorCode:
        """Takes the mechanism that the client has chosen."""
        if self._mechanism is not None:
            return ErrorCode.ILLEGAL_SASL_STATE
        if mechanism not in self._config.mechanisms:
            return ErrorCode.UNSUPPORTED_SASL_MECHANISM
        self._mechanism = mechanism
        self.takes_tokens = version == 0
        if self.before is None or self.before.mechanism == mechanism:
            self._server = self._config.server(mechanism)
        return ErrorCode.NONE

    def authenticate(self, token: bytes) -> SaslResponse:
        """Takes the client's next token. Raises LoginFailedError, or Undecided if the same is to be given again."""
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
        return Session(mechanism, principal, now_s, ends_s, is_renewed, identity.is_token), lifetime_ms


def _failure(reason: str) -> LoginFailedError:
    return LoginFailedError(reason, reason)
