"""The settings of the nodes that the programs work on."""

from __future__ import annotations

from tests.kafka.ecosystem.faults import DEADLINE_S

CLEANING = {
    "log.roll.ms": "1000",
    "log.retention.check.interval.ms": "1000",
    "log.cleaner.backoff.ms": "200",
    "log.cleaner.min.cleanable.ratio": "0.01",
    "log.cleaner.delete.retention.ms": str(int(2 * DEADLINE_S * 1000)),
}
"""Cleans compacted topics continuously, internal ones included.

Tombstones are kept for longer than any node is down, because a node that misses them keeps the deleted keys, on Apache
Kafka too.
"""

MISSED_SOON = {"broker.session.timeout.ms": "3000", "broker.heartbeat.interval.ms": "500"}
"""Makes Apache Kafka detect a killed broker before transactions time out, which the programs do not survive."""


def broker_settings(nodes: int = 3) -> dict[str, str]:
    """Everything has three replicas, or as many as there are nodes."""
    replicas, in_sync = str(min(nodes, 3)), str(min(nodes, 2))
    return {
        "default.replication.factor": replicas,
        "offsets.topic.replication.factor": replicas,
        "transaction.state.log.replication.factor": replicas,
        "min.insync.replicas": in_sync,
        "transaction.state.log.min.isr": in_sync,
        "num.partitions": "3",
        "group.min.session.timeout.ms": "1000",
        "group.streams.min.session.timeout.ms": "1000",
        "group.streams.min.heartbeat.interval.ms": "500",
        "transaction.state.log.num.partitions": "3",
        "share.coordinator.state.topic.replication.factor": replicas,
        "share.coordinator.state.topic.min.isr": in_sync,
        "share.coordinator.state.topic.num.partitions": "3",
        "share.coordinator.snapshot.update.records.per.snapshot": "50",
        "share.coordinator.state.topic.prune.interval.ms": "5000",
        "share.coordinator.cold.partition.snapshot.interval.ms": "5000",
    }
