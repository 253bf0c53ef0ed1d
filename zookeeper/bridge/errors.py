"""The bridge's exceptions."""

from __future__ import annotations

from typing import Final

NOT_AUTHORIZED: Final = "ZooKeeper denied access to this user: log in as another one with --jaas or --digest"


class BridgeError(Exception):
    """The bridge cannot run. The message gives the cause and the remedy."""


class DisconnectedError(Exception):
    """Raised if ZooKeeper does not respond or has expired the session. The bridge resumes once it can reconnect."""


class VersionConflictError(Exception):
    """Raised if ZooKeeper rejected a request for a reason other than a lost connection or an ACL.

    Usually a znode has changed since the bridge read it, so the bridge reads the znodes again.
    """
