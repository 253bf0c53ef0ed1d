"""A cluster with ZooKeeper, and the nodes that take its place: on the same ports, with the same log directories."""

from __future__ import annotations

import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path

from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.apache_kafka import ApacheKafka
from tests.support.node import ROOT, NodeWithFile
from tests.support.ports import free_ports
from tests.support.waiting import wait_until
from tests.support.wire import ask
from tests.support.zookeeper import ZooKeeperServer
from zookeeper.migration.connection import ZooKeeper
from zookeeper.migration.state import problem_with_running

COMMAND_DEADLINE_S = 120
BROKERS = (1, 2, 3, 4)
CONTROLLERS = 3
MISTAKE_S = 5
"""Long enough for a controller to have elected a leader."""
METADATA_VERSION = 5
"""Supported by all releases."""
OLD_PROPERTIES = {
    "offsets.topic.replication.factor": "3",
    "transaction.state.log.replication.factor": "3",
    "transaction.state.log.min.isr": "2",
    "share.coordinator.state.topic.replication.factor": "",
    "share.coordinator.state.topic.min.isr": "",
    "authorizer.class.name": "kafka.security.authorizer.AclAuthorizer",
    "super.users": "User:ANONYMOUS",
    "allow.everyone.if.no.acl.found": "true",
    "password.encoder.secret": "secret of the passwords",
    "auto.create.topics.enable": "false",
}


def _metadata(broker: ApacheKafka) -> MetadataResponse:
    return ask(broker.bootstrap, MetadataRequest(topics=None), METADATA_VERSION, MetadataResponse)


class OldCluster:
    def __init__(
        self,
        directory: Path,
        version: str,
        properties: Mapping[str, str] | None = None,
        *,
        brokers: tuple[int, ...] = BROKERS,
        chroot: str = "/kafka",
    ) -> None:
        self.directory = directory
        self.version = version
        self.zookeeper = ZooKeeperServer(directory / "zookeeper")
        self.address = self.zookeeper.address + chroot
        self.brokers = [
            ApacheKafka(
                directory / f"broker{each}",
                version=version,
                heap="256m",
                node_id=each,
                properties={**OLD_PROPERTIES, **(properties or {})},
            )
            for each in brokers
        ]
        for broker in self.brokers:
            broker.use_zookeeper(self.address)
        self.controller_ports = free_ports(len(brokers))
        self.nodes: list[NodeWithFile] = []

    @property
    def bootstrap(self) -> str:
        return ",".join(broker.bootstrap for broker in self.brokers)

    @property
    def configs(self) -> list[str]:
        return [str(broker.write_properties()) for broker in self.brokers]

    def start_old(self) -> None:
        for broker in self.brokers:
            broker.spawn()
        for broker in self.brokers:
            broker.await_ready()
        # A broker knows no brokers until the controller has told it, and librdkafka takes that response for an error.
        count = len(self.brokers)
        wait_until(lambda: all(len(_metadata(each).brokers) == count for each in self.brokers), "all brokers")

    def stop_old(self) -> None:
        for broker in self.brokers:
            broker.stop()

    def kill_old(self) -> None:
        """Ends all brokers at once, and waits until ZooKeeper has noticed."""
        for broker in self.brokers:
            broker.kill()
        with ZooKeeper(self.address) as zookeeper:
            wait_until(lambda: problem_with_running(zookeeper.read_standing()) is None, "the end of their sessions")

    def start_one_by_mistake(self) -> None:
        """Starts an old broker after the migration. Raises AssertionError if it leads any partition."""
        broker = self.brokers[0]
        try:
            broker.start()
            time.sleep(MISTAKE_S)
            assert all(each.leader_id < 0 for topic in _metadata(broker).topics for each in topic.partitions)
        finally:
            self.kill_old()

    def migrate(self, *flags: str, configs: list[str] | None = None) -> subprocess.CompletedProcess[str]:
        """`barnabas migrate zookeeper`, with the files of all brokers."""
        line = [sys.executable, "-m", "barnabas", "migrate", "zookeeper", self.address, *flags]
        line += ["--config", *(self.configs if configs is None else configs)]
        return subprocess.run(line, cwd=ROOT, capture_output=True, text=True, timeout=COMMAND_DEADLINE_S, check=False)

    def take_over(self, directory: Path) -> str:
        """Writes the new files, and creates the nodes. Returns the command's output."""
        done = self.migrate("--out", str(directory), "--controllers", self.controllers)
        assert done.returncode == 0, done.stdout + done.stderr
        self.nodes = [
            NodeWithFile(self.directory / f"node{broker.node_id}", directory / f"node-{broker.node_id}.properties")
            for broker in self.brokers
        ]
        return done.stdout

    @property
    def controllers(self) -> str:
        ports = [*zip(self.brokers, self.controller_ports, strict=True)][:CONTROLLERS]
        return ",".join(f"{broker.node_id}@127.0.0.1:{port}" for broker, port in ports)

    def start_new(self) -> None:
        environment = {"KAFKA_OPTS": ""}
        for node in self.nodes:
            node.spawn(environment)
        for node in self.nodes:
            node.await_ready()

    def stop_new(self) -> None:
        for node in self.nodes:
            assert node.stop() == 0, node.log_text()[-4000:]

    def undo(self, *flags: str) -> subprocess.CompletedProcess[str]:
        files = [str(node.properties_file) for node in self.nodes]
        return self.migrate("--undo", *flags, configs=[*files, *self.configs])

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()
        for broker in self.brokers:
            broker.kill()
        self.zookeeper.kill()
