"""Nodes of Barnabas or of Apache Kafka, started from the same properties, with defaults otherwise."""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path

from bench.servers import LASTING_COMPILERS
from tests.support import cluster
from tests.support.apache_kafka import MEASURED
from tests.support.kafka_peer import kafka_libs
from tests.support.launcher import ROOT, ServerProcess, is_listening
from tests.support.netns import Network

JVM = ("-Xms512m", "-Xmx512m", *MEASURED, LASTING_COMPILERS)
SERVERS = ("barnabas", "kafka")
PROPERTIES = {
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "group.initial.rebalance.delay.ms": "0",
}


class Node(cluster.ClusterNode):
    cluster: Cluster
    deadline_s = 120.0
    poll_s = 0.02
    stop = ServerProcess.stop  # A fault may cause any exit code.

    @property
    def disk(self) -> Path:
        """The folder for a file system of its own. The node's log stays outside."""
        return self.cluster.directory / f"disk{self.id}"

    @property
    def is_running(self) -> bool:
        return self.process is not None

    def format(self, *flags: str) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)
        self.data = (self.disk if self.disk.is_mount() else self.directory) / "data"
        if self.is_kafka:
            self.storage_tool = self.kafka_command("kafka.tools.StorageTool")
        super().format(*flags)

    def kafka_command(self, main_class: str = "kafka.Kafka") -> list[str]:
        return ["java", *self.cluster.jvm, "-cp", f"{kafka_libs()}/*", main_class]

    def is_ready(self) -> bool:
        return is_listening(self.host, self.port)

    def forget_if_ended(self) -> None:
        if self.process is not None and self.process.poll() is not None:
            self.process = None


class Cluster(cluster.Cluster):
    """With `network`, each node is a separate host. Otherwise all are on loopback."""

    node_class = Node
    defaults = PROPERTIES

    def __init__(
        self,
        name: str,
        directory: Path,
        network: Network | None = None,
        *,
        jvm: Sequence[str] = JVM,
        properties: Mapping[str, str] | None = None,
        roles: Sequence[str] = (cluster.COMBINED,) * 3,
        checkout: Path = ROOT,
    ) -> None:
        """`name` is one of SERVERS."""
        if name not in SERVERS:
            raise ValueError(f"{name} is not one of {', '.join(SERVERS)}")
        super().__init__(directory, roles, properties=properties, network=network)
        self.name = name
        self.jvm = jvm
        for node in self.nodes.values():
            node.is_kafka = name == "kafka"
            node.checkout = checkout

    @property
    def replicas(self) -> int:
        return len(self.nodes)

    @property
    def data(self) -> Path:
        return self.nodes[1].data

    @property
    def pids(self) -> list[int]:
        return [node.pid for node in self.nodes.values()]

    def stop(self) -> None:
        for node in self.nodes.values():
            node.stop()
