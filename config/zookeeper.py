"""Recognizes the settings of ZooKeeper-based Apache Kafka (3.9 and earlier), and explains what to do about them."""

from __future__ import annotations

from collections.abc import Iterable

MIGRATED_CLUSTER = "barnabas.migrated.cluster"
MIGRATED_METADATA = "barnabas.migrated.metadata"
COMPATIBLE_RELEASE = "barnabas.compatible.release"
"""The setting that names the Apache Kafka release to which a migrated cluster can still be rolled back.

See `barnabas migrate zookeeper`.
"""

MIGRATION = "`barnabas migrate zookeeper` takes over a cluster of Apache Kafka 2.1 to 3.9 (see its --help)"

CONNECT = "zookeeper.connect"
ONLY_FOR_SERVE = (
    f"{CONNECT} is set, and process.roles is not: only `barnabas serve` without --processes takes such settings. The "
    "node then finds its cluster in ZooKeeper, and formats its directories itself. To keep Apache Kafka's data: "
    f"{MIGRATION}"
)

_PREFIXES = ("zookeeper.", "zk.")
# Of Kafka 0.7: "brokerid" became broker.id, and the others are gone.
_OLDEST = frozenset({"brokerid", "enable.zookeeper", "hostname", "topic.partition.count.map"})


def zookeeper_keys(names: Iterable[str]) -> list[str]:
    """Returns the settings in `names` that apply only to a ZooKeeper-based broker."""
    return sorted(name for name in names if name.startswith(_PREFIXES) or name in _OLDEST)


def why_no_zookeeper(names: Iterable[str]) -> str:
    """Returns the error message for a configuration that has ZooKeeper settings (`names`), but neither process.roles
    nor zookeeper.connect.
    """
    return (
        f"{', '.join(names)}: only a broker with ZooKeeper has such keys, and {CONNECT} is not set. Set it, or set in "
        "place of these keys and of broker.id: process.roles=broker,controller, node.id=1, "
        "controller.listener.names=CONTROLLER, listeners=PLAINTEXT://:9092,CONTROLLER://:9093 and "
        f"controller.quorum.bootstrap.servers=localhost:9093. To keep a ZooKeeper-based cluster's data: {MIGRATION}"
    )
