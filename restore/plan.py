"""The decisions of a restore that all its nodes must share.

Clients may outlive the cluster, and remember leader epochs, producer ids and schema ids from after the backup point.
The restored cluster continues far above the highest ones in the backup, so that none is assigned twice.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

import msgspec

from protocol.ids import OffsetAndEpoch, Uuid, derived_id
from restore.errors import RestoreError

EPOCH_GAP: Final = 10_000
"""How far a restore raises leader epochs, Raft epochs and group epochs above the highest ones in the backup."""
PRODUCER_ID_GAP: Final = 1_000_000_000
SCHEMA_ID_GAP: Final = 10_000


class Mode(Enum):
    REPLACE = "replace"
    """The restored cluster takes the place of the original, and continues its backup."""
    FORK = "fork"
    READ_ONLY = "read-only"


class PreparedCommit(msgspec.Struct, frozen=True):
    """A transaction whose commit was decided, but whose markers may be missing."""

    producer_id: int
    producer_epoch: int
    partitions: dict[str, list[int]]


class RestorePlan(msgspec.Struct, frozen=True, kw_only=True):
    mode: Mode
    fork_url: str = ""
    generation: str
    """The id of this restore."""
    cluster_id: str
    point: int
    """The number of the backup point that is restored."""
    point_time_ms: int
    at_ms: int | None = None
    """The time that the operator gave with `--at` to choose the point, if any."""
    at_text: str = ""
    time_ms: int
    brokers: tuple[int, ...]
    leader_epoch: int
    """The leader epoch with which all restored partitions begin."""
    next_producer_id: int
    metadata_offset: int
    raft_epoch: int
    stale: tuple[tuple[Uuid, int], ...] = ()
    """The partitions whose data is older than the rest, because the restored point is incomplete."""
    commits: tuple[PreparedCommit, ...] = ()
    highest_schema_ids: dict[str, dict[str, int]] = {}
    """The highest schema id that counts as used, by registry topic and schema context.

    The restored registry assigns only higher ids.
    """
    topics: tuple[str, ...] = ()
    """The names and patterns that select the topics of a partial copy."""
    resets_sequences: bool = False
    """Whether the restore removes idempotent producers from the logs' producer state.

    This is needed if producers that are still running may have written records after the backup point.
    """

    @property
    def snapshot_id(self) -> OffsetAndEpoch:
        return OffsetAndEpoch(self.metadata_offset, self.raft_epoch)

    @property
    def broker_epoch(self) -> int:
        """The epoch in which all brokers appear to have stopped cleanly."""
        return self.metadata_offset - 1

    def directory_id(self, node_id: int, number: int) -> Uuid:
        """Returns the id of a node's log directory; the first has the number 0."""
        return derived_id("directory", self.generation, node_id, number)


def encode_plan(plan: RestorePlan) -> bytes:
    return msgspec.json.encode(plan)


def decode_plan(data: bytes) -> RestorePlan:
    try:
        return msgspec.json.decode(data, type=RestorePlan)
    except msgspec.DecodeError as error:
        raise RestoreError(f"the plan of an earlier restore cannot be read: {error}") from None
