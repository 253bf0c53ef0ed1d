"""The bridge's exceptions."""

from __future__ import annotations

from typing import Final

NOT_AUTHORIZED: Final = "ZooKeeper denied access to this user: log in as another one with --jaas or --digest"


class BridgeError(Exception):
    """The bridge cannot run. The message gives the cause and the remedy."""


class DisconnectedError(Exception):
    """Raised if ZooKeeper does not respond or has expired the session. The bridge resumes once it can reconnect."""


class VersionConflictError(Exception):
    """Raised if ZooKeeper rejected a whole transaction, because a znode had changed since the bridge read it."""
