"""The states of a connection's login. `login_steps.py` handles requests according to the state.

    TLS_HANDSHAKE ---> AUTHENTICATING ---> AUTHENTICATED or EXPIRING <---> REAUTHENTICATING

A listener without TLS skips TLS_HANDSHAKE. A listener without SASL skips AUTHENTICATING.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, Final

from broker.security.listener_security import ListenerSecurity

if TYPE_CHECKING:
    from broker.security.login import Login, Session


class LoginState(Enum):
    TLS_HANDSHAKE = "receives no request"
    AUTHENTICATING = "accepts only SASL and ApiVersions"
    AUTHENTICATED = "accepts all APIs"
    EXPIRING = "accepts all APIs until the session ends, and then only a new SASL handshake"
    REAUTHENTICATING = "accepts only SASL and ApiVersions, but keeps its session and its limits"


# Looking a member up in its class is too slow for the fast path.
TLS_HANDSHAKE: Final = LoginState.TLS_HANDSHAKE
AUTHENTICATING: Final = LoginState.AUTHENTICATING
AUTHENTICATED: Final = LoginState.AUTHENTICATED
EXPIRING: Final = LoginState.EXPIRING
REAUTHENTICATING: Final = LoginState.REAUTHENTICATING


class ConnectionLogin:
    __slots__ = ("_security", "authentication", "claimed_name", "session", "state")

    def __init__(self, security: ListenerSecurity) -> None:
        self._security = security
        self.authentication: Login | None = security.authentication()
        """The SASL authentication in progress, if any."""
        self.session: Session | None = None
        """The current SASL session, if any."""
        self.claimed_name = ""
        """See `Origin.claimed_name`."""
        self.state = TLS_HANDSHAKE
        if not security.is_over_tls:
            self.on_secured()

    @property
    def is_complete(self) -> bool:
        """Whether the client has logged in at least once."""
        return self.state is not TLS_HANDSHAKE and self.state is not AUTHENTICATING

    def on_secured(self) -> None:
        self.state = AUTHENTICATED if self.authentication is None else AUTHENTICATING

    def on_authenticated(self, session: Session) -> None:
        self.session, self.authentication = session, None
        self.state = AUTHENTICATED if session.ends_s is None else EXPIRING

    def begin_reauthentication(self) -> None:
        """Starts a SASL re-authentication (KIP-368). Does nothing if the connection has no SASL session, or if an
        authentication is already in progress."""
        if self.session is not None and self.authentication is None:
            self.authentication = self._security.authentication(self.session)
            if self.authentication is not None:
                self.state = REAUTHENTICATING
