"""The remedy texts of the findings."""

from __future__ import annotations

from typing import Final

COPY_ANEW: Final = (
    "if other replicas are in sync, move the folder away while the node is stopped, and it is copied from them; "
    "if this is the only one, `barnabas fsck --repair` saves the undamaged records"
)
REMOVE: Final = "remove the file, and the next start writes it again"
READ_ANEW: Final = (
    "remove .kafka_cleanshutdown and the partition's line in recovery-point-offset-checkpoint, and the next "
    "start reads the whole log and writes the file again"
)
