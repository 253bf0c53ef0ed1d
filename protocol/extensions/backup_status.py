"""The state of the backup, which a broker reports as read-only entries in its own DescribeConfigs result."""

from enum import StrEnum
from typing import Final

BACKUP_STATUS_PREFIX: Final = "barnabas.backup.status."
SHARED_DISK_KEY: Final = "barnabas.backup.status.shared.disk"
"""The DescribeConfigs key that warns of a backup on the same disk as the data.

Its value is the log directory that shares a disk with the backup. The entry is absent if the broker knows of no such
directory.
"""


class BackupReason(StrEnum):
    """The prefixes that tools recognize at the start of the `reason` text in a broker's backup status."""

    AWAITS_CHOSEN_RECORDS = "it may still lack the chosen replica's records of"
