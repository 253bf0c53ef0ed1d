"""The names of the cluster-wide settings that `barnabas restore` writes into the metadata.

After a restore, the original and the restored cluster may both be running. These settings keep each cluster from
writing to the other cluster's backup or tiered segments. To preserve that protection, no request may change these
settings.
"""

from __future__ import annotations

from typing import Final

GENERATION: Final = "barnabas.backup.generation"
READ_ONLY: Final = "barnabas.read.only"
RESTORE_EPOCH: Final = "barnabas.restore.leader.epoch"
RESTORE_KEYS: Final = frozenset({GENERATION, READ_ONLY, RESTORE_EPOCH})
TAKE_OVER: Final = "barnabas.backup.take.over"
"""The key of a setting that lets a cluster take over a backup from another cluster.

For example, a cluster is restored from a backup by mistake, and starts writing to that backup. The original cluster
then stops writing there. To let the original cluster write again, the operator sets this key in the original cluster.
The value is the restored cluster's restore id, which is also called its generation.

Unlike RESTORE_KEYS, this key can be changed by a request.
"""

METADATA_OFFSET_GAP: Final = 1_000_000_000
"""The gap in offsets between the end of the original metadata log and the start of a restored log.

A broker's epoch is an offset in the metadata log. The gap makes the restored cluster's broker epochs much higher than
the original cluster's. So no epoch is used twice.
"""
