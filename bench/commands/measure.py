"""Runs the rows for several checkouts, each against a node of its own. The checkouts take turns at each row."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

from bench.commands.rows import Row
from bench.fleet.load import NotMeasuredError
from bench.pages import ROOT
from bench.peers import program_of
from bench.servers import Barnabas, cpu_seconds
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

CHECKED_BYTES: Final = 10 << 20
"""How much of the end of an output is searched for the expected text."""
LAUNCHER: Final = Path(__file__).with_name("launcher.py")
IDLE_CHECK_S: Final = 0.1
IDLE_SHARE: Final = 0.1


class Usage(NamedTuple):
    command_s: float
    node_s: float
    """Includes the schema registry and the REST proxy."""
    command_peak_mb: float


class Build:
    """A checkout's command and its node."""

    def __init__(self, checkout: Path, directory: Path, inputs: Path) -> None:
        registry, rest = free_ports(2)
        ports = {"gateway.registry.port": str(registry), "gateway.rest.port": str(rest)}
        self.node = Barnabas(directory, properties=ports)
        self.node.checkout = checkout
        self._inputs = inputs
        self._functions = (
            f'barnabas() {{ {shlex.join(program_of(checkout))} "$@"; }}; '
            f'python() {{ PYTHONPATH={shlex.quote(str(ROOT))} {shlex.quote(sys.executable)} "$@"; }}; '
        )
        self._environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith("BARNABAS_")},
            "BARNABAS_BOOTSTRAP_SERVER": self.node.bootstrap,
            "BARNABAS_SCHEMA_REGISTRY": f"http://127.0.0.1:{registry}",
            "REST_PORT": str(rest),
        }

    def start(self) -> None:
        self.node.start()
        self.run("barnabas schema list", "")  # The gateway starts on demand, which no row should pay for.

    def run(self, line: str, expected: str) -> Usage:
        """Raises NotMeasuredError if the command fails, or if its output lacks the regular expression `expected`."""
        before_s, errors = cpu_seconds(self.node), self.node.directory / "errors"
        usage = self.node.directory / "usage"
        with (self.node.directory / "output").open("w+b") as output, errors.open("wb") as error_output:
            process = subprocess.run(
                [sys.executable, "-I", "-S", str(LAUNCHER), str(usage), "bash", "-c", self._functions + line],
                cwd=self._inputs,
                env=self._environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=error_output,
                check=False,
            )
            output.seek(max(0, output.seek(0, os.SEEK_END) - CHECKED_BYTES))
            text = output.read().decode(errors="replace")
        if process.returncode or not re.search(expected, text, re.MULTILINE):
            raise NotMeasuredError(f"`{line}` of {self.node.checkout} failed: {text[-300:]}{errors.read_text()[-700:]}")
        wait_until(self._is_idle, "the node has finished the command's work")
        command_s, peak_kib = map(float, usage.read_text().split())
        return Usage(command_s, cpu_seconds(self.node) - before_s, peak_kib / 1024)

    def _is_idle(self) -> bool:
        before_s = cpu_seconds(self.node)
        time.sleep(IDLE_CHECK_S)
        return cpu_seconds(self.node) - before_s < IDLE_SHARE * IDLE_CHECK_S


def measure(
    rows: Mapping[str, Row], count: int, checkouts: Mapping[str, Path], inputs: Path, directory: Path
) -> Iterator[tuple[str, str, Usage]]:
    """Yields the name of a row, the name of a checkout, and their result."""
    builds = {name: Build(checkout, directory / name, inputs) for name, checkout in checkouts.items()}
    with ExitStack() as stack:
        for build in builds.values():
            stack.callback(build.node.kill)
            build.start()
        for title, row in rows.items():
            expected = row.expected.format(count=count, last=count - 1, half=count // 2, tenth=count // 10)
            for name, build in builds.items():
                yield title, name, build.run(row.line, expected)
