"""Errors for unusable security settings and for failed authentication. Their messages never contain a secret."""

from __future__ import annotations


class CredentialsError(Exception):
    """Raised if keys, certificates or other security settings are unusable. The message names the property."""


class AuthenticationError(ConnectionError):
    """Raised if one side of a connection rejects the other side's identity."""


class HandshakeError(AuthenticationError):
    """The TLS handshake failed, for example because one side does not trust the other's certificate."""


class CertificateError(HandshakeError):
    """Raised when this side of a TLS connection rejects the peer's certificate."""


class LoginError(AuthenticationError):
    """The server rejected the SASL login. TLS was not the cause."""
