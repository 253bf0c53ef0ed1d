"""How a connection that we open proves who we are, and whom it trusts.

There is one `Outgoing` for each kind of listener that a node connects to, and one for a command with its properties.
Those of a node are given new properties when keys or certificates change; connections that are open stay as they are.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TYPE_CHECKING, Final, Protocol

if TYPE_CHECKING:
    import ssl

    from client.credentials.sasl_login import Login
    from client.credentials.stores import Properties, ReadFile, Stores

PLAINTEXT: Final = "PLAINTEXT"
OVER_TLS: Final = frozenset({"SSL", "SASL_SSL"})
OVER_SASL: Final = frozenset({"SASL_PLAINTEXT", "SASL_SSL"})


class SaslClient(Protocol):
    """The client's side of one exchange."""

    mechanism: str

    def respond(self, challenge: bytes) -> bytes | None:
        """Returns what answers a challenge. The first one is empty.

        None means that nothing is to be sent any more. Raises AuthenticationError if the server is not who it should
        be."""
        ...


Run = Callable[[Callable[[str], SaslClient], str], Awaitable[SaslClient]]
"""Calls a function on a thread."""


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
        """`protocol` is the security protocol. `login` says who we are, if that does not follow from the properties as
        they are for a client; `run` is for loops that must not wait. `stores` are those of the properties, where they
        have been read; `now_ms` is for those with several keys. Raises CredentialsError."""
        self.protocol = protocol
        self._read = read
        self._now_ms = now_ms
        self._run = run
        self._login = login
        if login is None and protocol in OVER_SASL:
            from client.credentials.sasl_login import login_of_client  # who is not asked does without it

            self._login = login_of_client(properties or {}, read)
        self._context = self.prepared(properties or {}, stores)

    def prepared(self, properties: Properties, stores: Stores | None = None) -> ssl.SSLContext | None:
        """Returns what `adopt` takes. This may read files, and may be done on any thread. Raises CredentialsError."""
        if self.protocol not in OVER_TLS:
            return None
        from client.credentials.contexts import client_context  # an open node does without it
        from client.credentials.stores import read_stores

        return client_context(properties, stores or read_stores(properties, self._read, self._now_ms))

    def adopt(self, context: ssl.SSLContext | None) -> None:
        """Takes new credentials. Connections that are open keep the old ones."""
        self._context = context

    def with_login(self, login: Login | None) -> Outgoing:
        """Returns the same protocol and trust with another login, or with none."""
        other = Outgoing()
        other.protocol, other._context, other._login = self.protocol, self._context, login
        return other

    def tls(self) -> ssl.SSLContext | None:
        """Returns what to speak TLS with; None for a connection in plain text."""
        return self._context

    def sasl(self, host: str) -> SaslClient | None:
        """Returns a new exchange with the server of that name; None where none is wanted.

        It may take long. Raises AuthenticationError."""
        return None if self._login is None else self._login.client(host)

    async def sasl_beside(self, host: str) -> SaslClient | None:
        """Returns the same as `sasl`, and lets the loop go on meanwhile."""
        if self._login is None or self._login.is_ready or self._run is None:
            return self.sasl(host)
        return await self._run(self._login.client, host)


OPEN: Final = Outgoing()
"""Connects in plain text, and says nothing of who we are."""
