"""An open cluster is secured by the rolling restarts of docs/other-setups/security-by-hand.md, and no client fails."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.admin import (  # type: ignore[attr-defined]
    AclOperation,
    AdminClient,
    NewTopic,
    ResourceType,
)

from tests.features.cluster.secured_soak import READER, WRITER, Users
from tests.features.cluster.test_quorum import admin_of, alive
from tests.support.certificate_files import NAME_RULE, CertificateFolder
from tests.support.cluster import Cluster, ClusterNode, running_cluster
from tests.support.librdkafka import cluster_of
from tests.support.ports import free_ports
from tests.support.secured_cluster import ADMIN, AUTHORIZER, MECHANISM, node_name
from tests.support.waiting import DEADLINE_S, wait_until
from tests.support.workload import RecordedLoad, assert_nothing_lost_or_duplicated, read_values

TOPIC, PARTITIONS = "orders", 3
FIRST_OF_NEW = 10**9
"""The first record value of the clients that use security."""
OPEN = {"PLAINTEXT": "PLAINTEXT", "CONTROLLER": "PLAINTEXT"}
SECURED = {"CLIENTS": "SASL_SSL", "BROKERS": "SSL", "CONTROLLERS": "SSL"}


class Change:
    """The steps of docs/other-setups/security-by-hand.md, node by node."""

    def __init__(self, cluster: Cluster, admin: AdminClient) -> None:
        self.cluster = cluster
        self.admin = admin
        self.authority = CertificateFolder(cluster.directory / "certificates")
        self.addresses: dict[int, dict[str, str]] = {}
        for node in cluster.nodes.values():
            self.authority.issue(node_name(node.id))
            ports = dict(zip(SECURED, free_ports(len(SECURED)), strict=True))
            secured = {name: f"{node.host}:{port}" for name, port in ports.items()}
            self.addresses[node.id] = {"PLAINTEXT": node.bootstrap, "CONTROLLER": node.controller_address, **secured}

    def bootstrap(self, listener: str) -> str:
        return ",".join(of_node[listener] for of_node in self.addresses.values())

    def roll(self, listeners: Mapping[str, str], controllers: str, settings: Mapping[str, str]) -> None:
        """Restarts one node after the other with these listeners, and the settings of a secured node besides."""
        for node in self.cluster.nodes.values():
            node.extra |= {
                "listeners": ",".join(f"{name}://{self.addresses[node.id][name]}" for name in listeners),
                "listener.security.protocol.map": ",".join(
                    f"{name}:{protocol}" for name, protocol in listeners.items()
                ),
                "controller.listener.names": controllers,
                "controller.quorum.bootstrap.servers": self.bootstrap(controllers.split(",")[0]),
                **self.secured(node),
                **settings,
            }
            node.stop()
            node.write_properties()
            node.start()
            self.until_in_sync()

    def secured(self, node: ClusterNode) -> dict[str, str]:
        return {
            "ssl.keystore.type": "PEM",
            "ssl.keystore.location": str(self.authority.directory / f"{node_name(node.id)}.pem"),
            "ssl.truststore.type": "PEM",
            "ssl.truststore.location": str(self.authority.file),
            "listener.name.brokers.ssl.client.auth": "required",
            "listener.name.controllers.ssl.client.auth": "required",
            "ssl.principal.mapping.rules": NAME_RULE,
            "sasl.enabled.mechanisms": MECHANISM,
            "authorizer.class.name": AUTHORIZER,
        }

    def until_in_sync(self) -> None:
        """Waits for all replicas to be in sync, as an operator does during a rolling restart."""

        def is_in_sync() -> bool:
            partitions = cluster_of(self.admin, TOPIC).topics[TOPIC].partitions.values()
            return len(partitions) == PARTITIONS and all(len(each.isrs) == len(self.addresses) for each in partitions)

        wait_until(is_in_sync, "all replicas are in sync")


@pytest.mark.long
def test_an_open_cluster_becomes_a_secured_one(tmp_path: Path) -> None:
    cluster = Cluster(tmp_path)
    with running_cluster(cluster):
        admin = admin_of(*cluster.brokers)
        wait_until(lambda: len(alive(admin)) == len(cluster.nodes), "all brokers are alive")
        admin.create_topics([NewTopic(TOPIC, PARTITIONS, 3, config={"min.insync.replicas": "2"})])[TOPIC].result(
            DEADLINE_S
        )
        old = RecordedLoad(cluster.bootstrap, TOPIC, PARTITIONS).start()
        change = Change(cluster, admin)
        nodes = ";".join(f"User:{node_name(node_id)}" for node_id in cluster.nodes)

        both = OPEN | SECURED
        everyone = {"super.users": f"User:{ADMIN};{nodes};User:ANONYMOUS"}
        change.roll(both, "CONTROLLER,CONTROLLERS", {**everyone, "inter.broker.listener.name": "PLAINTEXT"})
        change.roll(both, "CONTROLLERS,CONTROLLER", {**everyone, "inter.broker.listener.name": "BROKERS"})

        users = Users(change.authority, admin)
        users.add(ADMIN, WRITER, READER)
        users.allow(WRITER, ResourceType.TOPIC, TOPIC, AclOperation.WRITE)
        users.allow(READER, ResourceType.TOPIC, TOPIC, AclOperation.READ)
        users.allow(READER, ResourceType.GROUP, "*", AclOperation.READ)
        door = change.bootstrap("CLIENTS")
        settings: dict[str, Any] = {"first": FIRST_OF_NEW, **users.client(WRITER)}
        new = RecordedLoad(door, TOPIC, PARTITIONS, **settings).start()
        wait_until(lambda: len(new.acknowledged) > 100, "clients have moved")
        old.finish()

        change.admin = AdminClient({"bootstrap.servers": door, "log_level": 2, **users.client(ADMIN)})
        last = {"super.users": f"User:{ADMIN};{nodes}", "inter.broker.listener.name": "BROKERS"}
        change.roll(SECURED, "CONTROLLERS", last)
        wait_until(lambda: len(new.acknowledged) > 200, "clients go on")
        new.finish()

        for load in (old, new):
            assert not load.failures, load.failures[0]
        places = read_values(door, TOPIC, PARTITIONS, users.client(READER))
        for load, values in ((old, range(FIRST_OF_NEW)), (new, range(FIRST_OF_NEW, 2 * FIRST_OF_NEW))):
            assert_nothing_lost_or_duplicated(load, {each: at for each, at in places.items() if each in values})
