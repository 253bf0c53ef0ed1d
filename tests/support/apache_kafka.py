"""Apache Kafka itself as a process on loopback: the oracle for directories, answers and measurements."""

from __future__ import annotations

import fcntl
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.kafka_peer import QUICK, VERSION, kafka_libs, logger_jar, programs
from tests.support.kafka_tools import run_java
from tests.support.ports import free_ports
from tests.support.wire import ask

START_DEADLINE_S = 120.0
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk"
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


class ApacheKafka:
    """A combined broker and controller; `data` may be a directory that another broker wrote."""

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
        self.directory = directory
        self.data = data or directory / "data"
        self.heap = heap
        self.jvm = jvm
        self.version = version
        self.node_id = node_id
        self.port, self.controller_port = free_ports(2)
        self.properties = dict(properties or {})
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def log_file(self) -> Path:
        """The file with its error log."""
        return self.directory / "kafka.log"

    @property
    def pid(self) -> int:
        assert self.process is not None
        return self.process.pid

    def write_properties(self) -> Path:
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
        self.directory.mkdir(parents=True, exist_ok=True)
        path = self.directory / "server.properties"
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items() if value))
        return path

    def fix_voters(self) -> None:
        """As before Kafka 3.9, and where the metadata.version is older."""
        self.properties["controller.quorum.voters"] = f"{self.node_id}@127.0.0.1:{self.controller_port}"
        self.properties["controller.quorum.bootstrap.servers"] = ""

    def use_zookeeper(self, address: str) -> None:
        """As until Kafka 3.9, instead of a quorum."""
        self.properties |= {
            "zookeeper.connect": address,
            "listeners": f"PLAINTEXT://{self.bootstrap}",
            "broker.id": str(self.node_id),
            **dict.fromkeys(("process.roles", "node.id", "controller.listener.names"), ""),
            **dict.fromkeys(("controller.quorum.bootstrap.servers", "listener.security.protocol.map"), ""),
        }

    def format(self, *flags: str) -> None:
        line = ["format", "-t", CLUSTER_ID, "-c", str(self.write_properties()), *(flags or ("--standalone",))]
        if self.version == VERSION:
            run_java("kafka.tools.StorageTool", line)
        else:
            subprocess.run([*self._java("64m"), "kafka.tools.StorageTool", *line], check=True, capture_output=True)

    def spawn(self) -> None:
        """Starts the process without waiting until it is ready."""
        properties = self.write_properties()
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(
                [*self._java(self.heap), "kafka.Kafka", str(properties)],
                stdout=log,
                stderr=subprocess.STDOUT,
                stdin=subprocess.DEVNULL,
                start_new_session=True,
            )

    def _java(self, heap: str) -> list[str]:
        path = f"{logger_jar()}:{kafka_libs(self.version)}/*"
        if "metric.reporters" in self.properties:
            path += f":{programs(self.version)}"
        jvm = [*QUICK, *_parsed_classes(self.version)] if self.jvm is None else self.jvm
        return ["java", f"-Xms{heap}", f"-Xmx{heap}", *jvm, *LOGS_ERRORS, "-cp", path]

    def start(self) -> ApacheKafka:
        self.spawn()
        return self.await_ready()

    def await_ready(self) -> ApacheKafka:
        assert self.process is not None
        deadline = time.monotonic() + START_DEADLINE_S
        while time.monotonic() < deadline:
            if self.process.poll() is not None:
                raise RuntimeError(f"Apache Kafka ended with {self.process.returncode}\n{self.log_text()[-4000:]}")
            try:
                socket.create_connection(("127.0.0.1", self.port), timeout=1).close()
                return self
            except OSError:
                time.sleep(0.02)
        self.kill()
        raise RuntimeError(f"Apache Kafka is not ready\n{self.log_text()[-4000:]}")

    def await_broker(self) -> ApacheKafka:
        """Waits until the broker appears in metadata. Earlier clients see a cluster without brokers, and librdkafka may
        not ask again for minutes."""
        deadline = time.monotonic() + START_DEADLINE_S
        while not ask(self.bootstrap, MetadataRequest(topics=[]), 9, MetadataResponse).brokers:
            assert time.monotonic() < deadline, "Apache Kafka has not registered"
            time.sleep(0.05)
        return self

    def log_text(self) -> str:
        return (self.directory / "kafka.log").read_text(errors="replace")

    def stop(self) -> None:
        if self.process is not None:
            self.process.terminate()
            self.process.wait(120)
            self.process = None

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None


def _parsed_classes(version: str) -> list[str]:
    """Options for a JVM that finds Kafka's classes parsed and verified: it starts in half the time. The archive is made
    once, beside the jars. While another process makes it, and for versions that seldom run, there are none."""
    if version != VERSION:
        return []
    archive = kafka_libs(version).parent / "classes.jsa"
    # The JVM silently ignores an archive that another JVM made.
    options = [f"-XX:SharedArchiveFile={archive}", "-Xlog:disable"]
    if archive.exists():
        return options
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
    return options


@contextmanager
def running_kafka(directory: Path, properties: Mapping[str, str] | None = None) -> Iterator[ApacheKafka]:
    kafka = ApacheKafka(directory, properties=properties)
    kafka.format()
    try:
        yield kafka.start()
    finally:
        kafka.kill()
