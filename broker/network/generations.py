"""Prevents nodes whose data comes from different backup restores from forming one cluster.

A restored cluster keeps the id of the original cluster, but has far higher Raft epochs. If a restored node reached the
original cluster, it would win the next election, and roll that cluster back to the backup.

To prevent that, each restore has its own id, which is called a *generation*. On each connection to a controller, both
nodes use the private API to name the generation that their data comes from. They reject each other only if both
generations are known and differ. Apache Kafka and a newly formatted node name no generation, and are always accepted.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

ORIGINAL: Final = "original"
"""The generation (restore id) of a cluster that was never restored from a backup."""
UNKNOWN: Final = ""

REMEDY: Final = (
    ". Nodes of different restores never work together. If clients use the restored cluster, stop the old nodes, and "
    "move their data away. If they still use the old cluster, one lost node needs no restore: empty the restored "
    "node's directories and format them, and it copies the data from the others. Otherwise restore all nodes"
)

OwnGeneration = Callable[[], str]


class OtherGenerationError(ConnectionError):
    """The peer's data comes from a different backup restore than this node's.

    The error message begins with "has the data of ...". The caller puts the peer's name in front of the message.
    """


def check_generation(own: str, theirs: str) -> None:
    """Raises OtherGenerationError if both generations (restore ids) are known and differ."""
    if own != theirs and UNKNOWN not in (own, theirs):
        raise OtherGenerationError(f"has the data of {_describe(theirs)}, and this node that of {_describe(own)}")


def _describe(generation: str) -> str:
    return "the original cluster" if generation == ORIGINAL else f"the restore {generation}"
