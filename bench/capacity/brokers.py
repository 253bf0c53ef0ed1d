"""The brokers under measurement: a checkout of Barnabas or Apache Kafka, started from the same properties."""

from __future__ import annotations

import os
import ssl
from collections.abc import Mapping, Sequence, Set
from contextlib import suppress
from enum import Enum, auto
from functools import cached_property
from pathlib import Path
from typing import Final

from bench.servers import (
    LASTING_COMPILERS,
    UNSYNCED_TRANSACTIONS,
    answers,
    cpu_clock_s,
    find_compilers,
    is_compiler,
    thread_cpu_s,
    threads_of,
)
from tests.support.apache_kafka import LOGS_ERRORS, MEASURED
from tests.support.certificates import Authority
from tests.support.kafka_peer import QUICK, kafka_libs, logger_jar
from tests.support.key_stores import key_store, properties_of
from tests.support.launcher import BARNABAS, ServerProcess, choose_unsynced_flags
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

PROPERTIES: Final = {
    "controller.listener.names": "CONTROLLER",
    "inter.broker.listener.name": "PLAINTEXT",
    "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": "SCRAM-SHA-256",
    "listener.name.sasl.scram-sha-256.sasl.jaas.config": (
        "org.apache.kafka.common.security.scram.ScramLoginModule required;"
    ),
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "3",
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.num.partitions": "3",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.num.partitions": "3",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    # A row writes gigabytes, which must be gone before the next row. Kafka polls at the delete delay, so 0 would
    # cost it CPU time.
    "log.initial.task.delay.ms": "1000",
    "log.segment.delete.delay.ms": "1000",
}
MANY_LOGS: Final = 100


class Syncs(Enum):
    NONE = auto()
    EVERY_WRITE = auto()
    DEFAULT = auto()
    """Whatever the broker does without a setting or a flag."""


_SYNC_PROPERTIES: Final[Mapping[Syncs, Mapping[str, str]]] = {
    Syncs.NONE: UNSYNCED_TRANSACTIONS,
    Syncs.EVERY_WRITE: {"log.flush.interval.messages": "1"},
    Syncs.DEFAULT: {},
}


class Process(ServerProcess):
    """A server process, with its CPU time and its cores."""

    def pin(self, cores: Set[int], compiler_cores: Set[int]) -> None:
        for thread in threads_of(self.pid):
            with suppress(FileNotFoundError, ProcessLookupError):
                os.sched_setaffinity(int(thread.name), compiler_cores if is_compiler(thread) else cores)

    def cpu_s(self) -> float:
        """Includes all threads but a JVM's compilers."""
        return cpu_clock_s(self.pid) - self.compiler_cpu_s()

    def compiler_cpu_s(self) -> float:
        return sum(map(thread_cpu_s, self._compilers))

    @cached_property
    def _compilers(self) -> list[Path]:
        return find_compilers(self.pid)


class _Node(Process):
    deadline_s = 180.0
    poll_s = 0.05

    def __init__(
        self, directory: Path, checkout: Path | None, properties: Mapping[str, str], port: int, serve: Sequence[str]
    ) -> None:
        super().__init__(directory)
        self._properties, self._port = properties, port
        if checkout is None:
            class_path = ["-cp", f"{logger_jar()}:{kafka_libs()}/*"]
            self.storage_tool = ["java", *QUICK, *class_path, "kafka.tools.StorageTool"]
            options = ["-Xms1g", "-Xmx1g", *MEASURED, *LOGS_ERRORS, LASTING_COMPILERS]
            self._serve = ["java", *options, *class_path, "kafka.Kafka"]
        else:
            self.checkout, self.storage_tool = checkout, BARNABAS
            self._serve = [*serve]

    def settings(self) -> dict[str, str]:
        return {**self._properties, "log.dirs": str(self.data)}

    def command(self) -> list[str]:
        return [*self._serve, str(self.properties_file)]

    def is_ready(self) -> bool:
        return answers(f"127.0.0.1:{self._port}")


class Broker:
    """Node 1 is broker and controller, and serves all requests. Followers are added for the rows that need them."""

    def __init__(
        self,
        name: str,
        directory: Path,
        checkout: Path | None,
        *,
        syncs: Syncs = Syncs.NONE,
        program: Sequence[str] = BARNABAS,
    ) -> None:
        """Runs the Barnabas in `checkout`, or Apache Kafka if there is none.

        `program` is the command that serves Barnabas.
        """
        self.name = name
        self.is_jvm = checkout is None
        self.nodes: list[Process] = []
        self.port, self.tls_port, self.sasl_port, self._controller_port = free_ports(4)
        self._directory = directory
        self._checkout = checkout
        flags = [] if checkout is None or syncs is Syncs.DEFAULT else choose_unsynced_flags(checkout)
        self._serve = [*program, "serve", "--no-environment", *flags]
        self._guarantees = _SYNC_PROPERTIES[syncs]
        directory.mkdir(parents=True)
        (directory / "key.p12").write_bytes(key_store(Authority().issue()))

    def tls_context(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        return context

    def launch(self) -> None:
        listeners = {"PLAINTEXT": self.port, "SSL": self.tls_port, "SASL": self.sasl_port}
        self._launch("broker,controller", {**listeners, "CONTROLLER": self._controller_port}, "--standalone")

    def launch_follower(self) -> None:
        self._launch("broker", {"PLAINTEXT": free_ports(1)[0]}, "--no-initial-controllers")

    def _launch(self, roles: str, ports: dict[str, int], format_flag: str) -> None:
        node_id = len(self.nodes) + 1
        listeners = ",".join(f"{name}://127.0.0.1:{port}" for name, port in ports.items())
        properties = {
            **PROPERTIES,
            **self._guarantees,
            **properties_of(self._directory, "key.p12", None),
            "process.roles": roles,
            "node.id": str(node_id),
            "listeners": listeners,
            "advertised.listeners": listeners,
            "controller.quorum.bootstrap.servers": f"127.0.0.1:{self._controller_port}",
        }
        node = _Node(self._directory / f"node{node_id}", self._checkout, properties, ports["PLAINTEXT"], self._serve)
        node.format(format_flag)
        node.spawn()
        self.nodes.append(node)

    def wait_until_ready(self) -> None:
        for node in self.nodes:
            node.await_ready()

    def clear_deleted_logs(self) -> None:
        """Keeps the removal of one row's files out of the CPU time of the next row.

        Barnabas removes files only every five seconds. So this empties them, and waits only if there are many.
        """

        def find_logs() -> list[Path]:
            return [log for node in self.nodes for log in node.data.glob("*-delete")]

        for log in find_logs():
            with suppress(FileNotFoundError):
                for segment in log.glob("*.log"):
                    os.truncate(segment, 0)
        wait_until(lambda: len(find_logs()) < MANY_LOGS, "the deleted logs are removed")

    def close(self) -> None:
        for node in self.nodes:
            node.kill()
