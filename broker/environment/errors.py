"""The error for a failed start."""

from __future__ import annotations


class StartupError(Exception):
    """The node cannot start. The message addresses the operator, and names the fix if there is one."""
