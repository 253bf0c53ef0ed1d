"""The state of the backup, which a broker reports as read-only entries of DescribeConfigs for itself."""

from enum import StrEnum
from typing import Final

BACKUP_STATUS_PREFIX: Final = "barnabas.backup.status."
SHARED_DISK_KEY: Final = "barnabas.backup.status.shared.disk"
"""The DescribeConfigs key whose value is a log directory of this broker that shares a disk with the backup.

The entry is absent if no such directory is known.
"""


class BackupReason(StrEnum):
    """Prefixes of the backup status's `reason` text that tools recognize."""

    AWAITS_CHOSEN_RECORDS = "it may still lack the chosen replica's records of"
