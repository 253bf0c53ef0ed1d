"""Explains failed TLS handshakes to operators."""

from __future__ import annotations

import ssl
from typing import Final

_CAUSES: Final = {
    "NO_SHARED_CIPHER": "there is no cipher suite that both sides know",
    "UNSUPPORTED_PROTOCOL": "there is no TLS version that both sides support",
    "TLSV1_ALERT_PROTOCOL_VERSION": "there is no TLS version that both sides support",
    "WRONG_VERSION_NUMBER": "it does not speak TLS",
    "HTTP_REQUEST": "it speaks HTTP",
    "PEER_DID_NOT_RETURN_A_CERTIFICATE": "it shows no certificate, and ssl.client.auth is required",
    "TLSV13_ALERT_CERTIFICATE_REQUIRED": "it requires a client certificate, and ssl.keystore is not set",
    "TLSV1_ALERT_UNKNOWN_CA": "it does not trust the certificate of this side: its trust store lacks its issuer",
    "SSLV3_ALERT_CERTIFICATE_UNKNOWN": "it does not accept the certificate of this side",
    "SSLV3_ALERT_BAD_CERTIFICATE": "it does not accept the certificate of this side",
    "SSLV3_ALERT_CERTIFICATE_EXPIRED": "the certificate of this side has expired",
    "SSLV3_ALERT_HANDSHAKE_FAILURE": "it refuses the handshake: no common cipher suite, or it wants a certificate",
}


_UNKNOWN_SIGNER: Final = frozenset({18, 19, 20, 21})
"""OpenSSL's error codes for a certificate chain that leads to no trusted certificate."""


def describe_handshake_error(error: ssl.SSLError, *, is_server: bool) -> str:
    """Describes why a TLS handshake failed.

    In the returned text, "it" means the peer, as in "it does not speak TLS".
    """
    if isinstance(error, ssl.SSLCertVerificationError):
        whose = "the client's certificate" if is_server else "its certificate"
        if error.verify_code in _UNKNOWN_SIGNER:
            return f"{whose} is not trusted: ssl.truststore lacks its issuer"
        return f"{whose} is not accepted: {str(error.verify_message or error).rstrip('.')}"
    reason = error.reason or str(error)
    return _CAUSES.get(reason, f"TLS failed: {reason}")
