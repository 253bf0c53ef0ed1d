"""The topics in which a cluster keeps its own state.

The table `INTERNAL_TOPICS` decides which of these topics:

- are skipped by name patterns such as `*`;
- may use the disk reserve;
- need `--force` for a setting that can lose their entries;
- have their replicas checked by `doctor`;
- are listed in the manual.

Counterpart: Topic.INTERNAL_TOPICS, which has only the first three topics of the table.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, SHARE_STATE_TOPIC, TRANSACTION_STATE_TOPIC

REMOTE_LOG_METADATA_TOPIC: Final = "__remote_log_metadata"
MIGRATIONS_TOPIC: Final = "__barnabas_migrations"
REPLAYS_TOPIC: Final = "_barnabas_replays"
REPLAYS_SUFFIX: Final = "-barnabas-replays"
REGISTRY_GROUP_ID: Final = "schema-registry"
SCHEMAS_TOPIC: Final = "_schemas"
SCHEMAS_PRODUCER_ID: Final = 1 << 62
"""The producer id with which all schema registries write to the schemas topic.

Sharing the id keeps a registry from writing on the basis of outdated state. If two registries write at once, both use
the same sequence number, and the broker appends only the first batch.

The id cannot collide with another producer's, because a cluster assigns ids from 0 upwards and never gets this far.
"""


class InternalTopic(NamedTuple):
    users: str
    replication_key: str
    loss: str
    """A sentence that tells the user what happens if the topic's records are lost."""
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
    MIGRATIONS_TOPIC: InternalTopic(
        "migrations",
        "offsets.topic.replication.factor",
        "`barnabas migrate topics` would forget which topics are finished, and could copy old records into them again.",
    ),
}

COORDINATOR_TOPICS: Final = frozenset({GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC, SHARE_STATE_TOPIC})
"""The topics that Kafka's protocol marks as internal. Topic lists omit them, and clients cannot write to them."""
FIXED_SIZE_TOPICS: Final = COORDINATOR_TOPICS | {REMOTE_LOG_METADATA_TOPIC}
"""The internal topics whose partition count must never change.

A record's partition is a hash modulo the partition count. If the count changed, existing records would be looked for in
the wrong partition. Apache Kafka does not prevent such a change.
"""


def is_hidden_from(pattern: str, topic: str) -> bool:
    """Whether a pattern such as `*` must skip this topic, because the topic is internal.

    A pattern matches an internal topic only if it spells out the leading underscores of the topic's name. For example,
    `__consumer_offsets` matches `__*`, but not `*` or `_*`.
    """
    return topic in INTERNAL_TOPICS and not pattern.startswith(topic[: len(topic) - len(topic.lstrip("_"))])
