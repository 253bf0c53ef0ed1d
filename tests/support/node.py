"""A real `barnabas serve` process for tests: its own directory, a free port, started, stopped and killed by pid.

A restart keeps the port of the first start: clients that ride over the restart must find the node again.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

from tests.support.files_check import assert_sound
from tests.support.ports import free_ports
from tests.support.processes import end_of

ROOT = Path(__file__).resolve().parents[2]
START_DEADLINE_S = 60.0
STOP_DEADLINE_S = 60.0

# One partition of each internal topic is enough for a test, and a group need not wait for its first members.
TEST_PROPERTIES = {
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "3",
    "metrics.port": "0",
    "barnabas.disk.reserved.bytes": "1048576",  # The directories of a test run stay until it ends.
}


class NodeFailedError(Exception):
    """The process ended, or did not get ready; the text carries the end of its log."""


class BarnabasNode:
    """One node, addressed as 127.0.0.1:PORT; `directory` holds its data, its properties and its log."""

    def __init__(self, directory: Path, properties: Mapping[str, str] | None = None) -> None:
        self.directory = directory
        self.data = directory / "data"
        self.log_file = directory / "node.log"
        self.properties = {**TEST_PROPERTIES, **(properties or {})}
        self.port = free_ports(1)[0]
        self.checkout = ROOT
        """The checkout whose code it runs."""
        self.process: subprocess.Popen[bytes] | None = None
        self._log_offset = 0
        """Where the log of the last start begins."""

    @property
    def bootstrap(self) -> str:
        return f"127.0.0.1:{self.port}"

    @property
    def pid(self) -> int:
        assert self.process is not None
        return self.process.pid

    def command(self) -> list[str]:
        overrides = {"listeners": f"PLAINTEXT://127.0.0.1:{self.port},CONTROLLER://127.0.0.1:0", **self.properties}
        arguments = [f"--override={key}={value}" for key, value in overrides.items()]
        data = [] if "log.dirs" in self.properties else ["--data", str(self.data)]
        return [sys.executable, "-m", "broker", "serve", *data, *arguments]

    @property
    def metrics_port(self) -> int:
        """The port of the current run, read from the log."""
        ports = re.findall(r"metrics are served on http://127\.0\.0\.1:(\d+)/", self.log_text())
        return int(ports[-1])

    def start(self, extra_environment: Mapping[str, str] | None = None) -> BarnabasNode:
        self.spawn(extra_environment)
        return self.await_ready()

    def spawn(self, extra_environment: Mapping[str, str] | None = None) -> None:
        """Starts the process without waiting until it is ready."""
        self.directory.mkdir(parents=True, exist_ok=True)
        self._log_offset = self.log_file.stat().st_size if self.log_file.exists() else 0
        with self.log_file.open("ab") as log:
            self.process = subprocess.Popen(
                self.command(),
                cwd=self.checkout,
                stdout=log,
                stderr=subprocess.STDOUT,
                stdin=subprocess.DEVNULL,
                env={**os.environ, **(extra_environment or {})},
                start_new_session=True,
            )

    def await_ready(self) -> BarnabasNode:
        """Waits for the process that was spawned last."""
        deadline = time.monotonic() + START_DEADLINE_S
        while time.monotonic() < deadline:
            text = self._log_from(self._log_offset)
            ready = re.search(r"Kafka Server started.*?127\.0\.0\.1:(\d+)", text)
            if ready:
                self.port = int(ready.group(1))
                return self
            if self.process is not None and self.process.poll() is not None:
                raise NodeFailedError(f"exit code {self.process.returncode}\n{text[-4000:]}")
            time.sleep(0.01)
        self.kill()
        raise NodeFailedError(f"not ready after {START_DEADLINE_S} s\n{self._log_from(self._log_offset)[-4000:]}")

    def _log_from(self, offset: int) -> str:
        with self.log_file.open("rb") as log:
            log.seek(offset)
            return log.read().decode(errors="replace")

    def log_text(self) -> str:
        return self._log_from(0) if self.log_file.exists() else ""

    def stop(self) -> int:
        """A graceful stop (SIGTERM); returns the exit code."""
        return self._end(signal.SIGTERM)

    def kill(self) -> int:
        """kill -9."""
        return self._end(signal.SIGKILL)

    def _end(self, signal_number: int) -> int:
        process = self.process
        if process is None:
            return 0
        if process.poll() is None:
            process.send_signal(signal_number)
        try:
            code = end_of(process, STOP_DEADLINE_S)
        except subprocess.TimeoutExpired:
            raise NodeFailedError(f"did not stop\n{self.log_text()[-4000:]}") from None
        self.process = None
        return code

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
        return [sys.executable, "-m", "broker", "serve", str(self.properties_file)]


@contextmanager
def running_node(directory: Path, properties: Mapping[str, str] | None = None) -> Iterator[BarnabasNode]:
    node = BarnabasNode(directory, properties)
    try:
        yield node.start()
    finally:
        node.kill()
