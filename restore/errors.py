"""The errors of a restore. Their texts are for the operator."""

from __future__ import annotations


class RestoreError(Exception):
    """The restore cannot be done as asked, or has failed."""
