"""The state of the backup. A broker reports this state as read-only entries when DescribeConfigs asks for the broker's
settings.
"""

from enum import StrEnum
from typing import Final

BACKUP_STATUS_PREFIX: Final = "barnabas.backup.status."
SHARED_DISK_KEY: Final = "barnabas.backup.status.shared.disk"
"""The DescribeConfigs key that warns if the backup is on the same disk as the broker's data.

Its value is the log directory that shares a disk with the backup. The entry is absent if the broker knows of no such
directory.
"""


class BackupReason(StrEnum):
    """The prefixes of the `reason` text in a broker's backup status. Tools recognize a reason by its prefix."""

    AWAITS_CHOSEN_RECORDS = "it may still lack the chosen replica's records of"
