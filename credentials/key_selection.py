"""Chooses among a client's TLS keys according to the server's CertificateRequest.

The key is chosen as in Java. Java tries the key algorithms in the order in which the server lists them. For each
algorithm, Java looks for the first key whose certificate was issued by a CA that the server has named. Counterpart:
SunX509KeyManagerImpl.chooseClientAlias; RFC 8446, 4.3.2, and RFC 5246, 7.4.4.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Final, NamedTuple

from credentials.certificates import Certificate
from credentials.der import content_of

CERTIFICATE_REQUEST: Final = 13
_SIGNATURE_ALGORITHMS: Final = 13
_CERTIFICATE_AUTHORITIES: Final = 47
_RSA: Final = bytes.fromhex("2a864886f70d010101")
_RSA_PSS: Final = bytes.fromhex("2a864886f70d01010a")
_EC: Final = bytes.fromhex("2a8648ce3d0201")
_ALGORITHMS: Final = {
    **dict.fromkeys((0x0201, 0x0401, 0x0501, 0x0601, 0x0804, 0x0805, 0x0806), _RSA),
    **dict.fromkeys((0x0809, 0x080A, 0x080B), _RSA_PSS),
    **dict.fromkeys((0x0203, 0x0403, 0x0503, 0x0603), _EC),
    0x0807: bytes.fromhex("2b6570"),
    0x0808: bytes.fromhex("2b6571"),
}
"""Maps the code of each TLS signature scheme to the key algorithm that it needs, such as RSA."""


class CertificateRequest(NamedTuple):
    key_algorithms: list[bytes]
    authorities: set[bytes]
    """The distinguished names of the CAs that the server accepts. An empty set means any CA."""


def parse_request(message: bytes, *, is_tls_1_3: bool) -> CertificateRequest:
    """Parses a TLS CertificateRequest message, including its handshake header. Raises ValueError if it is malformed."""
    _, rest = _split(message[4:], 1)  # The context, or the certificate types.
    if is_tls_1_3:
        extensions = dict(_extensions(_split(rest, 2)[0]))
        schemes = _split(extensions.get(_SIGNATURE_ALGORITHMS, bytes(2)), 2)[0]
        rest = extensions.get(_CERTIFICATE_AUTHORITIES, bytes(2))
    else:
        schemes, rest = _split(rest, 2)
    names, authorities = _split(rest, 2)[0], set()
    while names:
        name, names = _split(names, 2)
        authorities.add(content_of(name))
    numbers = (int.from_bytes(schemes[at : at + 2], "big") for at in range(0, len(schemes), 2))
    return CertificateRequest(
        list(dict.fromkeys(_ALGORITHMS[each] for each in numbers if each in _ALGORITHMS)), authorities
    )


def select_key(chains: Sequence[Sequence[Certificate]], request: CertificateRequest, now: datetime) -> int:
    """Returns the index of the certificate chain that the client should present.

    If several chains match the request, one with a currently valid certificate is preferred. Java has no such
    preference.

    If no chain matches, the result is 0, so the client presents its first chain anyway. The server then reports an
    unknown CA, which is more helpful than an error about a missing certificate.
    """
    fitting = [
        index
        for algorithm in request.key_algorithms
        for index, chain in enumerate(chains)
        if chain[0].key_algorithm == algorithm
        and (not request.authorities or any(each.issuer in request.authorities for each in chain))
    ]
    return min(fitting, key=lambda index: not chains[index][0].is_good(now), default=0)


def _extensions(data: bytes) -> Iterator[tuple[int, bytes]]:
    while data:
        kind = int.from_bytes(data[:2], "big")
        content, data = _split(data[2:], 2)
        yield kind, content


def _split(data: bytes, length_bytes: int) -> tuple[bytes, bytes]:
    """Splits a length-prefixed TLS vector off the front of `data`, and returns its content and the remaining bytes."""
    end = length_bytes + int.from_bytes(data[:length_bytes], "big")
    if end > len(data):
        raise ValueError("it ends too early")
    return data[length_bytes:end], data[end:]
