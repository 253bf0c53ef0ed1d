"""Chooses the next voter to add or remove, in a quorum that manages its own voters.

A cluster of one or two nodes should have one voter, and a larger cluster should have three. Only the leader decides,
one change at a time, so two nodes never fill the same vacancy. This module does no I/O. Apache Kafka has no
counterpart: its `controller.quorum.auto.join.enable` makes every controller a voter.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final, NamedTuple

from raft.voters import ReplicaKey

TARGET_VOTERS: Final = 3
REPLACE_AFTER_MS: Final = 60_000
"""How long a voter may be unresponsive before an observer replaces it."""
SILENT_AFTER_MS: Final = 2_000


class VoterChange(NamedTuple):
    key: ReplicaKey
    is_added: bool


def next_change(voters: Mapping[ReplicaKey, float], ready: Collection[ReplicaKey]) -> VoterChange | None:
    """Returns the voter to add or remove next, or None if the voter set should stay as it is.

    `voters` maps each voter to the milliseconds since that voter last contacted the leader. `ready` lists the observers
    that could become voters.
    """
    ids = {key.id for key in voters}
    silent = sorted(key for key, silence_ms in voters.items() if silence_ms > SILENT_AFTER_MS)
    if len(voters) < TARGET_VOTERS:
        others = sorted(key for key in ready if key.id not in ids)
        # Two voters are worse than one, because either can stop the quorum.
        is_enough = len(voters) + len(others) >= TARGET_VOTERS
        return VoterChange(others[0], is_added=True) if is_enough and not silent else None
    if len(silent) != 1:
        return None
    has_new_disk = any(key.id == silent[0].id for key in ready)
    has_successor = voters[silent[0]] > REPLACE_AFTER_MS and any(key.id not in ids for key in ready)
    return VoterChange(silent[0], is_added=False) if has_new_disk or has_successor else None
