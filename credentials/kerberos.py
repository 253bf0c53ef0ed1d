"""Shared by the client and server sides of GSSAPI: the optional library, and the keytab's location."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from common.packages import install_command
from credentials.errors import CredentialsError

NO_LAYER: Final = b"\x01\x00\x00\x00"
"""The security layer negotiated after the tickets: none."""


def library() -> Any:
    """Raises CredentialsError."""
    try:
        import gssapi
    except (ImportError, OSError):
        raise CredentialsError(f"GSSAPI needs the package gssapi: {install_command('gssapi')}") from None
    return gssapi


def keytab_of(options: Mapping[str, str]) -> str | None:
    """Returns the keytab of a login module; None where it has none."""
    keytab = options.get("keyTab")
    if options.get("useKeyTab", "false").lower() != "true" or not keytab:
        return None
    return keytab.removeprefix("file:")
