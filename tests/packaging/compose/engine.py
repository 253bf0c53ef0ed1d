"""Docker helpers for the checks: commands, Compose projects, and the definition of a check."""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

ROOT = Path(__file__).resolve().parents[3]
DEADLINE_S = 60.0
PAUSE_S = 2.0

# A separate name, so that the user's `barnabas` image is kept. docker-compose.yml reads it from the environment.
IMAGE = os.environ.get("BARNABAS_IMAGE") or "barnabas-test"


class CheckError(AssertionError):
    """A check failed. The message says why."""


class Check(NamedTuple):
    name: str  # selected by prefix: part/group/name
    run: Callable[[], str]  # returns a summary, or raises CheckError


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def wait_for[T](condition: Callable[[], T | None], what: str, deadline_s: float = 240.0) -> T:
    """Returns the first true result. It pauses between tries, because each one starts programs."""
    deadline = time.monotonic() + deadline_s
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise CheckError(f"not within {deadline_s:g} s: {what}")
        time.sleep(PAUSE_S)
    return found


def docker(*arguments: str, variables: Mapping[str, str] | None = None, stdin: str = "") -> str:
    return _run(["docker", *arguments], variables, stdin)


def _run(line: list[str], variables: Mapping[str, str] | None, stdin: str = "") -> str:
    environ = {**os.environ, "BARNABAS_IMAGE": IMAGE, **(variables or {})}
    done = subprocess.run(line, cwd=ROOT, env=environ, input=stdin, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise CheckError(f"{' '.join(line)}: {done.returncode}\n{done.stdout}\n{done.stderr}")
    return done.stdout


class Project:
    """A compose file under its own project name. It is removed at the end, and its log is printed after a failure."""

    def __init__(self, name: str, file: Path, variables: Mapping[str, str], *, keep: bool = False) -> None:
        self.name = f"barnabas-test-{os.getpid()}-{name}"
        self._file = file
        self._variables = variables
        self._keep = keep
        self._temporary = tempfile.TemporaryDirectory()
        self.folder = Path(self._temporary.name)
        """The working directory of scripts."""

    def __enter__(self) -> Project:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        self._temporary.cleanup()
        if error is not None:
            say(self.compose("logs", "--timestamps", "--tail", "60"))
        if not self._keep:
            self.compose("--profile", "watch", "down", "--volumes", "--timeout", "1")

    def compose(self, *arguments: str, stdin: str = "") -> str:
        where = ["--project-name", self.name, "--file", str(self._file)]
        return docker("compose", *where, *arguments, variables=self._variables, stdin=stdin)

    def barnabas(self, service: str, line: str, stdin: str = "") -> str:
        return self.compose("exec", "--no-TTY", service, "barnabas", *line.split(), stdin=stdin)

    def run_script(self, script: str) -> str:
        """Runs shell commands, in which `docker compose` means this project."""
        where = {"COMPOSE_PROJECT_NAME": self.name, "COMPOSE_FILE": str(self._file)}
        where["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        return _run(["sh", "-ec", f"cd {shlex.quote(str(self.folder))}\n{script}"], {**self._variables, **where})

    def containers(self, *services: str) -> list[dict[str, Any]]:
        """Returns the running and the exited containers, as `docker compose ps` reports them."""
        return [json.loads(line) for line in self.compose("ps", "--all", "--format", "json", *services).splitlines()]

    def health(self, service: str) -> str:
        return " ".join(f"{each['State']} {each['Health']}".strip() for each in self.containers(service))


def chosen(checks: Sequence[Check], beginnings: Sequence[str]) -> list[Check]:
    """Returns the selected checks in their defined order. Every prefix must match at least one."""
    for beginning in beginnings:
        if not any(check.name.startswith(beginning) for check in checks):
            raise CheckError(
                f"no check begins with {beginning}; there are: {', '.join(check.name for check in checks)}"
            )
    return [check for check in checks if not beginnings or check.name.startswith(tuple(beginnings))]
