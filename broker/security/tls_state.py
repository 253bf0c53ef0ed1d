"""The TLS state of a listener, and the rules for reloading it.

A new key store must keep the certificate's distinguished name and alternative names, which clients verify, unless the
configuration allows changes. Counterpart: SslFactory.
"""

from __future__ import annotations

import ssl
from typing import NamedTuple

from broker.security.principal_mapping import DEFAULT, MappingError, PrincipalMapper
from client.credentials.certificates import Certificate, read_pem
from client.credentials.contexts import IDENTIFICATION, client_context, server_context
from client.credentials.distinguished_name import name_of
from client.credentials.errors import CredentialsError
from client.credentials.stores import KEYSTORE, TRUSTSTORE, Now, Properties, ReadFile, Stores, read_stores
from client.credentials.trial import check_handshake


class TlsState(NamedTuple):
    context: ssl.SSLContext
    mapper: PrincipalMapper
    stores: Stores
    properties: Properties

    def __repr__(self) -> str:
        return "TlsState"

    @property
    def certificate(self) -> Certificate:
        assert self.stores.key is not None
        return read_pem(self.stores.key.certificates[0])


def load_tls_state(properties: Properties, read: ReadFile, now_ms: Now | None = None) -> TlsState:
    """Raises CredentialsError."""
    try:
        mapper = PrincipalMapper(properties.get("ssl.principal.mapping.rules", DEFAULT))
    except MappingError as error:
        raise CredentialsError(str(error)) from None
    stores = read_stores(properties, read, now_ms)
    return TlsState(server_context(properties, stores), mapper, stores, properties)


def check_renewal(old: TlsState, new: TlsState) -> None:
    """Raises CredentialsError if an open listener cannot switch to the new state."""
    if old.stores.trusted is None and new.stores.trusted is not None:
        raise CredentialsError(f"{TRUSTSTORE}: the listener was opened without one, so adding one needs a restart")
    before, after = old.certificate, new.certificate
    names = [name_of(each.subject) for each in (before, after)]
    if not _is_true(new.properties, "ssl.allow.dn.changes") and _normalize(names[0]) != _normalize(names[1]):
        raise CredentialsError(
            f"{KEYSTORE}: the new certificate is that of {names[1]}, and the old one that of {names[0]}; "
            "ssl.allow.dn.changes=true would allow it"
        )
    lost = before.alternative_names - after.alternative_names
    if not _is_true(new.properties, "ssl.allow.san.changes") and lost:
        lacking = ", ".join(sorted(_format_name(tag, name) for tag, name in lost))
        raise CredentialsError(
            f"{KEYSTORE}: the new certificate lacks {lacking}, which the old one has; "
            "ssl.allow.san.changes=true would allow it"
        )


def check_inter_broker(old: TlsState, new: TlsState) -> None:
    """Raises CredentialsError unless brokers with the old and the new state accept each other."""
    for client, server in ((old, new), (new, old)):
        nameless = client_context({**client.properties, IDENTIFICATION: ""}, client.stores)
        try:
            check_handshake(nameless, server.context)
        except CredentialsError as error:
            raise CredentialsError(f"brokers would not accept each other with these stores: {error}") from None


def _is_true(properties: Properties, key: str) -> bool:
    return properties.get(key, "false").strip().lower() == "true"


def _normalize(name: str) -> str:
    return " ".join(name.lower().split())


def _format_name(tag: int, name: bytes) -> str:
    if tag == 0x87:
        return ".".join(map(str, name)) if len(name) == 4 else name.hex(":", 2)
    return name.decode("utf-8", "replace") if tag in (0x81, 0x82, 0x86) else name.hex()
