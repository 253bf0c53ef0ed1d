"""What can be wrong with a bridge."""

from __future__ import annotations

from typing import Final

NO_RIGHTS: Final = "ZooKeeper refuses this user: name another one with --jaas or --digest"


class BridgeError(Exception):
    """There can be no bridge, as things stand. The text says why, and what to do."""


class DisconnectedError(Exception):
    """ZooKeeper does not answer, or has ended the session. The bridge goes on once it is back."""


class VersionConflictError(Exception):
    """A node was no longer as it was read, so nothing of the portion was changed."""
