"""Helpers shared by the handlers of the transaction APIs."""

from __future__ import annotations

from protocol.errors import ErrorCode


def error_for(error: ErrorCode, version: int, fenced_version: int) -> ErrorCode:
    """Replaces PRODUCER_FENCED for API versions below `fenced_version`, which do not know it (KIP-588)."""
    if error == ErrorCode.PRODUCER_FENCED and version < fenced_version:
        return ErrorCode.INVALID_PRODUCER_EPOCH
    return error
