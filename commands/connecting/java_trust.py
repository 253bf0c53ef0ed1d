"""Makes librdkafka trust the same certificates as Java clients and our own client.

librdkafka differs from them in two ways. First, it requires each certificate chain to end in a self-signed certificate.
So a trust store does not work if it has only the broker's own certificate or an intermediate CA. Second, librdkafka
matches host names by OpenSSL's rules.

This module overrides both checks with librdkafka's verification callback. confluent-kafka has no way to set that
callback, so our C extension is loaded as a librdkafka plugin to set it. Without the extension, librdkafka's own checks
apply.
"""

from __future__ import annotations

import ctypes
import ssl
import threading
from collections.abc import Callable, Iterable
from ctypes import c_char_p, c_int, c_int32, c_size_t, c_void_p
from types import ModuleType
from typing import Any, Final

from credentials.host_names import bare_host, is_for_host
from protocol.native import native as _native

_UNTRUSTED_CHAIN_CODES: Final = frozenset({2, 18, 19, 20, 21})
"""OpenSSL's error codes for a chain that does not end in a trusted, self-signed certificate."""
_NO_ISSUER: Final = 20
_OTHER_HOST: Final = 62

_Verify = ctypes.CFUNCTYPE(
    *(c_int, c_void_p, c_char_p, c_int32, ctypes.POINTER(c_int), c_int, c_void_p, c_size_t),
    *(c_void_p, c_size_t, c_void_p),
)
_OnConfiguration = ctypes.CFUNCTYPE(c_int, c_void_p)
_kept: Final[list[object]] = []
"""The callbacks given to librdkafka. This list keeps them from being garbage collected, since librdkafka may call them
at any time.
"""


def java_trust_settings(library: ModuleType, trusted: Iterable[str]) -> dict[str, Any]:
    """Returns librdkafka settings that make a client trust the PEM certificates in `trusted`, as Java would.

    `library` is the confluent-kafka module. The certificates apply to the next client that is created with that module.
    The result is empty if our C extension is missing.
    """
    path = getattr(_native, "__file__", None)
    if path is None or not hasattr(helper := ctypes.CDLL(path), "conf_init"):
        return {}
    set_verify = ctypes.CDLL(library.cimpl.__file__).rd_kafka_conf_set_ssl_cert_verify_cb
    set_verify.restype, set_verify.argtypes = c_int, [c_void_p, _Verify]
    verify = _Verify(_make_verify_callback(frozenset(map(ssl.PEM_cert_to_DER_cert, trusted))))

    def on_configuration(configuration: int) -> int:
        set_verify(configuration, verify)
        return 0

    called = _OnConfiguration(on_configuration)
    _kept.extend((verify, called))
    c_void_p.in_dll(helper, "on_configuration").value = ctypes.cast(called, c_void_p).value
    return {"plugin.library.paths": path}


def _make_verify_callback(trusted: frozenset[bytes]) -> Callable[..., int]:
    """Returns a callback that accepts a broker's certificate chain if the chain contains a certificate from `trusted`.

    The callback sees one certificate at a time. OpenSSL calls it in two phases:

    1. OpenSSL reports each error in the chain. One possible error is that OpenSSL does not trust the chain.
    2. OpenSSL verifies the signatures, and reports each certificate from the CA down to the broker's certificate.

    If OpenSSL has reported an untrusted chain, the callback looks for a certificate from `trusted` in the chain. If
    there is none, the callback rejects the broker's certificate at the end of phase 2.
    """
    unknown: set[int] = set()
    """The ids of the threads that are verifying a certificate chain, and have not yet found a trusted certificate in
    it.
    """

    def verify(_client: int, node: bytes, _id: int, problem: Any, depth: int, start: int, size: int, *_: object) -> int:
        certificate, thread = ctypes.string_at(start, size), threading.get_native_id()
        if certificate in trusted:
            unknown.discard(thread)
        elif problem[0] in _UNTRUSTED_CHAIN_CODES:
            unknown.add(thread)
        if problem[0] == _OTHER_HOST:
            is_good = is_for_host(certificate, bare_host(node.decode().rpartition(":")[0]))
        else:
            is_good = problem[0] in (0, *_UNTRUSTED_CHAIN_CODES) and (depth > 0 or thread not in unknown)
        if is_good:
            problem[0] = 0
        else:
            problem[0] = problem[0] or _NO_ISSUER
            unknown.discard(thread)
        return int(is_good)

    return verify
