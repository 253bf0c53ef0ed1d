"""Reads the key stores and trust stores that the `ssl.*` properties name.

The contents are returned as PEM, for OpenSSL. Kafka's rules decide which properties may be combined. Counterpart:
DefaultSslEngineFactory.createKeystore and createTruststore.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final, NamedTuple

from client.credentials import jks, pem
from client.credentials.certificates import read_certificate
from client.credentials.errors import CredentialsError
from client.java_order import hash_order

if TYPE_CHECKING:
    from client.credentials.jks import JksKey
    from client.credentials.pkcs12 import Pkcs12Key, Pkcs12Store

KEYSTORE: Final = "ssl.keystore"
TRUSTSTORE: Final = "ssl.truststore"
PEM: Final = "PEM"

_BINARY: Final = ("JKS", "PKCS12")
_SEQUENCE: Final = b"\x30"
"""The first byte of a PKCS 12 store."""

Properties = Mapping[str, str]
ReadFile = Callable[[str], bytes]
Now = Callable[[], int]


class KeyEntry(NamedTuple):
    """A private key with its certificate, followed by the rest of the chain."""

    key: str
    password: str | None
    certificates: list[str]

    def __repr__(self) -> str:
        return f"KeyEntry({len(self.certificates)} certificates)"


class Stores(NamedTuple):
    key: KeyEntry | None
    trusted: list[str] | None
    """The trusted certificates; None stands for those that the system trusts."""


def read_stores(properties: Properties, read: ReadFile, now_ms: Now | None = None) -> Stores:
    """Raises CredentialsError."""
    return Stores(key_entry(properties, read, now_ms), trusted_certificates(properties, read))


def key_entry(properties: Properties, read: ReadFile, now_ms: Now | None = None) -> KeyEntry | None:
    """Returns the key that `ssl.keystore.*` describes; None where there is none. Raises CredentialsError."""
    key = properties.get(f"{KEYSTORE}.key")
    chain = properties.get(f"{KEYSTORE}.certificate.chain")
    key_password = properties.get("ssl.key.password")
    if key is None and chain is not None:
        raise CredentialsError(f"{KEYSTORE}.certificate.chain is set, and {KEYSTORE}.key is not")
    if key is not None:
        if chain is None:
            raise CredentialsError(f"{KEYSTORE}.key is set, and {KEYSTORE}.certificate.chain is not")
        _check_inline(properties, KEYSTORE, f"{KEYSTORE}.key")
        return _pem_entry(key, chain, key_password, f"{KEYSTORE}.key", f"{KEYSTORE}.certificate.chain")
    location = properties.get(f"{KEYSTORE}.location")
    if location is None:
        _check_no_password(properties, KEYSTORE)
        return None
    place, password = f"{KEYSTORE}.location = {location}", properties.get(f"{KEYSTORE}.password")
    content = _content(properties, KEYSTORE, read)
    if _type(properties, KEYSTORE) == PEM:
        text = _text(content)
        return _pem_entry(text, text, key_password, place, place)
    if password is None:
        raise CredentialsError(f"{KEYSTORE}.location is set, and {KEYSTORE}.password is not")
    with _about(place):
        moment_ms = time.time_ns() // 1_000_000 if now_ms is None else now_ms()
        entry = _binary_entry(content, password, key_password, moment_ms)
    if entry is None:
        raise CredentialsError(f"{place}: there is no private key in it")
    return entry


def trusted_certificates(properties: Properties, read: ReadFile) -> list[str] | None:
    """Returns the certificates that `ssl.truststore.*` describes; None where there are none. Raises
    CredentialsError."""
    inline = properties.get(f"{TRUSTSTORE}.certificates")
    if inline is not None:
        _check_inline(properties, TRUSTSTORE, f"{TRUSTSTORE}.certificates")
        return _certificates(inline, f"{TRUSTSTORE}.certificates")
    location = properties.get(f"{TRUSTSTORE}.location")
    if location is None:
        _check_no_password(properties, TRUSTSTORE)
        return None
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
    """Returns the bytes of a store's file, after checking them against the configured type."""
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


def _binary_entry(content: bytes, password: str, key_password: str | None, now_ms: int) -> KeyEntry | None:
    """Returns a key of a JKS or PKCS 12 store. Java accepts either format under either type."""
    is_jks = content.startswith(jks.MAGIC)
    found = _choose_key(
        jks.read_jks(content, password).keys if is_jks else _read_pkcs12(content, password).keys, now_ms
    )
    if found is None:
        return None
    key = jks.decrypt_key(found.content, key_password or password) if is_jks else found.content
    return KeyEntry(pem.written(pem.PRIVATE_KEY, key), None, _as_pem(found.certificates))


def _choose_key(keys: Sequence[JksKey | Pkcs12Key], now_ms: int) -> JksKey | Pkcs12Key | None:
    """Returns the first currently valid key in Java's order of aliases, or the first key if none is valid.

    Java always takes the first. Counterpart: SunX509KeyManagerImpl.
    """
    in_order, now = hash_order(keys, lambda key: key.name.lower()), datetime.fromtimestamp(now_ms / 1000, UTC)
    for key in in_order if len(in_order) > 1 else ():
        if read_certificate(key.certificates[0]).is_good(now):
            return key
    return in_order[0] if in_order else None


def _binary_trusted(content: bytes, password: str | None) -> list[str]:
    """Returns a store's trusted certificates: the imported ones, and those of its own keys."""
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
    from client.credentials.pkcs12 import read_pkcs12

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
