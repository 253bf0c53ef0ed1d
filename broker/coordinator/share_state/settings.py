"""The settings of the share coordinator, taken from the node's configuration."""

from __future__ import annotations

from typing import NamedTuple

from config.node_config import NodeConfig


class ShareStateSettings(NamedTuple):
    updates_per_snapshot: int = 500
    prune_interval_ms: int = 300_000
    cold_snapshot_interval_ms: int = 300_000
    write_timeout_ms: int = 5_000
    load_buffer_bytes: int = 5 * 1024 * 1024
    compression: int = 0
    records_between_prunings: int = 50_000
    """How many new records in a `__share_group_state` partition trigger an early pruning. The number is raised if that
    partition holds the state of many share partitions.

    Pruning deletes the partition's obsolete records, and normally runs periodically. Early pruning shortens the
    coordinator's load time, because loading replays the whole log. Kafka has no such limit.
    """

    @classmethod
    def of_node(cls, config: NodeConfig) -> ShareStateSettings:
        return cls(
            updates_per_snapshot=config.share_coordinator_snapshot_update_records_per_snapshot,
            prune_interval_ms=config.share_coordinator_state_topic_prune_interval_ms,
            cold_snapshot_interval_ms=config.share_coordinator_cold_partition_snapshot_interval_ms,
            write_timeout_ms=config.share_coordinator_write_timeout_ms,
            load_buffer_bytes=config.share_coordinator_load_buffer_size,
            compression=config.share_coordinator_state_topic_compression_codec,
        )
