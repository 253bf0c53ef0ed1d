"""The cluster-wide settings that `barnabas restore` writes into the metadata. No request can change them, because they
keep one cluster from writing to the backup or the tiered segments of another."""

from __future__ import annotations

from typing import Final

GENERATION: Final = "barnabas.backup.generation"
READ_ONLY: Final = "barnabas.read.only"
RESTORE_KEYS: Final = frozenset({GENERATION, READ_ONLY})
