"""The settings with which the coordinators' internal topics are created.

Kafka's defaults need three brokers. Files for small clusters lower `offsets.topic.replication.factor`, but often miss
the keys of the other topics. On Kafka, transactions or share groups then wait forever. Here such a topic follows the
offsets topic.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from config.node_config import NodeConfig
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC

REPLICATION_KEYS: Final = {
    GROUP_METADATA_TOPIC: "offsets.topic.replication.factor",
    TRANSACTION_STATE_TOPIC: "transaction.state.log.replication.factor",
    SHARE_STATE_TOPIC: "share.coordinator.state.topic.replication.factor",
}
_MIN_ISR_KEYS: Final = {
    TRANSACTION_STATE_TOPIC: "transaction.state.log.min.isr",
    SHARE_STATE_TOPIC: "share.coordinator.state.topic.min.isr",
}
_MIN_ISR: Final = "min.insync.replicas"


class InternalTopic(NamedTuple):
    partitions: int
    replication_factor: int
    settings: dict[str, str]


def plan_internal_topic(name: str, config: NodeConfig, registered_brokers: int | None) -> InternalTopic:
    """`registered_brokers` includes fenced ones, so that an outage never lowers a replication factor. It is None while
    it is unknown."""
    topic = _configured_topic(name, config)
    if name == GROUP_METADATA_TOPIC or registered_brokers is None:
        return topic
    offsets_factor = config.offsets_topic_replication_factor
    is_configured = REPLICATION_KEYS[name] in config.original or _MIN_ISR_KEYS[name] in config.original
    if is_configured or max(offsets_factor, registered_brokers) >= topic.replication_factor:
        return topic
    # The offsets topic has no minimum of its own: it uses the cluster's.
    settings = {key: value for key, value in topic.settings.items() if key != _MIN_ISR}
    return InternalTopic(topic.partitions, offsets_factor, settings)


def _configured_topic(name: str, config: NodeConfig) -> InternalTopic:
    if name == GROUP_METADATA_TOPIC:
        settings = {
            "cleanup.policy": "compact",
            "compression.type": "producer",
            "segment.bytes": str(config.offsets_topic_segment_bytes),
        }
        return InternalTopic(config.offsets_topic_num_partitions, config.offsets_topic_replication_factor, settings)
    if name == TRANSACTION_STATE_TOPIC:
        settings = {
            "cleanup.policy": "compact",
            "compression.type": "uncompressed",
            _MIN_ISR: str(config.transaction_state_log_min_isr),
            "segment.bytes": str(config.transaction_state_log_segment_bytes),
            "unclean.leader.election.enable": "false",
        }
        return InternalTopic(
            config.transaction_state_log_num_partitions, config.transaction_state_log_replication_factor, settings
        )
    settings = {
        "cleanup.policy": "delete",
        "compression.type": "producer",
        _MIN_ISR: str(config.share_coordinator_state_topic_min_isr),
        "retention.ms": "-1",
        "segment.bytes": str(config.share_coordinator_state_topic_segment_bytes),
    }
    return InternalTopic(
        config.share_coordinator_state_topic_num_partitions,
        config.share_coordinator_state_topic_replication_factor,
        settings,
    )
