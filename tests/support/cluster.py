"""Clusters of real `barnabas serve` processes: three combined nodes, or controllers and brokers apart."""

from __future__ import annotations

import signal
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from protocol.ids import uuid_to_string
from tests.support.files_check import assert_sound
from tests.support.kafka_peer import java_command, logger_jar
from tests.support.launcher import ServerProcess, choose_unsynced_flags
from tests.support.netns import Network
from tests.support.ports import free_ports
from tests.support.raft_simulation import directory_id

COMBINED, CONTROLLER, BROKER = "broker,controller", "controller", "broker"

# Elections are quick, and a killed node is noticed at once. A slow one keeps its roles. The fetch timeout cannot be
# much longer, because it is also the interval at which voters report new addresses.
CLUSTER_PROPERTIES = {
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "3",
    "controller.quorum.election.timeout.ms": "500",
    "controller.quorum.fetch.timeout.ms": "5000",
    "controller.quorum.election.backoff.max.ms": "200",
}
QUICK_FAILOVER = {
    "controller.quorum.fetch.timeout.ms": "1000",
    "broker.session.timeout.ms": "3000",
    "broker.heartbeat.interval.ms": "500",
}
"""For a test that waits until a silent node is replaced. It must also pass if a slow node is replaced."""
AUTO_JOIN = {"controller.quorum.auto.join.enable": "true", "controller.quorum.fetch.timeout.ms": "1000"}
"""A controller asks for its vote only after one fetch timeout."""


class ClusterNode(ServerProcess):
    """A process with a properties file of its own; it is addressed by its id."""

    def __init__(self, cluster: Cluster, node_id: int, roles: str, extra: Mapping[str, str]) -> None:
        super().__init__(cluster.directory / f"node{node_id}")
        self.cluster = cluster
        self.id = node_id
        self.roles = roles
        self.port, self.controller_port = free_ports(2)
        self.extra = dict(extra)
        self.flags: Sequence[str] = ()  # of `serve`
        self.module = "barnabas"
        self.is_kafka = False
        """Whether Apache Kafka runs on this node's files."""

    @property
    def is_controller(self) -> bool:
        return CONTROLLER in self.roles

    @property
    def is_broker(self) -> bool:
        return BROKER in self.roles

    @property
    def host(self) -> str:
        return "127.0.0.1" if self.cluster.network is None else self.cluster.network.address(self.id)

    @property
    def bootstrap(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def controller_address(self) -> str:
        return f"{self.host}:{self.controller_port}"

    def settings(self) -> dict[str, str]:
        listeners = [f"PLAINTEXT://{self.bootstrap}"] if self.is_broker else []
        listeners += [f"CONTROLLER://{self.controller_address}"] if self.is_controller else []
        return {
            "process.roles": self.roles,
            "node.id": str(self.id),
            "listeners": ",".join(listeners),
            "controller.listener.names": "CONTROLLER",
            "log.dirs": str(self.data),
            **self.cluster.quorum_settings(),
            **self.cluster.defaults,
            **self.cluster.properties,
            **self.extra,
        }

    has_default_syncs = False
    """Whether it syncs as a user's node does. Otherwise it syncs only if a setting asks for that."""

    def kafka_command(self) -> list[str]:
        return java_command("kafka.Kafka", first=[logger_jar()], heap="512m", with_programs=False)

    def command(self) -> list[str]:
        on_host = [] if self.cluster.network is None else self.cluster.network.run_in(self.id)
        unsynced = [] if self.has_default_syncs or "--durable" in self.flags else choose_unsynced_flags(self.checkout)
        serve = [sys.executable, "-m", self.module, "serve", "--no-environment", *unsynced, *self.flags]
        return [*on_host, *(self.kafka_command() if self.is_kafka else serve), str(self.properties_file)]

    launch = ServerProcess.spawn

    def stop(self) -> int:
        code = super().stop()
        assert code == (128 + signal.SIGTERM if self.is_kafka else 0), (
            f"node {self.id}: exit code {code}\n{self.log_text()[-4000:]}"
        )
        return code

    def check_files(self) -> None:
        """As `barnabas fsck` does, while the node does not run."""
        assert self.process is None
        assert_sound(self.data)


class Cluster:
    """`roles` lists the roles of nodes 1, 2, ..., or maps ids to roles. With `is_static`, the voters are in
    controller.quorum.voters; otherwise the first format names them. With `network`, each node runs on the host with its
    id; otherwise all are on loopback."""

    node_class = ClusterNode
    defaults: Mapping[str, str] = CLUSTER_PROPERTIES

    def __init__(
        self,
        directory: Path,
        roles: Sequence[str] | Mapping[int, str] = (COMBINED, COMBINED, COMBINED),
        properties: Mapping[str, str] | None = None,
        *,
        racks: Sequence[str] = (),
        is_static: bool = False,
        network: Network | None = None,
        users: Sequence[str] = (),
    ) -> None:
        """`users` are the cluster's initial SCRAM users, in the syntax of `format --add-scram`."""
        self.users = users
        self.directory = directory
        self.network = network
        self.properties = dict(properties or {})
        self.is_static = is_static
        self.nodes: dict[int, ClusterNode] = {}
        by_id = roles if isinstance(roles, Mapping) else dict(enumerate(roles, 1))
        for index, (node_id, of_node) in enumerate(by_id.items()):
            extra = {"broker.rack": racks[index]} if racks and BROKER in of_node else {}
            self.nodes[node_id] = self.node_class(self, node_id, of_node, extra)
        self._first_controllers = [node for node in self.nodes.values() if node.is_controller]

    @property
    def controllers(self) -> list[ClusterNode]:
        return [node for node in self.nodes.values() if node.is_controller]

    @property
    def brokers(self) -> list[ClusterNode]:
        return [node for node in self.nodes.values() if node.is_broker]

    @property
    def running_brokers(self) -> list[ClusterNode]:
        return [node for node in self.brokers if node.process is not None]

    @property
    def bootstrap(self) -> str:
        return ",".join(node.bootstrap for node in self.brokers)

    @property
    def bootstrap_controllers(self) -> str:
        return ",".join(node.controller_address for node in self.controllers)

    def quorum_settings(self) -> dict[str, str]:
        if self.is_static:
            voters = ",".join(f"{node.id}@{node.controller_address}" for node in self._first_controllers)
            return {"controller.quorum.voters": voters}
        return {
            "controller.quorum.bootstrap.servers": ",".join(node.controller_address for node in self._first_controllers)
        }

    def initial_controllers(self) -> str:
        return ",".join(
            f"{node.id}@{node.controller_address}:{uuid_to_string(directory_id(node.id))}"
            for node in self._first_controllers
        )

    def format(self) -> None:
        users = [flag for user in self.users for flag in ("--add-scram", user)]
        for node in self.nodes.values():
            flags = users
            if not self.is_static and node.is_controller:
                flags = ["--initial-controllers", self.initial_controllers(), *users]
            node.format(*flags)

    def spawn(self) -> None:
        for node in self.nodes.values():
            node.spawn()

    def start(self) -> Cluster:
        self.format()
        self.spawn()
        for node in self.nodes.values():
            node.await_ready()
        return self

    def add(self, node_id: int, roles: str, *, extra: Mapping[str, str] | None = None) -> ClusterNode:
        """A node that joins later: formatted, not started."""
        node = self.nodes[node_id] = self.node_class(self, node_id, roles, extra or {})
        node.format(*(("--no-initial-controllers",) if node.is_controller and not self.is_static else ()))
        return node

    def kill(self) -> None:
        for node in self.nodes.values():
            node.kill()


@contextmanager
def running_cluster(cluster: Cluster) -> Iterator[Cluster]:
    try:
        yield cluster.start()
    finally:
        cluster.kill()
