"""Records the znodes of a small Apache Kafka cluster, for tests/unit/zookeeper/migration.

python -m tests.features.zookeeper.record 3.6.2
"""

from __future__ import annotations

import json
import sys
import tempfile
from pathlib import Path
from typing import Final

from tests.features.zookeeper import content
from tests.features.zookeeper.clusters import OldCluster
from tests.support.kafka_tools import KafkaTools, kafka_tools
from tests.unit.zookeeper.migration.trees import KEPT
from zookeeper.migration.connection import ZooKeeper

SASL: Final = {
    "listener.name.login.plain.sasl.jaas.config": (
        "org.apache.kafka.common.security.plain.PlainLoginModule required "
        'username="admin" password="of admin" user_admin="of admin" user_alice="of alice";'
    ),
    "sasl.enabled.mechanisms": "PLAIN",
    "delegation.token.master.key": "key of the tokens",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT",
}
"""Only authenticated users get delegation tokens."""


def record(version: str) -> Path:
    with tempfile.TemporaryDirectory() as name, kafka_tools() as tools:
        cluster = OldCluster(Path(name), version, brokers=(1, 2))
        try:
            cluster.zookeeper.start()
            for broker in cluster.brokers:
                listeners = f"PLAINTEXT://{broker.bootstrap},LOGIN://127.0.0.1:{broker.controller_port}"
                broker.properties |= {
                    **SASL,
                    "listeners": listeners,
                    "advertised.listeners": listeners,
                    "offsets.topic.replication.factor": "2",
                    "offsets.topic.num.partitions": "2",
                    "transaction.state.log.replication.factor": "2",
                    "transaction.state.log.num.partitions": "2",
                }
            cluster.start_old()
            content.fill(cluster.bootstrap, tools, replication=2)
            _make_token(Path(name), f"127.0.0.1:{cluster.brokers[0].controller_port}", tools)
            secret = "--entity-type brokers --entity-name 2"
            content.configure(cluster.bootstrap, tools, secret, "listener.name.login.ssl.key.password=of-the-key")
            cluster.stop_old()
            with ZooKeeper(cluster.address) as zookeeper:
                tree = zookeeper.read()
        finally:
            cluster.kill()
    nodes = {path: [node.data.decode(), *node[1:]] for path, node in sorted(tree.nodes.items())}
    path = KEPT / f"kafka-{version}.json"
    path.write_text(json.dumps(nodes, indent=0) + "\n")
    return path


def _make_token(directory: Path, server: str, tools: KafkaTools) -> None:
    file = directory / "login.properties"
    file.write_text(
        "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config="
        "org.apache.kafka.common.security.plain.PlainLoginModule required "
        'username="alice" password="of alice";\n'
    )
    line = f"--bootstrap-server {server} --command-config {file} --create --max-life-time-period -1"
    done = tools.run(
        "org.apache.kafka.tools.DelegationTokenCommand", [*line.split(), "--renewer-principal", "User:bob"]
    )
    assert done.code == 0, done.text


if __name__ == "__main__":
    for each in sys.argv[1:]:
        sys.stdout.write(f"{record(each)}\n")
