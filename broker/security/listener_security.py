"""What a listener demands of those who connect: how they speak, and how they show who they are.

There is one for each listener. It is given new properties when keys or certificates change; connections that
are open stay as they are. Counterpart: the ChannelBuilders, DefaultKafkaPrincipalBuilder.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol

from client.credentials.outgoing import OVER_TLS, PLAINTEXT, read_file
from protocol.acls import ANONYMOUS

if TYPE_CHECKING:
    import asyncio
    import ssl
    from collections.abc import Callable

    from broker.security.login import Login, Session
    from broker.security.tls_state import TlsState
    from client.credentials.stores import Properties, ReadFile

UNAUTHENTICATED_BYTES_MAX: Final = 512 * 1024
"""How large a request may be of somebody who has not shown who he is."""


class SaslConfig(Protocol):
    """What a listener demands of logins."""

    @property
    def mechanisms(self) -> tuple[str, ...]: ...

    def login(self, before: Session | None) -> Login | None:
        """Returns the state of a client that has to log in.

        `before` is the session that is to be renewed; None says that it is too early for that."""
        ...


class ListenerSecurity:
    def __init__(
        self,
        protocol: str = PLAINTEXT,
        properties: Properties | None = None,
        read: ReadFile = read_file,
        sasl: SaslConfig | None = None,
        now_ms: Callable[[], int] | None = None,
    ) -> None:
        """`protocol` is the listener's security protocol. `sasl` is for one that wants logins. `now_ms` is for stores
        with several keys; without it the system's clock does. Raises CredentialsError."""
        self.protocol = protocol
        self._sasl = sasl
        self.is_over_tls = protocol in OVER_TLS
        size = (properties or {}).get("sasl.server.max.receive.size", "")
        self.unauthenticated_bytes_max = int(size) if size.strip().isdecimal() else UNAUTHENTICATED_BYTES_MAX
        self._read = read
        self._now_ms = now_ms
        self._tls_state = self.prepared(properties or {})

    def prepared(self, properties: Properties) -> TlsState | None:
        """Returns what `adopt` takes. This reads files, and may be done on any thread. Raises CredentialsError."""
        if not self.is_over_tls:
            return None
        from broker.security.tls_state import load_tls_state  # only needed with TLS or SASL

        return load_tls_state(properties, self._read, self._now_ms)

    @property
    def tls_state(self) -> TlsState | None:
        """What is in force; None on a listener in plain text."""
        return self._tls_state

    def check(self, tls_state: TlsState | None, *, is_between_brokers: bool) -> None:
        """Raises CredentialsError if a listener that is open cannot go on with new terms.

        With `is_between_brokers` those with the old terms and those with the new ones must accept each other."""
        if tls_state is None or self._tls_state is None:
            return
        from broker.security.tls_state import check_inter_broker, check_renewal

        check_renewal(self._tls_state, tls_state)
        if is_between_brokers:
            check_inter_broker(self._tls_state, tls_state)

    def adopt(self, tls_state: TlsState | None) -> None:
        """Takes new terms. Connections that are open keep the old ones."""
        self._tls_state = tls_state

    def tls(self) -> ssl.SSLContext | None:
        """Returns what new connections speak TLS with; None on a listener in plain text."""
        return None if self._tls_state is None else self._tls_state.context

    def principal_of_certificate(self, transport: asyncio.BaseTransport) -> str:
        """Returns who a client is by its certificate. Raises MappingError if the rules have no name for it."""
        speaker = transport.get_extra_info("ssl_object")
        certificate = None if speaker is None else speaker.getpeercert(binary_form=True)
        if certificate is None or self._tls_state is None:
            return ANONYMOUS
        from client.credentials.certificates import read_certificate
        from client.credentials.distinguished_name import name_of

        return f"User:{self._tls_state.mapper.name_of(name_of(read_certificate(certificate).subject))}"

    @property
    def requires_authentication(self) -> bool:
        """Whether a client has something to do before it is served."""
        return self.protocol != PLAINTEXT

    @property
    def mechanisms(self) -> tuple[str, ...]:
        """The SASL mechanisms by which clients may log in; none on a listener without SASL."""
        return () if self._sasl is None else self._sasl.mechanisms

    def authentication(self, before: Session | None = None) -> Login | None:
        """Returns the state of a new connection; None where nobody is asked who he is.

        `before` is the login of an open connection that is to be renewed."""
        return None if self._sasl is None else self._sasl.login(before)


OPEN: Final = ListenerSecurity()
"""Demands nothing."""
