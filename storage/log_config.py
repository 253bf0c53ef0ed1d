"""The settings that the storage layer uses for one log. They are plain values, already resolved and validated.

The broker builds a `LogConfig` from the topic's overrides and the broker's defaults, and builds a new one when either
changes; storage knows no configuration files. Names and defaults are those of Kafka's topic configurations
(`org.apache.kafka.storage.internals.log.LogConfig`). As in Kafka, -1 means no limit.
"""

from __future__ import annotations

from typing import Final

import msgspec

UNLIMITED: Final = 2**63 - 1


class LogConfig(msgspec.Struct, frozen=True, kw_only=True):
    segment_bytes: int = 1_073_741_824
    segment_ms: int = 604_800_000
    segment_jitter_ms: int = 0
    segment_index_bytes: int = 10_485_760
    index_interval_bytes: int = 4096
    flush_messages: int = UNLIMITED
    flush_ms: int = UNLIMITED
    retention_bytes: int = -1
    retention_ms: int = 604_800_000
    file_delete_delay_ms: int = 60_000
    is_compacted: bool = False
    """Whether cleanup.policy has `compact`."""
    deletes_old_segments: bool = True
    """Whether cleanup.policy has `delete`."""
    is_tiered: bool = False
    """Whether remote.storage.enable is set. The oldest segments may then exist only in remote storage.

    A tiered log's start offset and leader epochs must be changed with care. The leader uses them to find the remote
    segments. It deletes every remote segment that lies before the log start offset or before the first epoch.
    """
    has_remote_store: bool = False
    """Whether this node can use remote storage.

    A node that cannot use remote storage may still host a tiered log. The node must then not advance the log start
    offset, drop leader epochs, or delete segments for retention.
    """
    local_retention_bytes: int = -1
    local_retention_ms: int = 604_800_000
    is_copy_disabled: bool = False
    copy_lag_bytes: int = -1
    copy_lag_ms: int = 0
    """The age at which a closed segment is copied to remote storage.

    A segment is copied earlier if the segments after it add up to `copy_lag_bytes`. Each of the two settings can be
    turned off with -1.
    """
    delete_retention_ms: int = 86_400_000
    min_compaction_lag_ms: int = 0
    max_compaction_lag_ms: int = UNLIMITED
    min_cleanable_dirty_ratio: float = 0.5
    max_message_bytes: int = 1_048_588
    producer_id_expiration_ms: int = 86_400_000
    """The broker's producer.id.expiration.ms."""
    transaction_verification_enabled: bool = True
    """The broker's transaction.partition.verification.enable."""

    @property
    def is_start_frozen(self) -> bool:
        return self.is_tiered and not self.has_remote_store

    @property
    def longest_segment_ms(self) -> int:
        """The maximum age of the active segment. Records in the active segment cannot be compacted, so
        max.compaction.lag.ms limits this age too.
        """
        return min(self.segment_ms, self.max_compaction_lag_ms) if self.is_compacted else self.segment_ms

    @property
    def offset_index_entries_max(self) -> int:
        return self.segment_index_bytes // 8

    @property
    def time_index_entries_max(self) -> int:
        """The number of time index entries at which the segment rolls.

        One slot is reserved for the entry that the roll writes.
        """
        return self.segment_index_bytes // 12 - 1
