"""The cluster-wide settings that `barnabas restore` writes into the metadata. No request can change them, because they
keep one cluster from writing to the backup or the tiered segments of another."""

from __future__ import annotations

from typing import Final

GENERATION: Final = "barnabas.backup.generation"
READ_ONLY: Final = "barnabas.read.only"
RESTORE_EPOCH: Final = "barnabas.restore.leader.epoch"
RESTORE_KEYS: Final = frozenset({GENERATION, READ_ONLY, RESTORE_EPOCH})
TAKE_OVER: Final = "barnabas.backup.take.over"
"""The key that an operator sets so that a cluster takes its backup back from a restore.

Unlike RESTORE_KEYS, requests can change it.
"""

METADATA_OFFSET_GAP: Final = 1_000_000_000
"""How far beyond the original's end a restored metadata log continues.

Broker epochs are offsets in that log, and must not repeat.
"""
