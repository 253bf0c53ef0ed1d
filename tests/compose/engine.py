"""Docker, as the checks use it: commands, a project of Compose, and what a check is."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

ROOT = Path(__file__).resolve().parents[2]
DEADLINE_S = 60.0
PAUSE_S = 2.0
T = TypeVar("T")

# Of its own name, so that nobody's `barnabas` is replaced. docker-compose.yml reads it from the environment.
IMAGE = os.environ.get("BARNABAS_IMAGE") or "barnabas-test"


class Failure(AssertionError):
    """Something is not as it should be; the text says what."""


class Check(NamedTuple):
    name: str  # chosen by its beginning: part/group/name
    run: Callable[[], str]  # gives what was seen, or raises Failure


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def wait_for(condition: Callable[[], T | None], what: str, deadline_s: float = 240.0) -> T:
    """Returns the first true result. It pauses between tries, because each one starts programs."""
    deadline = time.monotonic() + deadline_s
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"not within {deadline_s:g} s: {what}")
        time.sleep(PAUSE_S)
    return found


def docker(*arguments: str, variables: Mapping[str, str] | None = None, stdin: str = "") -> str:
    line = ["docker", *arguments]
    environ = {**os.environ, "BARNABAS_IMAGE": IMAGE, **(variables or {})}
    done = subprocess.run(line, cwd=ROOT, env=environ, input=stdin, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Failure(f"{' '.join(line)}: {done.returncode}\n{done.stdout}\n{done.stderr}")
    return done.stdout


class Project:
    """A compose file under a name of its own: in the end all of it is removed, after a failure its log is told."""

    def __init__(self, name: str, file: Path, variables: Mapping[str, str], *, keep: bool = False) -> None:
        self.name = f"barnabas-test-{os.getpid()}-{name}"
        self._file = file
        self._variables = variables
        self._keep = keep

    def __enter__(self) -> Project:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        if error is not None:
            say(self.compose("logs", "--timestamps", "--tail", "60"))
        if not self._keep:
            self.compose("down", "--volumes", "--timeout", "1")

    def compose(self, *arguments: str, stdin: str = "") -> str:
        where = ["--project-name", self.name, "--file", str(self._file)]
        return docker("compose", *where, *arguments, variables=self._variables, stdin=stdin)

    def containers(self, *services: str) -> list[dict[str, Any]]:
        """Those that run and those that have ended, as `docker compose ps` tells of them."""
        return [json.loads(line) for line in self.compose("ps", "--all", "--format", "json", *services).splitlines()]

    def health(self, service: str) -> str:
        return " ".join(f"{each['State']} {each['Health']}".strip() for each in self.containers(service))


def chosen(checks: Sequence[Check], beginnings: Sequence[str]) -> list[Check]:
    """In their own order; every beginning has to name one at least."""
    for beginning in beginnings:
        if not any(check.name.startswith(beginning) for check in checks):
            raise Failure(f"no check begins with {beginning}; there are: {', '.join(check.name for check in checks)}")
    return [check for check in checks if not beginnings or check.name.startswith(tuple(beginnings))]
