"""Host name verification by Java's rules.

Java clients accept `kafka-*.example.com`, `*.internal` and host names with a trailing dot, and OpenSSL accepts none of
them. So names are compared here, after the handshake and before any data is sent. Counterparts: HostnameChecker,
Utilities.rawToSNIHostName.
"""

from __future__ import annotations

import re
import ssl
from collections.abc import Sequence
from fnmatch import fnmatchcase
from ipaddress import ip_address
from typing import Any, Final

from credentials.certificates import read_certificate
from credentials.distinguished_name import common_name
from credentials.stores import KeyEntry

_DNS_NAME: Final = 0x82
_IP_ADDRESS: Final = 0x87
_IS_ANOTHER: Final = 62
"""OpenSSL's error code for a host name mismatch."""


class ClientContext(ssl.SSLContext):
    """A client's TLS context that verifies host names as Java does, if `checks_hosts` is set."""

    checks_hosts = True
    key: KeyEntry | None = None
    alternatives: Sequence[ClientContext] = ()
    """The TLS contexts to use in place of this one, if the key store has several private keys.

    This context uses the private key in its `key` attribute, and each alternative uses one of the other keys. During
    the handshake, the server names the CAs that it accepts. If an alternative's certificate fits those CAs better, the
    connection switches to that alternative.
    """

    def wrap_bio(self, incoming: ssl.MemoryBIO, outgoing: ssl.MemoryBIO, *more: Any, **options: Any) -> ssl.SSLObject:
        return super().wrap_bio(incoming, outgoing, *more, **_with_bare_host(options))

    def wrap_socket(self, sock: Any, *more: Any, **options: Any) -> ssl.SSLSocket:
        return super().wrap_socket(sock, *more, **_with_bare_host(options))


class _Object(ssl.SSLObject):
    def do_handshake(self) -> None:
        super().do_handshake()
        _check(self)


class _Socket(ssl.SSLSocket):
    def do_handshake(self, block: bool = False) -> None:
        super().do_handshake(block)
        _check(self)


ClientContext.sslobject_class, ClientContext.sslsocket_class = _Object, _Socket


def _with_bare_host(options: dict[str, Any]) -> dict[str, Any]:
    host = options.get("server_hostname")
    return {**options, "server_hostname": bare_host(host)} if host else options


def bare_host(host: str) -> str:
    """Returns a host name as certificates spell it: without a trailing dot or the brackets of an IPv6 address."""
    return host.removesuffix(".").removeprefix("[").removesuffix("]")


def _check(connection: ssl.SSLObject | ssl.SSLSocket) -> None:
    context, host = connection.context, connection.server_hostname
    certificate = connection.getpeercert(binary_form=True)
    if not isinstance(context, ClientContext) or not context.checks_hosts:
        return
    if not host or certificate is None or not is_for_host(certificate, host):
        error = ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, "certificate verify failed")
        error.verify_code = _IS_ANOTHER
        error.verify_message = f"Hostname mismatch, certificate is not valid for '{host}'."
        raise error


def is_for_host(certificate: bytes, host: str) -> bool:
    """Whether a certificate (in DER form) is valid for the host, by Java's rules.

    An international host name must be in its ASCII (IDNA) form.
    """
    try:
        read = read_certificate(certificate)
    except ValueError:
        return False  # OpenSSL accepts it, but its subject cannot be parsed.
    try:
        return (_IP_ADDRESS, ip_address(host).packed) in read.alternative_names
    except ValueError:
        names = [name.decode("latin-1") for tag, name in read.alternative_names if tag == _DNS_NAME]
        return any(_fits(host.lower(), name.lower()) for name in names or [common_name(read.subject)])


def _fits(host: str, name: str) -> bool:
    label, _, rest = host.partition(".")
    pattern, _, rest_of_name = name.partition(".")
    if rest != rest_of_name or "*" not in pattern:
        return host == name
    if not rest or (pattern != "*" and label.startswith("xn--")):
        return False  # The wildcard is too broad, or is part of a punycode label.
    return fnmatchcase(label, re.sub(r"([?[])", r"[\1]", pattern))
