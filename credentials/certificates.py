"""Reads the subject, issuer, alternative names and validity of a certificate.

Python's `ssl` exposes these fields only for a peer's certificate. The fields are few and at known positions, so this
module parses them from the DER encoding.
"""

from __future__ import annotations

import ssl
from datetime import UTC, datetime
from typing import Final, NamedTuple

from credentials.der import children, content_of

_VERSION: Final = 0xA0
_EXTENSIONS: Final = 0xA3
_UTC_TIME: Final = 0x17
_BOOLEAN: Final = 0x01
_ALTERNATIVE_NAMES: Final = bytes((0x55, 0x1D, 0x11))
_BASIC_CONSTRAINTS: Final = bytes((0x55, 0x1D, 0x13))


class Certificate(NamedTuple):
    issuer: bytes
    """The issuer's distinguished name, in DER."""
    subject: bytes
    """The subject's distinguished name, in DER."""
    start: tuple[int, bytes]
    """The certificate's notBefore time, as its ASN.1 tag and content."""
    end: tuple[int, bytes]
    """The certificate's notAfter time, as its ASN.1 tag and content."""
    alternative_names: frozenset[tuple[int, bytes]]
    """The subject alternative names, such as host names, as pairs of ASN.1 tag and content."""
    is_authority: bool
    """Whether this is a CA certificate."""
    key_algorithm: bytes = b""
    """The object identifier of the public key's algorithm, in DER."""

    @property
    def expires(self) -> datetime:
        return _moment(*self.end)

    @property
    def lifetime_ms(self) -> int:
        return round((self.expires - _moment(*self.start)).total_seconds() * 1000)

    def is_good(self, moment: datetime) -> bool:
        return _moment(*self.start) <= moment <= self.expires


def _moment(tag: int, content: bytes) -> datetime:
    text = content.decode("ascii")
    if tag == _UTC_TIME:
        text = ("19" if text[:2] >= "50" else "20") + text
    return datetime.strptime(text, "%Y%m%d%H%M%SZ").replace(tzinfo=UTC)


def read_certificate(certificate: bytes) -> Certificate:
    """Parses a certificate in DER form. Raises ValueError if it is malformed."""
    fields = children(content_of(content_of(certificate)))
    if fields and fields[0][0] == _VERSION:
        del fields[0]
    _serial, _algorithm, (_, issuer), (_, validity), (_, subject), (_, key), *rest = fields
    names: frozenset[tuple[int, bytes]] = frozenset()
    is_authority = False
    for tag, content in rest:
        if tag == _EXTENSIONS:
            for _, extension in children(content_of(content)):
                (_, kind), *_, (_, value) = children(extension)
                if kind == _ALTERNATIVE_NAMES:
                    names = frozenset(children(content_of(value)))
                elif kind == _BASIC_CONSTRAINTS:
                    is_authority = (_BOOLEAN, b"\xff") in children(content_of(value))
    start, end = children(validity)
    return Certificate(issuer, subject, start, end, names, is_authority, content_of(content_of(key)))


def read_pem(certificate: str) -> Certificate:
    return read_certificate(ssl.PEM_cert_to_DER_cert(certificate))
