"""The topics in which a cluster keeps its own state.

Patterns skip them, they may use the disk reserve, `doctor` checks their replicas, and the manual lists them: all from
this table. Counterpart: Topic.INTERNAL_TOPICS, which has only the first three.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC

REMOTE_LOG_METADATA_TOPIC: Final = "__remote_log_metadata"
REPLAYS_TOPIC: Final = "_barnabas_replays"
REGISTRY_GROUP_ID: Final = "schema-registry"
SCHEMAS_TOPIC: Final = "_schemas"
SCHEMAS_PRODUCER_ID: Final = 1 << 62
"""Registries share this id, and use its sequence for conditional writes. Clusters count producer ids up from 0."""


class InternalTopic(NamedTuple):
    users: str
    replication_key: str
    loss: str
    """What happens without its records."""
    is_compacted: bool = True


INTERNAL_TOPICS: Final = {
    GROUP_METADATA_TOPIC: InternalTopic(
        "consumer groups",
        "offsets.topic.replication.factor",
        "Every group would lose its offsets, and its consumers would read records again or skip them.",
    ),
    TRANSACTION_STATE_TOPIC: InternalTopic(
        "transactions",
        "transaction.state.log.replication.factor",
        "Open transactions would hang, and block every consumer with read_committed.",
    ),
    SHARE_STATE_TOPIC: InternalTopic(
        "share groups",
        "share.coordinator.state.topic.replication.factor",
        "Every queue would forget which records are done.",
        is_compacted=False,
    ),
    REMOTE_LOG_METADATA_TOPIC: InternalTopic(
        "tiered topics",
        "rlmm.config.remote.log.metadata.topic.replication.factor",
        "No record in tiered storage could be read again, and its objects would never be deleted.",
        is_compacted=False,
    ),
    SCHEMAS_TOPIC: InternalTopic(
        "schema registries", "kafkastore.topic.replication.factor", "No record with a schema could be decoded."
    ),
}

COORDINATOR_TOPICS: Final = frozenset({GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC, SHARE_STATE_TOPIC})
"""Kafka's protocol marks only these as internal: lists omit them, and clients cannot write to them."""
FIXED_SIZE_TOPICS: Final = COORDINATOR_TOPICS | {REMOTE_LOG_METADATA_TOPIC}
"""A record's partition is a hash modulo the number of partitions. Apache Kafka lets that number grow nevertheless."""


def is_hidden_from(pattern: str, topic: str) -> bool:
    """Whether a pattern skips the topic: an internal one matches only a pattern that begins with its underscores."""
    return topic in INTERNAL_TOPICS and not pattern.startswith(topic[: len(topic) - len(topic.lstrip("_"))])
