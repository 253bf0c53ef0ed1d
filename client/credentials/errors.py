"""Two kinds of failure: what was configured cannot be used, and the other side refuses who we are, or is not whom we
expect. The text of neither holds a secret."""

from __future__ import annotations


class CredentialsError(Exception):
    """Keys, certificates or other settings of security cannot be used. The text names the key of the configuration."""


class AuthenticationError(ConnectionError):
    """One side did not accept who the other is."""


class LoginError(AuthenticationError):
    """The server has refused a login by SASL. TLS was not the cause."""
