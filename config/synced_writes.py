"""The setting with which a node syncs each write.

`serve` supplies the value 1 whenever the key is absent. The key's own default stays Apache Kafka's, because readers of
other nodes' settings and of backups assume that default where the key is missing.
"""

from typing import Final

FLUSH_MESSAGES: Final = "log.flush.interval.messages"
NEVER: Final = str(2**63 - 1)
"""The value that turns synced writes off."""
