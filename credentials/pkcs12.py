"""Reads PKCS 12 stores. Since Java 9, `keytool` writes this format by default, even to files named .jks.

The `cryptography` package returns only one key per store. Any further keys are parsed here: each is stored as PKCS 8 in
a container called a *bag*, together with its alias. Counterpart: sun.security.pkcs12.PKCS12KeyStore.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final, NamedTuple

from credentials.certificates import read_certificate
from credentials.der import children, content_of
from credentials.distinguished_name import name_of

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes
    from cryptography.hazmat.primitives.serialization.pkcs12 import PKCS12Certificate
    from cryptography.x509 import Certificate

_DATA: Final = bytes.fromhex("2a864886f70d010701")
_KEY_BAGS: Final = frozenset(bytes.fromhex(f"2a864886f70d010c0a01{last}") for last in ("01", "02"))
"""The object identifiers that mark a PKCS 12 entry (a bag) as an unencrypted or an encrypted key."""
_FRIENDLY_NAME: Final = bytes.fromhex("2a864886f70d010914")


class Pkcs12Error(ValueError):
    """Raised if a PKCS 12 store cannot be read."""


class Pkcs12Key(NamedTuple):
    name: str
    content: bytes
    """The key as PKCS 8."""
    certificates: list[bytes]
    """The key's certificate, followed by its chain."""

    def __repr__(self) -> str:
        return f"Pkcs12Key({self.name!r})"


class Pkcs12Store(NamedTuple):
    """The contents of a PKCS 12 store, in DER form."""

    keys: list[Pkcs12Key]
    trusted: list[bytes]


def read_pkcs12(content: bytes, password: str | None) -> Pkcs12Store:
    """Reads the keys and trusted certificates of a PKCS 12 store.

    Raises Pkcs12Error if the store is damaged or the password is wrong.
    """
    from cryptography.hazmat.primitives.serialization import load_der_private_key
    from cryptography.hazmat.primitives.serialization.pkcs12 import load_pkcs12

    secret = None if password is None else password.encode()
    try:
        store = load_pkcs12(content, secret)
        if store.key is None or store.cert is None:
            return Pkcs12Store([], [_der(each.certificate) for each in store.additional_certs])
        certificates = [store.cert, *store.additional_certs]
        bags = _key_bags(content)
        if len(bags) < 2:
            keys = [_with_chain("", store.key, certificates)]
        else:
            keys = [_with_chain(name, load_der_private_key(key, secret), certificates) for name, key in bags]
    except ValueError as error:
        raise Pkcs12Error(_why(str(error), password)) from None
    # Java trusts the key's own certificate and imported ones. The others only form the key's chain; Java names each of
    # those after its subject, and OpenSSL gives them no name.
    imported = [
        _der(each.certificate)
        for each in store.additional_certs
        if each.friendly_name and each.friendly_name.decode("utf-8", "replace") != _owner(each.certificate)
    ]
    return Pkcs12Store([key for key in keys if key.certificates], [_der(store.cert.certificate), *imported])


def _key_bags(content: bytes) -> list[tuple[str, bytes]]:
    """Returns (alias, encoded key) for each private key in a PKCS 12 store.

    Sections of the store that are encrypted as a whole are skipped, because they hold certificates and not keys.
    """
    try:
        _version, (_, safe), *_ = children(content_of(content))
        parts = [children(part) for _, part in _sequence(children(safe))]
        bags = [children(bag) for part in parts if part[0][1] == _DATA for _, bag in _sequence(part)]
        return [(_name_of(attributes), key) for (_, kind), (_, key), *attributes in bags if kind in _KEY_BAGS]
    except ValueError:
        return []  # The library also accepts input that is not strict DER.


def _sequence(part: list[tuple[int, bytes]]) -> list[tuple[int, bytes]]:
    """Returns the DER elements inside one section (a ContentInfo) of a PKCS 12 store, as (tag, content) pairs."""
    _kind, (_, octets) = part
    return children(content_of(content_of(octets)))


def _name_of(attributes: list[tuple[int, bytes]]) -> str:
    for _, attribute in children(b"".join(each for _, each in attributes)):
        (_, kind), (_, value) = children(attribute)
        if kind == _FRIENDLY_NAME:
            return content_of(value).decode("utf-16-be")
    return ""


def _with_chain(name: str, key: PrivateKeyTypes, certificates: list[PKCS12Certificate]) -> Pkcs12Key:
    """Returns a private key together with its certificate chain, which is picked from `certificates`."""
    from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

    public = key.public_key()
    own = [each for each in certificates if each.certificate.public_key() == public]
    # An old certificate for the same key may remain beside the renewed one.
    own.sort(key=lambda each: each.friendly_name != name.encode())
    chain = [each.certificate for each in own[:1]]
    by_subject = {each.certificate.subject: each.certificate for each in certificates}
    while chain and chain[-1].issuer != chain[-1].subject and chain[-1].issuer in by_subject:
        chain.append(by_subject.pop(chain[-1].issuer))
    content = key.private_bytes(Encoding.DER, PrivateFormat.PKCS8, NoEncryption())
    return Pkcs12Key(name, content, [_der(each) for each in chain])


def _owner(certificate: Certificate) -> str:
    return name_of(read_certificate(_der(certificate)).subject)


def _der(certificate: Certificate) -> bytes:
    from cryptography.hazmat.primitives.serialization import Encoding

    return certificate.public_bytes(Encoding.DER)


def _why(message: str, password: str | None) -> str:
    if "password" in message.lower():
        return "it has a password, and none is set" if password is None else "the password is wrong"
    return f"it cannot be read: {message}"
