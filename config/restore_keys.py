"""The cluster-wide settings that `barnabas restore` writes into the metadata. No request can change them, because they
keep one cluster from writing to the backup or the tiered segments of another."""

from __future__ import annotations

from typing import Final

GENERATION: Final = "barnabas.backup.generation"
READ_ONLY: Final = "barnabas.read.only"
RESTORE_EPOCH: Final = "barnabas.restore.leader.epoch"
RESTORE_KEYS: Final = frozenset({GENERATION, READ_ONLY, RESTORE_EPOCH})
TAKE_OVER: Final = "barnabas.backup.take.over"
"""The key that an operator sets so that a cluster resumes writing its backup after a restored cluster has taken that
backup over. Unlike RESTORE_KEYS, it can be changed by a request."""

METADATA_OFFSET_GAP: Final = 1_000_000_000
"""The gap between the end of the original metadata log and the offset at which a restored cluster's metadata log
continues. Broker epochs are offsets in that log, and the gap keeps them from repeating."""
