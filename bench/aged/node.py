"""The node under measurement, and the resources that it has used."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import closing, suppress
from pathlib import Path
from typing import Any, NamedTuple

import psutil

from tests.kafka.conformance.client import Answer, Client
from tests.support.kafka_commands import Commands
from tests.support.launcher import BARNABAS, ServerProcess
from tests.support.ports import free_ports


class Usage(NamedTuple):
    cpu_s: float
    read_bytes: int
    """From files, also from their page cache, and from sockets."""


class Node(ServerProcess):
    deadline_s = 1800.0

    def __init__(self, directory: Path, checkout: Path, controller: Node | None = None) -> None:
        """With a `controller`, this is a second broker."""
        super().__init__(directory)
        self.checkout = checkout
        self.port, self.controller_port, self.metrics_port, self.console_port = free_ports(4)
        self.store = directory / "store"
        self.commands = Commands(f"127.0.0.1:{self.port}")
        self.properties = {
            "node.id": "2",
            "process.roles": "broker",
            "listeners": f"PLAINTEXT://127.0.0.1:{self.port}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.bootstrap.servers": f"127.0.0.1:{(controller or self).controller_port}",
            "log.dirs": str(self.data),
            "metrics.port": str(self.metrics_port),
            "offsets.topic.replication.factor": "1",
            "log.retention.ms": "-1",
            # Background work begins as soon as a task asks for it, and not before.
            "barnabas.scrub.interval.ms": "-1",
            "log.initial.task.delay.ms": "0",
            "log.retention.check.interval.ms": "1000",
            "log.cleaner.backoff.ms": "1000",
            "log.segment.delete.delay.ms": "1000",
        }
        if controller is None:
            self.store.mkdir(parents=True, exist_ok=True)
            self.properties["listeners"] += f",CONTROLLER://127.0.0.1:{self.controller_port}"
            self.properties |= {
                "node.id": "1",
                "process.roles": "broker,controller",
                "console.port": str(self.console_port),
                "barnabas.tiered.url": f"file://{self.store}",
                "rlmm.config.remote.log.metadata.topic.replication.factor": "1",
                "remote.log.manager.task.interval.ms": "1000",
            }
        self.format("--standalone" if controller is None else "--no-initial-controllers")

    def settings(self) -> Mapping[str, str]:
        return self.properties

    def command(self) -> list[str]:
        return [*BARNABAS, "serve", "--no-environment", "--no-durable", str(self.write_properties())]

    def connect(self) -> closing[Client]:
        client = Client(self.port, "aged")
        client.main.socket.settimeout(self.deadline_s)
        return closing(client)

    def ask(self, api: str, version: int, **values: Any) -> Answer:
        with self.connect() as client:
            return client.quietly(api, version, **values)

    def list_offsets(self, topic: str, partitions: int, timestamp: int) -> set[int]:
        """Returns -1 for a partition with an error."""
        asked = [{"partition_index": each, "timestamp": timestamp} for each in range(partitions)]
        response = self.ask("ListOffsets", 9, replica_id=-1, topics=[{"name": topic, "partitions": asked}])
        return {each["offset"] for each in response["topics"][0]["partitions"]}

    def usage(self) -> Usage:
        """Includes the child processes, also those that have ended."""
        if self.process is None:
            return Usage(0, 0)
        own = psutil.Process(self.pid)
        cpu_s, read_bytes = 0.0, 0
        for process in (own, *own.children(recursive=True)):
            with suppress(psutil.Error, OSError):
                cpu_s += sum(process.cpu_times()[:4])
                read_bytes += int(Path(f"/proc/{process.pid}/io").read_text().split()[1])
        return Usage(cpu_s, read_bytes)

    def memory_mb(self) -> float:
        """Returns the resident memory of the node's own process. It maps no log files, so this has no page cache."""
        return psutil.Process(self.pid).memory_info().rss / 1e6
