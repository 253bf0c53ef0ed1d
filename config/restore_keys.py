"""The cluster-wide settings that `barnabas restore` writes into the metadata. No request can change them, because they
keep one cluster from writing to the backup or the tiered segments of another."""

from __future__ import annotations

from typing import Final

GENERATION: Final = "barnabas.backup.generation"
READ_ONLY: Final = "barnabas.read.only"
RESTORE_EPOCH: Final = "barnabas.restore.leader.epoch"
RESTORE_KEYS: Final = frozenset({GENERATION, READ_ONLY, RESTORE_EPOCH})
TAKE_OVER: Final = "barnabas.backup.take.over"
"""The operator sets this one."""

METADATA_OFFSET_GAP: Final = 1_000_000_000
"""A restore continues the metadata log this far after the original's, because broker epochs are its offsets."""
