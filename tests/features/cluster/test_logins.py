"""Nodes authenticate to each other repeatedly: controllers with PLAIN, brokers with SCRAM."""

from __future__ import annotations

import time
from pathlib import Path

import pytest
from confluent_kafka import KafkaError, KafkaException, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.support.cluster import COMBINED, Cluster, running_cluster
from tests.support.librdkafka import cluster_of
from tests.support.waiting import DEADLINE_S, wait_until

PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule"
SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule"
SESSION_MS = 2_000
PROPERTIES = {
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
    "listener.name.plaintext.sasl.enabled.mechanisms": "SCRAM-SHA-512",
    "listener.name.plaintext.scram-sha-512.sasl.jaas.config": f'{SCRAM} required username="broker" password="b";',
    "listener.name.plaintext.connections.max.reauth.ms": str(SESSION_MS),
    "listener.name.controller.sasl.enabled.mechanisms": "PLAIN",
    "listener.name.controller.plain.sasl.jaas.config": f'{PLAIN} required username="node" password="n" user_node="n";',
    "listener.name.controller.connections.max.reauth.ms": str(SESSION_MS),
    "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
    "sasl.mechanism.controller.protocol": "PLAIN",
    "default.replication.factor": "3",
    "min.insync.replicas": "3",
}
USERS = ["SCRAM-SHA-512=[name=broker,password=b]", "SCRAM-SHA-512=[name=alice,password=a]"]


def client(cluster: Cluster, password: str = "a") -> dict[str, str | int | float | bool]:
    return {
        "bootstrap.servers": cluster.bootstrap,
        "security.protocol": "sasl_plaintext",
        "sasl.mechanism": "SCRAM-SHA-512",
        "sasl.username": "alice",
        "sasl.password": password,
    }


@pytest.mark.extended
def test_nodes_authenticate_to_each_other(tmp_path: Path) -> None:
    with running_cluster(Cluster(tmp_path, [COMBINED] * 3, PROPERTIES, users=USERS)) as cluster:
        admin = AdminClient(client(cluster))
        wait_until(lambda: len(cluster_of(admin).brokers) == 3, "all brokers are there")
        admin.create_topics([NewTopic("t", 3, 3)])["t"].result(DEADLINE_S)
        producer = Producer({**client(cluster), "acks": "all", "linger.ms": 0})
        delivered: list[KafkaError | None] = []
        # Sessions end several times meanwhile, between the nodes and for this client. On a busy machine a renewal may
        # be late, so test_node_sessions.py checks in virtual time that none is.
        end_s, sent = time.monotonic() + 2.5 * SESSION_MS / 1000, 0
        while time.monotonic() < end_s:
            producer.produce("t", str(sent), on_delivery=lambda error, _: delivered.append(error))
            sent += 1
            time.sleep(0.05)
        assert producer.flush(DEADLINE_S) == 0
        assert delivered == [None] * sent
        with pytest.raises(KafkaException):
            AdminClient(client(cluster, "wrong")).list_topics(timeout=2)
        logs = [node.log_text() for node in cluster.nodes.values()]
        for text in logs:
            assert "password" not in text.replace("or a wrong password", "")
        audited = [line for text in logs for line in text.splitlines() if "action=create-topic topic=t " in line]
        assert len(audited) == 1 and "principal=User:alice address=127." in audited[0]
