"""The TLS and SASL requirements of one listener.

When the listener's keys or certificates change, new connections use the new ones, and open connections are not
affected. Counterpart: the ChannelBuilders, DefaultKafkaPrincipalBuilder.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, Protocol

from common.digits import is_digits
from credentials.outgoing import OVER_TLS, PLAINTEXT, read_file
from protocol.acls import ANONYMOUS

if TYPE_CHECKING:
    import asyncio
    import ssl
    from collections.abc import Callable

    from broker.security.login import Login, Session
    from broker.security.tls_state import TlsState
    from credentials.stores import Properties, ReadFile

UNAUTHENTICATED_BYTES_MAX: Final = 512 * 1024
"""The maximum size of a request that a client sends before it has authenticated."""


class SaslConfig(Protocol):
    """The SASL configuration of a listener."""

    @property
    def mechanisms(self) -> tuple[str, ...]: ...

    def login(self, before: Session | None) -> Login | None:
        """Returns the state machine for a new SASL login on one connection.

        For a re-authentication, `before` is the current session. Returns None if the re-authentication comes too soon
        after the previous one.
        """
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
        """Sets up a listener's security, and loads its keys and certificates. Raises CredentialsError.

        `protocol` is the security protocol; if it uses SASL, `sasl` is required. `now_ms` returns the current time, and
        defaults to the system clock. If a key store has several keys, the time is used to choose one.
        """
        self.protocol = protocol
        self._sasl = sasl
        self.is_over_tls = protocol in OVER_TLS
        size = (properties or {}).get("sasl.server.max.receive.size", "")
        self.unauthenticated_bytes_max = int(size) if is_digits(size.strip()) else UNAUTHENTICATED_BYTES_MAX
        self._read = read
        self._now_ms = now_ms
        self._tls_state = self.prepared(properties or {})

    def prepared(self, properties: Properties) -> TlsState | None:
        """Loads the listener's keys and certificates from `properties`, but does not use them yet. Pass the result to
        `adopt` to switch to them.

        Returns None on a listener without TLS. This method reads files, and may run on any thread. Raises
        CredentialsError.
        """
        if not self.is_over_tls:
            return None
        from broker.security.tls_state import load_tls_state  # only needed with TLS or SASL

        return load_tls_state(properties, self._read, self._now_ms)

    @property
    def tls_state(self) -> TlsState | None:
        """The listener's current keys, certificates and principal mapping rules. None on a listener without TLS."""
        return self._tls_state

    def check(self, tls_state: TlsState | None, *, is_between_brokers: bool) -> None:
        """Raises CredentialsError if a running listener cannot switch to the new keys and certificates in `tls_state`.

        Set `is_between_brokers` for the inter-broker listener. Brokers do not all switch at the same moment. This
        listener therefore has an extra requirement: a broker with the old certificates and a broker with the new ones
        must accept each other.
        """
        if tls_state is None or self._tls_state is None:
            return
        from broker.security.tls_state import check_inter_broker, check_renewal

        check_renewal(self._tls_state, tls_state)
        if is_between_brokers:
            check_inter_broker(self._tls_state, tls_state)

    def adopt(self, tls_state: TlsState | None) -> None:
        """Makes new connections use the keys and certificates in `tls_state`. Open connections keep the old TLS
        state.
        """
        self._tls_state = tls_state

    def tls(self) -> ssl.SSLContext | None:
        """Returns the TLS context for new connections; None on a plaintext listener."""
        return None if self._tls_state is None else self._tls_state.context

    def principal_of_certificate(self, transport: asyncio.BaseTransport) -> str:
        """Returns the principal for the client's certificate. Raises MappingError if no rule in
        `ssl.principal.mapping.rules` matches.
        """
        speaker = transport.get_extra_info("ssl_object")
        certificate = None if speaker is None else speaker.getpeercert(binary_form=True)
        if certificate is None or self._tls_state is None:
            return ANONYMOUS
        from credentials.certificates import read_certificate
        from credentials.distinguished_name import name_of

        return f"User:{self._tls_state.mapper.name_of(name_of(read_certificate(certificate).subject))}"

    @property
    def requires_authentication(self) -> bool:
        """Whether a client must complete TLS or SASL before the broker handles its requests."""
        return self.protocol != PLAINTEXT

    @property
    def mechanisms(self) -> tuple[str, ...]:
        """The enabled SASL mechanisms; empty on a listener without SASL."""
        return () if self._sasl is None else self._sasl.mechanisms

    def authentication(self, before: Session | None = None) -> Login | None:
        """Returns the state machine for a new SASL login on one connection. Returns None on a listener without SASL.

        For a re-authentication, `before` is the connection's current session.
        """
        return None if self._sasl is None else self._sasl.login(before)


OPEN: Final = ListenerSecurity()
"""A plaintext listener without authentication."""
