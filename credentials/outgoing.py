"""The TLS and SASL credentials for outgoing connections.

A node has one `Outgoing` for each kind of listener that it connects to. A command-line tool has just one. A node
updates these objects when keys or certificates change; open connections are not affected.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    import ssl

    from credentials.exchange import ScramLogin
    from credentials.expiry import Expiry
    from credentials.sasl_login import Login
    from credentials.stores import Properties, ReadFile, Stores

PLAINTEXT: Final = "PLAINTEXT"
OVER_TLS: Final = frozenset({"SSL", "SASL_SSL"})
OVER_SASL: Final = frozenset({"SASL_PLAINTEXT", "SASL_SSL"})


class SaslClient(Protocol):
    """The client side of one SASL exchange."""

    mechanism: str

    def respond(self, challenge: bytes) -> bytes | None:
        """Returns the response to a challenge. The first challenge is empty.

        Returns None if the exchange is complete. Raises AuthenticationError if the server fails to authenticate itself.
        """
        ...


Run = Callable[[Callable[[str], SaslClient], str], Awaitable[SaslClient]]
"""The type of a function `run(create, host)` that calls the blocking `create(host)` on a worker thread.

Its result is the new SASL client.
"""


def read_file(path: str) -> bytes:
    return Path(path).read_bytes()


class Outgoing:
    def __init__(
        self,
        protocol: str = PLAINTEXT,
        properties: Properties | None = None,
        read: ReadFile = read_file,
        login: Login | None = None,
        run: Run | None = None,
        stores: Stores | None = None,
        now_ms: Callable[[], int] | None = None,
    ) -> None:
        """Prepares the credentials for a security protocol. Raises CredentialsError if the properties are unusable.

        - `login`, if given, replaces the SASL login that the properties describe.
        - `run` runs blocking work on a thread, for callers on an event loop.
        - `stores` has the key store and the trust store, if the caller has already read them.
        - `now_ms` gives the current time, which is needed to prefer a valid key over an expired one.
        """
        self.protocol = protocol
        self._read = read
        self._now_ms = now_ms
        self._run = run
        self._login = login
        if login is None and protocol in OVER_SASL:
            from credentials.sasl_login import login_of_client  # Only SASL needs it.

            self._login = login_of_client(properties or {}, read)
        if stores is None and protocol in OVER_TLS:
            from credentials.stores import read_stores  # Only TLS needs it.

            stores = read_stores(properties or {}, read, now_ms)
        self._initial_stores = stores
        self._context = self.prepared(properties or {}, stores)

    def find_expiries(self) -> tuple[Expiry, ...]:
        """Returns the expiry times of the certificates that this object was created with."""
        if self._initial_stores is None:
            return ()
        from credentials.expiry import find_expiries

        return find_expiries(self._initial_stores)

    def prepared(self, properties: Properties, stores: Stores | None = None) -> ssl.SSLContext | None:
        """Builds a TLS context from new properties. Pass the result to `adopt` to start using it.

        Returns None if the protocol has no TLS.

        This may read files and may run on any thread. Raises CredentialsError.
        """
        if self.protocol not in OVER_TLS:
            return None
        from credentials.contexts import client_context  # Only TLS needs it.
        from credentials.stores import read_stores

        return client_context(properties, stores or read_stores(properties, self._read, self._now_ms))

    def adopt(self, context: ssl.SSLContext | None) -> None:
        """Uses the TLS context from `prepared` for all new connections. Open connections keep the old context."""
        self._context = context

    def with_login(self, login: Login | None) -> Outgoing:
        """Returns a copy with the same security protocol and TLS context, but with `login` as its SASL login."""
        other = Outgoing()
        other.protocol, other._context, other._login = self.protocol, self._context, login
        return other

    @property
    def scram_login(self) -> ScramLogin | None:
        """The user and mechanism, if the login is with a SCRAM password."""
        return getattr(self._login, "scram", None)

    def tls(self) -> ssl.SSLContext | None:
        """Returns the TLS context; None for plaintext."""
        return self._context

    def sasl(self, host: str) -> SaslClient | None:
        """Returns the client side of a new SASL exchange with `host`, or None if the protocol has no SASL.

        May block. Raises AuthenticationError.
        """
        return None if self._login is None else self._login.client(host)

    async def sasl_beside(self, host: str) -> SaslClient | None:
        """Returns the client side of a new SASL exchange with the host, or None if the protocol has no SASL.

        Unlike `sasl`, this runs any blocking work on a thread.
        """
        if self._login is None or self._login.is_ready or self._run is None:
            return self.sasl(host)
        return await self._run(self._login.client, host)


OPEN: Final = Outgoing()
"""The credentials for plaintext connections without authentication."""
