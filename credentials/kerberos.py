"""Helpers for both the client and the server side of GSSAPI: importing the optional library, and finding the keytab."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from common.packages import install_command
from credentials.errors import CredentialsError

NO_LAYER: Final = b"\x01\x00\x00\x00"
"""The SASL GSSAPI message that selects "no security layer". It is sent after the tickets have been exchanged."""


def library() -> Any:
    """Imports and returns the optional `gssapi` package. Raises CredentialsError if it is not installed."""
    try:
        import gssapi
    except ImportError, OSError:
        raise CredentialsError(f"GSSAPI needs the package gssapi: {install_command('gssapi')}") from None
    return gssapi


def keytab_of(options: Mapping[str, str]) -> str | None:
    """Returns the keytab path in a Kerberos login module's options, or None if the module uses no keytab."""
    keytab = options.get("keyTab")
    if options.get("useKeyTab", "false").lower() != "true" or not keytab:
        return None
    return keytab.removeprefix("file:")
