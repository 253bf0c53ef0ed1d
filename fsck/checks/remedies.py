"""The advice that `barnabas fsck` prints with its findings."""

from __future__ import annotations

from typing import Final

SCRUB_OR_REPAIR: Final = (
    "start the node, and `barnabas cluster scrub` repairs it from other replicas; "
    "if this is the only one, `barnabas fsck --repair` saves the undamaged records"
)
REMOVE: Final = "remove the file, and the next start writes it again"
REBUILD_INDEX: Final = (
    "`barnabas fsck --repair` writes it again, and so does `barnabas cluster scrub` on a running node"
)
