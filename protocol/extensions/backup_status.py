"""The state of the backup, which a broker reports as read-only entries of DescribeConfigs for itself."""

from typing import Final

BACKUP_STATUS_PREFIX: Final = "barnabas.backup.status."
SHARED_DISK_KEY: Final = "barnabas.backup.status.shared.disk"
"""A log directory of this broker that is on the same disk as the backup. The entry is absent if none is known."""
AWAITS_CHOSEN_RECORDS: Final = "it may still lack the chosen replica's records of"
"""Begins the reason of the state `incomplete` after `barnabas cluster keep-replica`."""
