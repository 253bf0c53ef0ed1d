"""The names of the cluster-wide settings that `barnabas restore` writes into the metadata.

After a restore, the original and the restored cluster may both be running. These settings keep each from writing to the
other's backup or tiered segments. To keep that protection in place, no request may change them.
"""

from __future__ import annotations

from typing import Final

GENERATION: Final = "barnabas.backup.generation"
READ_ONLY: Final = "barnabas.read.only"
RESTORE_EPOCH: Final = "barnabas.restore.leader.epoch"
RESTORE_KEYS: Final = frozenset({GENERATION, READ_ONLY, RESTORE_EPOCH})
TAKE_OVER: Final = "barnabas.backup.take.over"
"""The key with which an operator lets the original cluster write to its backup again.

A cluster that is restored from a backup can take over that backup, and the original cluster then stops writing to it.
Setting this key on the original cluster takes the backup back. Unlike RESTORE_KEYS, this key can be changed by a
request.
"""

METADATA_OFFSET_GAP: Final = 1_000_000_000
"""The gap in offsets between the end of the original metadata log and the start of a restored log.

A broker's epoch is an offset in the metadata log. The gap makes the restored cluster's broker epochs much higher than
the original cluster's. So no epoch is used twice.
"""
