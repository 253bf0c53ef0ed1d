"""A real `barnabas serve` process for tests: its own directory, a free port, started, stopped and killed by pid.

A restart keeps the port of the first start: clients that ride over the restart must find the node again.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.support.files_check import assert_sound
from tests.support.launcher import BARNABAS, ServerProcess, choose_unsynced_flags
from tests.support.launcher import ROOT as ROOT
from tests.support.launcher import NodeFailedError as NodeFailedError
from tests.support.ports import free_ports

# One partition of each internal topic is enough for a test, and a group need not wait for its first members.
TEST_PROPERTIES = {
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "3",
    "metrics.port": "0",
    "barnabas.disk.reserved.bytes": "1048576",  # The directories of a test run stay until it ends.
}


class BarnabasNode(ServerProcess):
    """One node, addressed as 127.0.0.1:PORT."""

    syncs_by_default = False
    """Whether the node keeps the default of `serve`. Most tests need no syncs, and some rely on unsynced writes."""

    def __init__(self, directory: Path, properties: Mapping[str, str] | None = None) -> None:
        super().__init__(directory)
        self.properties = {**TEST_PROPERTIES, **(properties or {})}
        self.port = free_ports(1)[0]

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"

    def command(self) -> list[str]:
        overrides = {"listeners": f"PLAINTEXT://127.0.0.1:{self.port},CONTROLLER://127.0.0.1:0", **self.properties}
        arguments = [f"--override={key}={value}" for key, value in overrides.items()]
        data = [] if "log.dirs" in self.properties else ["--data", str(self.data)]
        unsynced = [] if self.syncs_by_default else choose_unsynced_flags(self.checkout)
        return [*BARNABAS, "serve", *data, *unsynced, *arguments]

    @property
    def metrics_port(self) -> int:
        """The port of the current run, read from the log."""
        ports = re.findall(r"metrics are served on http://127\.0\.0\.1:(\d+)/", self.log_text())
        return int(ports[-1])

    def is_ready(self) -> bool:
        """Also reads the port from the log, because the properties may have chosen another."""
        if ready := re.search(r"Kafka Server started.*?127\.0\.0\.1:(\d+)", self.log_since_start()):
            self.port = int(ready.group(1))
        return ready is not None

    def check_files(self) -> None:
        """As `barnabas fsck` does, while the node does not run."""
        assert self.process is None
        assert_sound(*map(Path, self.properties.get("log.dirs", str(self.data)).split(",")))

    def restart(self) -> None:
        assert self.stop() == 0, self.log_text()[-4000:]
        self.start()


class NodeWithFile(BarnabasNode):
    """A node that has its settings from a file alone."""

    def __init__(self, directory: Path, properties_file: Path) -> None:
        super().__init__(directory)
        self.properties_file = properties_file

    def command(self) -> list[str]:
        return [*BARNABAS, "serve", str(self.properties_file)]


@contextmanager
def running_node(directory: Path, properties: Mapping[str, str] | None = None) -> Iterator[BarnabasNode]:
    node = BarnabasNode(directory, properties)
    try:
        yield node.start()
    finally:
        node.kill()
