"""Apache Kafka itself as a process on loopback: the oracle for directories, answers and measurements."""

from __future__ import annotations

import fcntl
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.kafka_peer import QUICK, VERSION, class_archive, kafka_libs, logger_jar, programs, use_class_archive
from tests.support.kafka_tools import run_java
from tests.support.launcher import CLUSTER_ID as CLUSTER_ID
from tests.support.launcher import ServerProcess, is_listening
from tests.support.ports import free_ports
from tests.support.waiting import wait_until
from tests.support.wire import ask
from tests.support.zookeeper import SESSION_TIMEOUT_MS

MEASURED = (
    "-server",
    "-XX:+UseG1GC",
    "-XX:MaxGCPauseMillis=20",
    "-XX:InitiatingHeapOccupancyPercent=35",
    "-XX:+ExplicitGCInvokesConcurrent",
)
"""As Kafka's own start script: the measured peer must run with the collector and heap that its users run."""
LOGS_ERRORS = ("-Dorg.slf4j.simpleLogger.defaultLogLevel=error", "-Dorg.slf4j.simpleLogger.log.kafka.server=off")
"""Logs the errors of its threads; the errors of requests are in their responses."""


class ApacheKafka(ServerProcess):
    """A combined broker and controller; `data` may be a directory that another broker wrote."""

    deadline_s = 120.0
    poll_s = 0.02

    def __init__(
        self,
        directory: Path,
        *,
        data: Path | None = None,
        properties: Mapping[str, str] | None = None,
        heap: str = "512m",
        node_id: int = 1,
        jvm: Sequence[str] | None = None,
        version: str = VERSION,
    ) -> None:
        """`properties` override the defaults for a single node; an empty value removes a default. `jvm` replaces the
        JVM options, which by default favour a fast start."""
        super().__init__(directory, "kafka.log")
        self.data = data or self.data
        self.heap = heap
        self.jvm = jvm
        self.version = version
        self.node_id = node_id
        self.port, self.controller_port = free_ports(2)
        self.properties = dict(properties or {})

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"

    def settings(self) -> dict[str, str]:
        settings = {
            "process.roles": "broker,controller",
            "node.id": str(self.node_id),
            "controller.quorum.bootstrap.servers": f"127.0.0.1:{self.controller_port}",
            "listeners": f"PLAINTEXT://{self.bootstrap},CONTROLLER://127.0.0.1:{self.controller_port}",
            "advertised.listeners": f"PLAINTEXT://{self.bootstrap}",
            "controller.listener.names": "CONTROLLER",
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "log.dirs": str(self.data),
            "offsets.topic.replication.factor": "1",
            "transaction.state.log.replication.factor": "1",
            "transaction.state.log.min.isr": "1",
            "share.coordinator.state.topic.replication.factor": "1",
            "share.coordinator.state.topic.min.isr": "1",
            "group.initial.rebalance.delay.ms": "0",
            "offsets.topic.num.partitions": "3",
            **self.properties,
        }
        return {key: value for key, value in settings.items() if value}

    def fix_voters(self) -> None:
        """As before Kafka 3.9, and where the metadata.version is older."""
        self.properties["controller.quorum.voters"] = f"{self.node_id}@127.0.0.1:{self.controller_port}"
        self.properties["controller.quorum.bootstrap.servers"] = ""

    def use_zookeeper(self, address: str) -> None:
        """As until Kafka 3.9, instead of a quorum."""
        self.properties |= {
            "zookeeper.connect": address,
            "zookeeper.session.timeout.ms": str(SESSION_TIMEOUT_MS),
            "listeners": f"PLAINTEXT://{self.bootstrap}",
            "broker.id": str(self.node_id),
            **dict.fromkeys(("process.roles", "node.id", "controller.listener.names"), ""),
            **dict.fromkeys(("controller.quorum.bootstrap.servers", "listener.security.protocol.map"), ""),
        }

    def format(self, *flags: str) -> None:
        super().format(*(flags or ("--standalone",)))

    def run_storage_tool(self, arguments: list[str]) -> None:
        if self.version == VERSION:
            run_java("kafka.tools.StorageTool", arguments)
        else:
            self.storage_tool = [*self.java_command("64m"), "kafka.tools.StorageTool"]
            super().run_storage_tool(arguments)

    def command(self) -> list[str]:
        return [*self.java_command(self.heap), "kafka.Kafka", str(self.write_properties())]

    def java_command(self, heap: str) -> list[str]:
        path = f"{logger_jar()}:{kafka_libs(self.version)}/*"
        if "metric.reporters" in self.properties:
            path += f":{programs(self.version)}"
        jvm = [*QUICK, *_parsed_classes(self.version)] if self.jvm is None else self.jvm
        return ["java", f"-Xms{heap}", f"-Xmx{heap}", *jvm, *LOGS_ERRORS, "-cp", path]

    def is_ready(self) -> bool:
        return is_listening("127.0.0.1", self.port)

    def await_broker(self) -> ApacheKafka:
        """Waits until the broker appears in metadata. Earlier clients see a cluster without brokers, and librdkafka may
        not ask again for minutes."""
        wait_until(
            lambda: ask(self.bootstrap, MetadataRequest(topics=[]), 9, MetadataResponse).brokers,
            "Apache Kafka has registered",
        )
        return self


def _parsed_classes(version: str) -> list[str]:
    """Options for a JVM that finds Kafka's classes parsed and verified: it starts in half the time. The archive is made
    once, beside the jars. While another process makes it, and for versions that seldom run, there are none."""
    if version != VERSION:
        return []
    if options := use_class_archive():
        return options
    archive = class_archive()
    with archive.with_suffix(".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return []
        unfinished = archive.with_suffix(".unfinished")
        with tempfile.TemporaryDirectory() as directory:
            kafka = ApacheKafka(Path(directory), jvm=[*QUICK, f"-XX:ArchiveClassesAtExit={unfinished}"])
            kafka.format()
            try:
                kafka.start().await_broker().stop()
            finally:
                kafka.kill()
        unfinished.rename(archive)
    return use_class_archive()


@contextmanager
def running_kafka(directory: Path, properties: Mapping[str, str] | None = None) -> Iterator[ApacheKafka]:
    kafka = ApacheKafka(directory, properties=properties)
    kafka.format()
    try:
        yield kafka.start()
    finally:
        kafka.kill()
