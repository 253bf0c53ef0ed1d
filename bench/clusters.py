"""Three combined nodes of Barnabas or of Apache Kafka, started from the same properties, with defaults otherwise."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from protocol.ids import uuid_to_string
from tests.support.apache_kafka import CLUSTER_ID, MEASURED
from tests.support.kafka_peer import kafka_libs
from tests.support.netns import Network
from tests.support.node import ROOT
from tests.support.ports import free_ports
from tests.support.processes import end_of
from tests.support.raft_simulation import directory_id

JVM = ("-Xms512m", "-Xmx512m", *MEASURED)
START_DEADLINE_S = 120.0
PROPERTIES = {
    "process.roles": "broker,controller",
    "controller.listener.names": "CONTROLLER",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
    "group.initial.rebalance.delay.ms": "0",
}
CommandLine = Callable[[str, Sequence[str], Sequence[str]], list[str]]
"""How `serve` or `format` is called with these arguments, and a JVM with those options."""


def barnabas(job: str, arguments: Sequence[str], jvm: Sequence[str]) -> list[str]:
    flags = ["--no-environment"] if job == "serve" else []
    return [sys.executable, "-m", "broker", job, *flags, *arguments]


def kafka(job: str, arguments: Sequence[str], jvm: Sequence[str]) -> list[str]:
    java = ["java", *jvm, "-cp", f"{kafka_libs()}/*"]
    return [*java, "kafka.Kafka", *arguments] if job == "serve" else [*java, "kafka.tools.StorageTool", job, *arguments]


COMMAND_LINES: dict[str, CommandLine] = {"barnabas": barnabas, "kafka": kafka}


class Node:
    def __init__(self, cluster: Cluster, node_id: int, host: str) -> None:
        self.id = node_id
        self.host = host
        self._cluster = cluster
        self._directory = cluster.directory / f"node{node_id}"
        self.port, self._controller_port = free_ports(2)
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def bootstrap(self) -> str:
        return f"{self.host}:{self.port}"

    @property
    def controller(self) -> str:
        return f"{self.host}:{self._controller_port}"

    @property
    def disk(self) -> Path:
        """The folder for a file system of its own. The node's log stays outside."""
        return self._cluster.directory / f"disk{self.id}"

    @property
    def data(self) -> Path:
        return (self.disk if self.disk.is_mount() else self._directory) / "data"

    @property
    def is_running(self) -> bool:
        return self._process is not None

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def _properties_file(self) -> Path:
        return self._directory / "server.properties"

    def format(self) -> None:
        settings = {
            **PROPERTIES,
            **self._cluster.properties,
            "node.id": str(self.id),
            "listeners": f"PLAINTEXT://{self.bootstrap},CONTROLLER://{self.controller}",
            "controller.quorum.bootstrap.servers": ",".join(node.controller for node in self._cluster.nodes.values()),
            "log.dirs": str(self.data),
        }
        shutil.rmtree(self._directory, ignore_errors=True)
        self._directory.mkdir(parents=True)
        self._properties_file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        voters = self._cluster.initial_controllers
        arguments = ("-t", CLUSTER_ID, "-c", str(self._properties_file), "--initial-controllers", voters)
        line = COMMAND_LINES[self._cluster.name]("format", arguments, self._cluster.jvm)
        subprocess.run(line, cwd=ROOT, check=True, capture_output=True, timeout=START_DEADLINE_S)

    def launch(self) -> None:
        line = COMMAND_LINES[self._cluster.name]("serve", [str(self._properties_file)], self._cluster.jvm)
        with (self._directory / "log").open("ab") as log:
            self._process = subprocess.Popen(
                [*self._cluster.run_in(self.id), *line],
                cwd=ROOT,
                env={**os.environ},
                stdout=log,
                stderr=subprocess.STDOUT,
                stdin=subprocess.DEVNULL,
                start_new_session=True,
            )

    def await_listening(self) -> None:
        deadline = time.monotonic() + START_DEADLINE_S
        while time.monotonic() < deadline:
            assert self._process is not None and self._process.poll() is None, f"node {self.id} of {self._cluster.name}"
            try:
                socket.create_connection((self.host, self.port), timeout=1).close()
                return
            except OSError:
                time.sleep(0.02)
        raise TimeoutError(f"node {self.id} does not listen")

    def send(self, number: signal.Signals) -> None:
        assert self._process is not None
        self._process.send_signal(number)

    def forget_if_ended(self) -> None:
        if self._process is not None and self._process.poll() is not None:
            self._process = None

    def kill(self) -> None:
        self._end(signal.SIGKILL)

    def stop(self) -> None:
        self._end(signal.SIGTERM)

    def _end(self, number: signal.Signals) -> None:
        process, self._process = self._process, None
        if process is None:
            return
        process.send_signal(number)
        end_of(process, START_DEADLINE_S)


class Cluster:
    """With `network`, each node is a separate host. Otherwise all are on loopback."""

    def __init__(
        self,
        name: str,
        directory: Path,
        network: Network | None = None,
        *,
        jvm: Sequence[str] = JVM,
        properties: Mapping[str, str] | None = None,
    ) -> None:
        self.name = name
        self.properties = properties or {}
        self.jvm = jvm
        self.directory = directory
        self.network = network
        ids = (1, 2, 3)
        self.nodes = {each: Node(self, each, "127.0.0.1" if network is None else network.address(each)) for each in ids}

    @property
    def bootstrap(self) -> str:
        return ",".join(node.bootstrap for node in self.nodes.values())

    @property
    def initial_controllers(self) -> str:
        return ",".join(
            f"{node.id}@{node.controller}:{uuid_to_string(directory_id(node.id))}" for node in self.nodes.values()
        )

    def run_in(self, node_id: int) -> list[str]:
        return [] if self.network is None else self.network.run_in(node_id)

    @property
    def replicas(self) -> int:
        return len(self.nodes)

    @property
    def data(self) -> Path:
        return self.nodes[1].data

    @property
    def pids(self) -> list[int]:
        return [node.pid for node in self.nodes.values()]

    def format_anew(self) -> None:
        for node in self.nodes.values():
            node.format()

    def spawn(self) -> None:
        for node in self.nodes.values():
            node.launch()

    def start(self) -> None:
        self.format_anew()
        self.spawn()
        for node in self.nodes.values():
            node.await_listening()

    def stop(self) -> None:
        for node in self.nodes.values():
            node.stop()

    def kill(self) -> None:
        for node in self.nodes.values():
            node.kill()
