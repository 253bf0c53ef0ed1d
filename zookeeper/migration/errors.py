"""The migration's exception."""

from __future__ import annotations


class MigrationError(Exception):
    """The cluster cannot be migrated or rolled back. The message gives the cause and the remedy."""
