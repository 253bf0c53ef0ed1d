"""What `init`, `join` and `cluster grow` set up, served by Barnabas or by Apache Kafka."""

from __future__ import annotations

from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from subprocess import CompletedProcess
from tempfile import TemporaryDirectory
from typing import Any

from bench.servers import LASTING_COMPILERS
from commands.setup.services import PROGRAM
from storage.disk_lock import DiskLock
from tests.features.setup.nodes import FolderNode, kill_services
from tests.support.apache_kafka import MEASURED, ApacheKafka
from tests.support.waiting import wait_until

# Deleted topics must stay deleted, and no round should wait for more members of a group.
SETTINGS = "auto.create.topics.enable=false\ngroup.initial.rebalance.delay.ms=0\n"


class GeneratedNode(FolderNode):
    def __init__(self, folder: Path, program: Sequence[str]) -> None:
        super().__init__(folder)
        self._program = program

    def run(self, *words: object, **options: Any) -> CompletedProcess[str]:
        return super().run(*words, program=self._program, **options)

    @property
    def watcher_pid(self) -> int | None:
        return DiskLock.holder_of(str(self.folder / ".watch.lock"))


class GeneratedCluster:
    def __init__(
        self, name: str, directory: Path, replicas: int, program: Sequence[str] = PROGRAM, *, has_backup: bool = True
    ) -> None:
        """`program` is the `barnabas` that generates the files, and serves them unless `name` is kafka."""
        self.name = name
        self.replicas = replicas
        self.client_file = directory / "bench/java.properties"
        self.directory = directory
        self.nodes = [GeneratedNode(directory / f"node{each + 1}", program) for each in range(replicas)]
        self.bootstrap = f"127.0.0.1:{self.nodes[0].port}"
        self.data = self.nodes[0].folder / "data"
        self.has_backup = has_backup and name != "kafka"
        self._kafkas: list[ApacheKafka] = []
        # A real backup is on another machine, and does not compete for the data's disk.
        self._backup = TemporaryDirectory(dir="/dev/shm")
        self.backup_url = f"file://{self._backup.name}"

    @property
    def node_pids(self) -> list[int]:
        return [each.pid for each in self._kafkas] or [pid for node in self.nodes if (pid := node.pid)]

    @property
    def watcher_pids(self) -> list[int]:
        return [pid for node in self.nodes if (pid := node.watcher_pid)]

    @property
    def pids(self) -> list[int]:
        return self.node_pids + self.watcher_pids

    def start(self) -> None:
        self.generate()
        self.nodes[0].run("client", "bench", "--all-topics")
        self.stop()
        for node in self.nodes:
            node.file.write_text(node.file.read_text() + SETTINGS)
        self.spawn()
        self.wait_until_healthy()
        if not self._kafkas:
            self.nodes[0].run("schema", "list")  # The registry starts on demand.

    def wait_until_healthy(self) -> None:
        first = self.nodes[0]
        wait_until(lambda: first.run("cluster", "health", code=None).returncode == 0, "the cluster is healthy")

    def generate(self) -> None:
        """Leaves the nodes running, as Barnabas."""
        self.directory.mkdir(parents=True)
        first, *others = self.nodes
        backup = ("--backup", self.backup_url) if self.has_backup else ()
        first.init("--notify", "true", *backup)
        for node_id, node in enumerate(others, 2):
            node.join(node_id, first)
        if others:
            first.run("cluster", "grow")

    def spawn(self) -> None:
        if self.name != "kafka":
            self._run_on_all("service", "start")
            return
        for node in self.nodes:
            kafka = ApacheKafka(node.folder, jvm=(*MEASURED, LASTING_COMPILERS))
            heap = "1g" if self.replicas == 1 else "512m"
            kafka.spawn(command=[*kafka.java_command(heap), "kafka.Kafka", str(node.file)])
            self._kafkas.append(kafka)

    def stop(self) -> None:
        while self._kafkas:
            self._kafkas.pop().stop()
        self._run_on_all("service", "stop")

    def _run_on_all(self, *words: str) -> None:
        """A node's start and stop wait for the other nodes."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: node.run(*words), self.nodes))

    def kill(self) -> None:
        while self._kafkas:
            self._kafkas.pop().kill()
        kill_services(self.directory)
        self._backup.cleanup()
