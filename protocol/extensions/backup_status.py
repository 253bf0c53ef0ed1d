"""The state of the backup, which a broker reports as read-only entries of DescribeConfigs for itself."""

from typing import Final

BACKUP_STATUS_PREFIX: Final = "barnabas.backup.status."
