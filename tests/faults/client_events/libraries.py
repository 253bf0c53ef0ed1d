"""The client libraries, and how their programs are built and started."""

import fcntl
import hashlib
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from tests.support.kafka_peer import java_command, logger_jar
from tests.support.needs import needs_tool

PROGRAMS = Path(__file__).parent / "programs"
BUILD_DEADLINE_S = 900
GO_FLAGS = ("-buildvcs=false", "-gcflags=all=-N -l -dwarf=false")
"""Without optimization and debug information, the build is faster."""


class Library(NamedTuple):
    name: str
    build_command: Callable[[str, str], list[str]]
    acks_all: bool
    """Whether its producer waits for all replicas by default. Otherwise any change of leader may lose records."""
    starts_at_end: bool
    """Whether its consumer by default ignores the existing records of a partition for which it has no offset."""

    def command(self, program="application"):
        """Returns the command of its `application` with default settings, its `workload` for `comparison/`, or its
        `reader` for `aged/`."""
        return self.build_command(self.name, program)


def build_program(source_folder, *line):
    """Runs the command in a cached copy of a program's folder, once for each version of its files."""
    name = source_folder.name
    sources = sorted(path for path in source_folder.iterdir() if path.is_file())
    digest = hashlib.sha256(b"".join(map(Path.read_bytes, sources))).hexdigest()[:16]
    folder = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / f"barnabas/clients/{name}-{digest}"
    needs_tool(shutil.which(line[0]) is not None, line[0])
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (folder / "done").exists():
            for source in sources:
                shutil.copy(source, folder)
            done = subprocess.run(line, cwd=folder, capture_output=True, text=True, timeout=BUILD_DEADLINE_S)
            needs_tool(done.returncode == 0, f"the libraries of {name}; {line[0]} said: {done.stderr[-1000:]}")
            (folder / "done").touch()
    return folder


def _java(_, program):
    return java_command(f"Java{program.title()}", first=[logger_jar()])


def _python(name, program):
    return [sys.executable, str(PROGRAMS / f"python_{program}.py"), name]


def _go(name, program):
    folder = build_program(PROGRAMS / "go", "go", "build", *GO_FLAGS, "-o", "main")
    return [str(folder / "main"), *([] if program == "application" else [program]), name]


def kafkajs_folder():
    return build_program(PROGRAMS / "kafkajs", "npm", "ci", "--ignore-scripts", "--no-audit")


def _node(_, program):
    return ["node", str(kafkajs_folder() / ("main.js" if program == "application" else f"{program}.js"))]


LIBRARIES = (
    Library("Java", _java, acks_all=True, starts_at_end=True),
    Library("librdkafka", _python, acks_all=True, starts_at_end=True),
    Library("kafka-python", _python, acks_all=True, starts_at_end=True),
    Library("aiokafka", _python, acks_all=False, starts_at_end=True),
    Library("franz-go", _go, acks_all=True, starts_at_end=False),
    Library("Sarama", _go, acks_all=False, starts_at_end=True),
    Library("kafka-go", _go, acks_all=False, starts_at_end=False),
    Library("KafkaJS", _node, acks_all=True, starts_at_end=True),
)
