"""Sets the list of accepted CAs that a TLS listener sends to clients. Clients use the list to choose their certificate.

Python's `ssl` module cannot set this list, so this module calls the OpenSSL library directly. If Python has a
statically linked OpenSSL, as uv's builds do, the OpenSSL function cannot be found. No list is sent then, and clients
present their first certificate. Counterpart: X509TrustManager.getAcceptedIssuers.
"""

from __future__ import annotations

import ssl
import sys
from collections.abc import Iterable
from typing import Final

from credentials.certificates import read_pem
from credentials.der import element

_NEWEST: Final = (3, 15)
"""The newest Python release whose SSLContext layout is known.

This module assumes that the C struct of an SSLContext begins with the pointer to OpenSSL's context.
"""
NAMES_BYTES_MAX: Final = 30_000
"""A listener sends CA names only if their total size is within this limit. Java clients reject handshake messages above
32 KB."""
_SEQUENCE: Final = 0x30


def set_client_ca_list(context: ssl.SSLContext, trusted: Iterable[str]) -> None:
    """Makes a listener's TLS context send the names of the `trusted` CAs to clients, if this Python build allows it."""
    names = dict.fromkeys(
        element(_SEQUENCE, name)
        for certificate in map(read_pem, trusted)
        # A client whose own certificate is trusted is accepted regardless of its issuer.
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
    except ImportError, AttributeError, OSError:
        return
    options.restype, options.argtypes = c_uint64, [c_void_p]
    name_of.restype, name_of.argtypes = c_void_p, [c_void_p, POINTER(c_char_p), c_long]
    new_list.restype, new_list.argtypes = c_void_p, []
    append.restype, append.argtypes = c_int, [c_void_p, c_void_p]
    set_list.restype, set_list.argtypes = None, [c_void_p, c_void_p]
    # The pointer to OpenSSL's context follows the Python object header.
    address = c_void_p.from_address(id(context) + object.__basicsize__)
    if options(address) != context.options:
        return  # This library did not create the context.
    found = new_list()
    for name in names:
        append(found, name_of(None, byref(c_char_p(name)), len(name)))
    set_list(address, found)  # The context now owns the list.
