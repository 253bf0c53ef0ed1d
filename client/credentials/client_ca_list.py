"""The authorities that a listener names to clients, which choose by them which of their certificates they show.

OpenSSL has a call for it and Python has none, so the call is made right at the library that Python's `ssl` is linked
with. Pythons that have OpenSSL within themselves, such as uv's, do not let it be found; then nobody is named, and
clients show their first certificate. Counterpart: X509TrustManager.getAcceptedIssuers.
"""

from __future__ import annotations

import ssl
import sys
from collections.abc import Iterable
from typing import Final

from client.credentials.certificates import read_pem
from client.credentials.der import element

_NEWEST: Final = (3, 14)
"""The last release of Python whose contexts are known to begin with the address of OpenSSL's."""
NAMES_BYTES_MAX: Final = 30_000
"""Clients in Java take no message of a handshake that is longer than 32 KB."""
_SEQUENCE: Final = 0x30


def set_client_ca_list(context: ssl.SSLContext, trusted: Iterable[str]) -> None:
    """Names those who have signed what is trusted by these certificates, if that can be done."""
    names = dict.fromkeys(
        element(_SEQUENCE, name)
        for certificate in map(read_pem, trusted)
        # Who trusts a single client by its own certificate accepts it, whoever has signed it.
        for name in ([certificate.subject] if certificate.is_authority else [certificate.subject, certificate.issuer])
    )
    if sum(map(len, names)) <= NAMES_BYTES_MAX:
        _set_names(context, names)


def _set_names(context: ssl.SSLContext, names: Iterable[bytes]) -> None:
    if sys.implementation.name != "cpython" or sys.version_info[:2] > _NEWEST:
        return
    try:
        import _ssl
        from ctypes import CDLL, POINTER, byref, c_char_p, c_int, c_long, c_uint64, c_void_p

        library = CDLL(_ssl.__file__)
        options, name_of = library.SSL_CTX_get_options, library.d2i_X509_NAME
        new_list, append = library.OPENSSL_sk_new_null, library.OPENSSL_sk_push
        set_list = library.SSL_CTX_set_client_CA_list
    except (ImportError, AttributeError, OSError):
        return
    options.restype, options.argtypes = c_uint64, [c_void_p]
    name_of.restype, name_of.argtypes = c_void_p, [c_void_p, POINTER(c_char_p), c_long]
    new_list.restype, new_list.argtypes = c_void_p, []
    append.restype, append.argtypes = c_int, [c_void_p, c_void_p]
    set_list.restype, set_list.argtypes = None, [c_void_p, c_void_p]
    # Behind what all of Python's objects begin with comes the address of OpenSSL's context.
    address = c_void_p.from_address(id(context) + object.__basicsize__)
    if options(address) != context.options:
        return  # It is another library than the one that has made the context.
    found = new_list()
    for name in names:
        append(found, name_of(None, byref(c_char_p(name)), len(name)))
    set_list(address, found)  # The list belongs to the context from now on.
