"""The settings of the transaction coordinator, taken from the node's configuration."""

from __future__ import annotations

import msgspec

from config.node_config import NodeConfig


class TransactionSettings(msgspec.Struct, frozen=True, kw_only=True):
    max_timeout_ms: int = 900_000
    abort_interval_ms: int = 10_000
    id_expiration_ms: int = 604_800_000
    expiry_interval_ms: int = 3_600_000
    load_buffer_bytes: int = 5 * 1024 * 1024
    is_two_phase_commit_enabled: bool = False
    is_leader_check_enabled: bool = True
    write_timeout_ms: int = 5_000
    """How long the coordinator waits for its write to be replicated before it responds. After that, the client is told
    to look up the coordinator again.

    Kafka has no such setting: it uses the transaction's timeout.
    """

    @classmethod
    def of_node(cls, config: NodeConfig) -> TransactionSettings:
        return cls(
            max_timeout_ms=config.transaction_max_timeout_ms,
            abort_interval_ms=config.transaction_abort_timed_out_transaction_cleanup_interval_ms,
            id_expiration_ms=config.transactional_id_expiration_ms,
            expiry_interval_ms=config.transaction_remove_expired_transaction_cleanup_interval_ms,
            load_buffer_bytes=config.transaction_state_log_load_buffer_size,
            is_two_phase_commit_enabled=config.transaction_two_phase_commit_enable,
            is_leader_check_enabled=config.barnabas_transaction_leader_check_enable,
        )
