"""Has librdkafka trust the certificates that clients in Java trust, and our own client as well.

By itself it wants a certificate that has signed itself at the end of each chain; so a trust store that has the broker's
own certificate, or that of an authority below another one, does not do. And it compares host names as OpenSSL does.
The library can ask somebody about each certificate, and confluent-kafka has no way to say whom. So that is said by a
plugin, which is in our compiled helper. Without the helper everything stays as the library has it.
"""

from __future__ import annotations

import ctypes
import ssl
import threading
from collections.abc import Callable, Iterable
from ctypes import c_char_p, c_int, c_int32, c_size_t, c_void_p
from types import ModuleType
from typing import Any, Final

from client.credentials.host_names import bare_host, is_for_host
from protocol.records.native import native as _native

_UNTRUSTED_CHAIN_CODES: Final = frozenset({2, 18, 19, 20, 21})
"""OpenSSL's codes for a chain that does not end with one that is trusted and has signed itself."""
_NO_ISSUER: Final = 20
_OTHER_HOST: Final = 62

_Verify = ctypes.CFUNCTYPE(
    *(c_int, c_void_p, c_char_p, c_int32, ctypes.POINTER(c_int), c_int, c_void_p, c_size_t),
    *(c_void_p, c_size_t, c_void_p),
)
_OnConfiguration = ctypes.CFUNCTYPE(c_int, c_void_p)
_kept: Final[list[object]] = []
"""Functions that the library may call at any time."""


def java_trust_settings(library: ModuleType, trusted: Iterable[str]) -> dict[str, Any]:
    """Returns settings for the next client that is made with `library`, which is to trust these certificates."""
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
    """Returns the function that OpenSSL asks: of what it finds wrong with a chain, and then of each certificate, from
    that of the authority to that of the broker. It has seen by then that each is signed by the one before."""
    unknown: set[int] = set()
    """Threads that look at a chain in which nobody who is trusted has come yet."""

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
