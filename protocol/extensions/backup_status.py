"""The state of the backup, which a broker reports as read-only entries of DescribeConfigs for itself."""

from enum import StrEnum
from typing import Final

BACKUP_STATUS_PREFIX: Final = "barnabas.backup.status."
SHARED_DISK_KEY: Final = "barnabas.backup.status.shared.disk"
"""A log directory of this broker that is on the same disk as the backup. The entry is absent if none is known."""


class BackupReason(StrEnum):
    """The beginnings of those reasons for a state that tools recognize."""

    AWAITS_CHOSEN_RECORDS = "it may still lack the chosen replica's records of"
