"""Reads the key stores and trust stores that the `ssl.*` properties name.

The contents are returned as PEM, for OpenSSL. Kafka's rules decide which properties may be combined. Counterpart:
DefaultSslEngineFactory.createKeystore and createTruststore.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, NamedTuple

from common import times
from credentials import jks, pem
from credentials.certificates import read_certificate
from credentials.errors import CredentialsError
from protocol.java_order import hash_order

if TYPE_CHECKING:
    from credentials.jks import JksKey
    from credentials.pkcs12 import Pkcs12Key, Pkcs12Store

KEYSTORE: Final = "ssl.keystore"
TRUSTSTORE: Final = "ssl.truststore"
PEM: Final = "PEM"

_BINARY: Final = ("JKS", "PKCS12")
_SEQUENCE: Final = b"\x30"
"""The first byte of a PKCS 12 store."""

logger = logging.getLogger(__name__)

Properties = Mapping[str, str]
ReadFile = Callable[[str], bytes]
Now = Callable[[], int]


class KeyEntry(NamedTuple):
    """A private key with its certificate chain. The key's own certificate comes first."""

    key: str
    password: str | None
    certificates: list[str]

    def __repr__(self) -> str:
        return f"KeyEntry({len(self.certificates)} certificates)"


class Stores(NamedTuple):
    key: KeyEntry | None
    trusted: list[str] | None
    """The trusted certificates in PEM, or None to trust the system's CAs."""
    other_keys: Sequence[KeyEntry] = ()
    """The key store's keys other than `key`.

    A client normally authenticates with `key`. In the TLS handshake, the server names the CAs that it accepts. If
    another key's certificate fits those CAs better, the client uses that key.
    """


def read_stores(properties: Properties, read: ReadFile, now_ms: Now | None = None) -> Stores:
    """Reads the key store and the trust store that the properties name.

    Raises CredentialsError if either is unusable.
    """
    keys = _key_entries(properties, read, now_ms)
    return Stores(keys[0] if keys else None, trusted_certificates(properties, read), keys[1:])


def system_store(store: str, properties: Properties, read: ReadFile) -> dict[str, str]:
    """Translates Java's `javax.net.ssl.*` properties for one store into Kafka's `ssl.*` properties.

    `store` selects the key store or the trust store.

    As in Java, a file that cannot be read is treated as if the store were not configured.
    """
    name = "javax.net.ssl.keyStore" if store == KEYSTORE else "javax.net.ssl.trustStore"
    location = properties.get(name, "")
    if location in ("", "NONE"):
        return {}
    try:
        read(location)
    except OSError as error:
        logger.warning("%s = %s is ignored, because it cannot be read: %s", name, location, error.strerror or error)
        return {}
    names = {f"{store}.location": name, f"{store}.password": f"{name}Password", f"{store}.type": f"{name}Type"}
    return {key: properties[java] for key, java in names.items() if properties.get(java)}


def key_entry(properties: Properties, read: ReadFile, now_ms: Now | None = None) -> KeyEntry | None:
    """Returns the private key and certificate chain from `ssl.keystore.*`, or None if no key store is configured.
    Raises CredentialsError."""
    return next(iter(_key_entries(properties, read, now_ms)), None)


def _key_entries(properties: Properties, read: ReadFile, now_ms: Now | None) -> list[KeyEntry]:
    key = properties.get(f"{KEYSTORE}.key")
    chain = properties.get(f"{KEYSTORE}.certificate.chain")
    key_password = properties.get("ssl.key.password")
    if key is None and chain is not None:
        raise CredentialsError(f"{KEYSTORE}.certificate.chain is set, and {KEYSTORE}.key is not")
    if key is not None:
        if chain is None:
            raise CredentialsError(f"{KEYSTORE}.key is set, and {KEYSTORE}.certificate.chain is not")
        _check_inline(properties, KEYSTORE, f"{KEYSTORE}.key")
        return [_pem_entry(key, chain, key_password, f"{KEYSTORE}.key", f"{KEYSTORE}.certificate.chain")]
    location = properties.get(f"{KEYSTORE}.location")
    if location is None:
        _check_no_password(properties, KEYSTORE)
        return []
    place, password = f"{KEYSTORE}.location = {location}", properties.get(f"{KEYSTORE}.password")
    content = _content(properties, KEYSTORE, read)
    if _type(properties, KEYSTORE) == PEM:
        text = _text(content)
        return [_pem_entry(text, text, key_password, place, place)]
    if password is None:
        raise CredentialsError(f"{KEYSTORE}.location is set, and {KEYSTORE}.password is not")
    with _about(place):
        moment_ms = times.now_ms() if now_ms is None else now_ms()
        entries = _binary_entries(content, password, key_password, moment_ms)
    if not entries:
        raise CredentialsError(f"{place}: there is no private key in it")
    return entries


def trusted_certificates(properties: Properties, read: ReadFile) -> list[str] | None:
    """Returns the certificates of the trust store, or None if no trust store is configured. Raises CredentialsError.

    The store is taken from `ssl.truststore.*`, or else from `javax.net.ssl.trustStore`.
    """
    inline = properties.get(f"{TRUSTSTORE}.certificates")
    if inline is not None:
        _check_inline(properties, TRUSTSTORE, f"{TRUSTSTORE}.certificates")
        return _certificates(inline, f"{TRUSTSTORE}.certificates")
    location = properties.get(f"{TRUSTSTORE}.location")
    if location is None:
        _check_no_password(properties, TRUSTSTORE)
        system = system_store(TRUSTSTORE, properties, read)
        try:
            return trusted_certificates(system, read) if system else None
        except CredentialsError as error:
            raise CredentialsError(f"javax.net.ssl.trustStore: {error}") from None
    place, content = f"{TRUSTSTORE}.location = {location}", _content(properties, TRUSTSTORE, read)
    if _type(properties, TRUSTSTORE) == PEM:
        return _certificates(_text(content), place)
    with _about(place):
        trusted = _binary_trusted(content, properties.get(f"{TRUSTSTORE}.password"))
    if not trusted:
        raise CredentialsError(f"{place}: there is no certificate in it that could be trusted")
    return trusted


def _check_inline(properties: Properties, store: str, name: str) -> None:
    kind = _type(properties, store)
    if kind != PEM:
        raise CredentialsError(f"{name} is for {store}.type=PEM, and the type is {kind}")
    for other in ("location", "password"):
        if f"{store}.{other}" in properties:
            raise CredentialsError(f"{name} and {store}.{other} exclude each other")


def _check_no_password(properties: Properties, store: str) -> None:
    if f"{store}.password" in properties:
        raise CredentialsError(f"{store}.password is set, and {store}.location is not")


def _content(properties: Properties, store: str, read: ReadFile) -> bytes:
    """Returns the bytes of a key store or trust store file. Raises CredentialsError if it is of the wrong type.

    The expected type is the one in `ssl.keystore.type` or `ssl.truststore.type`.
    """
    location, kind = properties[f"{store}.location"], _type(properties, store)
    if kind not in (PEM, *_BINARY):
        raise CredentialsError(f"{store}.type = {kind}: must be one of {', '.join((PEM, *_BINARY))}")
    if kind == PEM and f"{store}.password" in properties:
        raise CredentialsError(f"{store}.password has no meaning for a PEM store; ssl.key.password may be meant")
    try:
        content = read(location)
    except OSError as error:
        raise CredentialsError(f"{store}.location = {location} cannot be read: {error.strerror or error}") from None
    is_text = pem.BEGINNING.encode() in content
    if is_text != (kind == PEM) and (is_text or content[:1] == _SEQUENCE or content.startswith(jks.MAGIC)):
        found = PEM if is_text else "PKCS12"
        raise CredentialsError(f"{store}.location = {location} is a file of another type: set {store}.type={found}")
    return content


def _type(properties: Properties, store: str) -> str:
    return properties.get(f"{store}.type", "JKS").strip().upper()


@contextmanager
def _about(place: str) -> Iterator[None]:
    try:
        yield
    except ValueError as error:
        raise CredentialsError(f"{place}: {error}") from None


def _binary_entries(content: bytes, password: str, key_password: str | None, now_ms: int) -> list[KeyEntry]:
    """Returns the keys of a JKS or PKCS 12 store.

    As in Java, either format is accepted, regardless of whether the configured type is JKS or PKCS12.
    """
    is_jks = content.startswith(jks.MAGIC)
    stored = jks.read_jks(content, password).keys if is_jks else _read_pkcs12(content, password).keys
    entries: list[KeyEntry] = []
    for found in _by_preference(stored, now_ms):
        try:
            key = jks.decrypt_key(found.content, key_password or password) if is_jks else found.content
        except ValueError:
            if not entries:
                raise
            continue  # Another key may have a password of its own.
        entries.append(KeyEntry(pem.written(pem.PRIVATE_KEY, key), None, _as_pem(found.certificates)))
    return entries


def _by_preference(keys: Sequence[JksKey | Pkcs12Key], now_ms: int) -> Sequence[JksKey | Pkcs12Key]:
    """Sorts a store's keys by preference: keys with a currently valid certificate come first.

    Keys of equal preference are in the order in which a Java HashMap would list their aliases.

    Counterpart: SunX509KeyManagerImpl, which ignores the validity of certificates when it chooses a key.
    """
    in_order, now = hash_order(keys, lambda key: key.name.lower()), datetime.fromtimestamp(now_ms / 1000, UTC)
    if len(in_order) <= 1:
        return in_order
    return sorted(
        in_order, key=lambda key: not (key.certificates and read_certificate(key.certificates[0]).is_good(now))
    )


def _binary_trusted(content: bytes, password: str | None) -> list[str]:
    """Returns the certificates that a JKS or PKCS 12 store trusts.

    These are the imported certificates, and also the certificates of the store's own keys.
    """
    if content.startswith(jks.MAGIC):
        store = jks.read_jks(content, password)
        return _as_pem([*store.trusted, *(key.certificates[0] for key in store.keys)])
    return _as_pem(_read_pkcs12(content, password).trusted)


def _read_pkcs12(content: bytes, password: str | None) -> Pkcs12Store:
    if content[:1] != _SEQUENCE:
        raise ValueError(
            "it is not a key store of a known format. If keytool can read it, this converts it: "
            "keytool -importkeystore -srckeystore OLD -destkeystore NEW -deststoretype pkcs12"
        )
    from credentials.pkcs12 import read_pkcs12

    return read_pkcs12(content, password)


def _as_pem(certificates: Iterable[bytes]) -> list[str]:
    return [pem.written(pem.CERTIFICATE, each) for each in certificates]


def _text(content: bytes) -> str:
    return content.decode("utf-8", "replace")


def _pem_entry(key: str, chain: str, password: str | None, key_place: str, chain_place: str) -> KeyEntry:
    keys = pem.entries(key, pem.PRIVATE_KEY)
    if len(keys) != 1:
        raise CredentialsError(f"{key_place}: there must be one private key, and there are {len(keys) or 'none'}")
    return KeyEntry(keys[0], password, _certificates(chain, chain_place))


def _certificates(text: str, place: str) -> list[str]:
    certificates = pem.entries(text, pem.CERTIFICATE)
    if not certificates:
        raise CredentialsError(f"{place}: there is no certificate in it")
    return certificates
