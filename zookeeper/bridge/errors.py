"""The bridge's exceptions."""

from __future__ import annotations

from typing import Final

NOT_AUTHORIZED: Final = "ZooKeeper denied access to this user: log in as another one with --jaas or --digest"


class BridgeError(Exception):
    """The bridge cannot run. The message gives the cause and the remedy."""


class DisconnectedError(Exception):
    """ZooKeeper does not respond, or has expired the session. The bridge resumes when it is back."""


class VersionConflictError(Exception):
    """A znode changed after it was read, so the whole transaction was rejected."""
