"""Errors for unusable security settings and for failed authentication. Their messages never contain a secret."""

from __future__ import annotations


class CredentialsError(Exception):
    """Keys, certificates or other security settings are unusable. The message names the configuration key."""


class AuthenticationError(ConnectionError):
    """One side rejected the other's identity."""


class HandshakeError(AuthenticationError):
    """The TLS handshake failed, for example because one side does not trust the other's certificate."""


class CertificateError(HandshakeError):
    """Raised when this side of a TLS connection rejects the peer's certificate."""


class LoginError(AuthenticationError):
    """The server rejected the SASL login. TLS was not the cause."""
