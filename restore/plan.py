"""The restore plan: the decisions that all nodes of a restored cluster must share, such as the backup point and the new
epochs.

Clients may outlive the cluster, and remember leader epochs, producer ids and schema ids from after the backup point.
The restored cluster starts its epochs and ids far above the highest ones in the backup, so that no value is assigned
twice.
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
    """The restored cluster takes the place of the original, and goes on writing to the same backup."""
    FORK = "fork"
    READ_ONLY = "read-only"


class PreparedCommit(msgspec.Struct, frozen=True):
    """A transaction whose commit was decided, but whose commit markers may be missing from the backup."""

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
    """The time that the operator gave with `--at` to choose the backup point, if any."""
    at_text: str = ""
    time_ms: int
    brokers: tuple[int, ...]
    leader_epoch: int
    """The leader epoch with which all restored partitions begin."""
    next_producer_id: int
    metadata_offset: int
    raft_epoch: int
    stale: tuple[tuple[Uuid, int], ...] = ()
    """The partitions that have older data than the rest, because the restored backup point is incomplete."""
    commits: tuple[PreparedCommit, ...] = ()
    highest_schema_ids: dict[str, dict[str, int]] = {}
    """The highest schema id that the original cluster may have assigned, by registry topic and schema context.

    Each value is the highest known id plus SCHEMA_ID_GAP. The restored registry assigns only higher ids.
    """
    topics: tuple[str, ...] = ()
    """The names and patterns from `--topics`, if only some topics are restored. Empty if all topics are restored."""
    resets_sequences: bool = False
    """Whether the restored logs forget their idempotent producers, so that any sequence number is accepted from them.

    A producer may have written batches after the backup point, and may still be running. The restored log lacks those
    batches, so it would otherwise reject the producer's next batch as out of order.
    """

    @property
    def snapshot_id(self) -> OffsetAndEpoch:
        return OffsetAndEpoch(self.metadata_offset, self.raft_epoch)

    @property
    def broker_epoch(self) -> int:
        """The broker epoch that the restore gives to all brokers. The restored log directories look as if each broker
        had stopped cleanly in this epoch.
        """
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
