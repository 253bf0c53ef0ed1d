"""Configures, formats, starts and ends the node processes of tests and benchmarks, both Barnabas and Apache Kafka."""

from __future__ import annotations

import io
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from contextlib import redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Self

from commands.main import main
from tests.support.processes import end_of
from tests.support.waiting import DEADLINE_S, Deadline

ROOT = Path(__file__).resolve().parents[2]
BARNABAS = (sys.executable, "-m", "barnabas")
CLUSTER_ID = "MkU3OEVBNTcwNTJENDM2Qk"


class NodeFailedError(Exception):
    """The process cannot be formatted, has exited, or missed a deadline. The message ends with its last output."""


class ServerProcess:
    """A server whose `directory` holds its data, properties and log. It can be started again after it has ended.

    A subclass defines `command`, and `settings` if the server reads a properties file.
    """

    deadline_s: float = DEADLINE_S
    """The time limit for a start, and for a stop."""
    poll_s = 0.01
    storage_tool: Sequence[str] = ()
    """The program that has the `format` command. By default, Barnabas formats in this process."""

    def __init__(self, directory: Path, log_name: str = "node.log") -> None:
        self.directory = directory
        self.data = directory / "data"
        self.log_file = directory / log_name
        self.properties_file = directory / "server.properties"
        self.checkout = ROOT
        """The checkout whose code it runs."""
        self.process: subprocess.Popen[bytes] | None = None
        self._log_offset = 0
        self._is_asked_to_stop = False

    def command(self) -> list[str]:
        raise NotImplementedError

    def settings(self) -> Mapping[str, str]:
        raise NotImplementedError

    def is_ready(self) -> bool:
        return "Kafka Server started" in self.log_since_start()

    @property
    def pid(self) -> int:
        assert self.process is not None
        return self.process.pid

    def write_properties(self) -> Path:
        self.directory.mkdir(parents=True, exist_ok=True)
        self.properties_file.write_text("".join(f"{key}={value}\n" for key, value in self.settings().items()))
        return self.properties_file

    def format(self, *flags: str) -> None:
        self.run_storage_tool(["format", "-t", CLUSTER_ID, "-c", str(self.write_properties()), *flags])

    def run_storage_tool(self, arguments: list[str]) -> None:
        if self.storage_tool:
            line = [*self.storage_tool, *arguments]
            done = subprocess.run(line, cwd=self.checkout, capture_output=True, text=True, timeout=self.deadline_s)
            code, output = done.returncode, done.stdout + done.stderr
        else:
            with redirect_stdout(io.StringIO()), redirect_stderr(io.StringIO()) as errors:
                code, output = main(arguments), errors.getvalue()
        if code:
            raise NodeFailedError(f"{self.directory.name} cannot be formatted: {output}")

    def start(self, extra_environment: Mapping[str, str] | None = None) -> Self:
        self.spawn(extra_environment)
        return self.await_ready()

    def spawn(self, extra_environment: Mapping[str, str] | None = None, *, command: Sequence[str] = ()) -> None:
        """Starts the process without waiting until it is ready. `command` replaces the usual one."""
        self.directory.mkdir(parents=True, exist_ok=True)
        with self.log_file.open("ab") as log:
            self._log_offset = log.tell()
            self.process = subprocess.Popen(
                command or self.command(),
                cwd=self.checkout,
                stdout=log,
                stderr=subprocess.STDOUT,
                stdin=subprocess.DEVNULL,
                env={**os.environ, **(extra_environment or {})},
                start_new_session=True,
            )

    def await_ready(self) -> Self:
        deadline = Deadline(self.deadline_s)
        while not self.is_ready():
            self.check_running()
            if deadline.has_passed:
                self.kill()
                raise self._failure(f"not ready after {self.deadline_s} s")
            time.sleep(self.poll_s)
        return self

    def check_running(self) -> None:
        assert self.process is not None
        if self.process.poll() is not None:
            raise self._failure(f"exit code {self.process.returncode}")

    def log_text(self, offset: int = 0) -> str:
        if not self.log_file.exists():
            return ""
        with self.log_file.open("rb") as log:
            log.seek(offset)
            return log.read().decode(errors="replace")

    def log_since_start(self) -> str:
        return self.log_text(self._log_offset)

    def send(self, number: signal.Signals) -> None:
        assert self.process is not None
        self.process.send_signal(number)

    def ask_to_stop(self) -> None:
        """Sends SIGTERM only once, because a second one would cut the shutdown short. `stop` then waits."""
        if self.process is not None and not self._is_asked_to_stop:
            self._is_asked_to_stop = True
            self.send(signal.SIGTERM)

    def stop(self) -> int:
        """Stops the process gracefully, and returns its exit code."""
        self.ask_to_stop()
        return self._wait()

    def kill(self) -> int:
        if self.process is not None:
            self.send(signal.SIGKILL)
        return self._wait()

    def _wait(self) -> int:
        process, self.process, self._is_asked_to_stop = self.process, None, False
        try:
            return 0 if process is None else end_of(process, self.deadline_s)
        except subprocess.TimeoutExpired:
            raise self._failure("did not stop") from None

    def _failure(self, reason: str) -> NodeFailedError:
        return NodeFailedError(f"{self.directory.name}: {reason}\n{self.log_since_start()[-4000:]}")


def is_listening(host: str, port: int) -> bool:
    try:
        socket.create_connection((host, port), timeout=1).close()
    except OSError:
        return False
    return True


def choose_unsynced_flags(checkout):
    """Returns the flags with which `serve` syncs only if a setting asks for it. Before 0.10.0, it needed none."""
    return ["--no-durable"] if Path(checkout, "config/synced_writes.py").exists() else []
