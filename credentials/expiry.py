"""Finds out when the certificates in a key store and a trust store expire, and which trusted CAs have issued a
certificate chain.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from typing import NamedTuple

from credentials.certificates import Certificate, read_pem
from credentials.stores import Stores


class Expiry(NamedTuple):
    is_authority: bool
    expires_ms: int
    lifetime_ms: int | None = None
    """The length of the certificate's validity period, or None for a CA certificate.

    The lifetime determines when the warnings about the expiry begin. A short-lived certificate may be renewed
    automatically, and should cause no warning as long as renewal works. So its warnings begin closer to the expiry.
    """


def find_expiries(stores: Stores) -> tuple[Expiry, ...]:
    """Returns the expiry of the key store's certificate, and the earliest expiry among the required CA certificates.

    A trust store often holds expired CAs that nobody uses, or both the old and the renewed certificate of a CA. Such
    certificates must not cause a warning. So only these CA certificates count as required:

    - The CA certificates in the key store's certificate chain, up to and including the first trusted CA. If the trust
      store has several certificates for that CA, only the certificate that expires last counts.
    - The certificate that expires last in the whole trust store. After its expiry, the store trusts nobody.
    """
    return _find_expiries(tuple(stores.key.certificates if stores.key else ()), tuple(stores.trusted or ()))


@lru_cache(maxsize=16)
def _find_expiries(chain: tuple[str, ...], trusted: tuple[str, ...]) -> tuple[Expiry, ...]:
    anchors = sorted(_parse(trusted), key=_expires_ms)
    anchor_names = {each.subject for each in anchors}
    by_subject = {each.subject: each for each in (*_parse(chain[1:]), *anchors)}
    authorities = anchors[-1:]
    found = []
    for own in _parse(chain[:1]):
        found.append(Expiry(False, _expires_ms(own), own.lifetime_ms))
        link = own
        while link.subject not in anchor_names and link.issuer in by_subject:
            link = by_subject.pop(link.issuer)
            authorities.append(link)
        authorities = [each for each in authorities if each != own]
    if authorities:
        found.append(Expiry(True, min(map(_expires_ms, authorities))))
    return tuple(found)


@lru_cache(maxsize=16)
def find_issuers(chain: tuple[str, ...], trusted: tuple[str, ...]) -> tuple[str, ...]:
    """Returns the trusted certificates whose subject is also the subject or issuer of a certificate in `chain`.

    Signatures are not verified.
    """
    names = {name for each in _parse(chain) for name in (each.subject, each.issuer)}
    return tuple(text for text in trusted if any(each.subject in names for each in _parse([text])))


def _parse(texts: Iterable[str]) -> Iterator[Certificate]:
    for text in texts:
        with suppress(ValueError):  # Public bundles have old certificates with irregular fields.
            certificate = read_pem(text)
            _expires_ms(certificate)
            yield certificate


def _expires_ms(certificate: Certificate) -> int:
    return round(certificate.expires.timestamp() * 1000)
