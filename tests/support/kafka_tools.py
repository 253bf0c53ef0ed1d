"""Kafka's command line tools, and programs of ours with its classes, many in one JVM (KafkaTools.java): a JVM for each
call would add a second to each."""

from __future__ import annotations

import atexit
import base64
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cache
from typing import NamedTuple

from tests.support.kafka_peer import QUICK, UNVERIFIED, VERSION, kafka_libs, programs
from tests.support.leftovers import kept_for_session

ANEW, BACKGROUND, LINGERING = "+", "&", "~"
"""The modes all reload the class, for tools that keep their state in static fields. BACKGROUND does not wait for the
tool to end; LINGERING also waits for output after its end."""


class Printed(NamedTuple):
    code: int
    """-1 for a tool that did not end."""
    text: str
    """Standard output and error, as they came."""
    out: str = ""
    """Standard output alone."""


class KafkaTools:
    def __init__(self, version: str = VERSION, heap: str = "512m") -> None:
        jars = sorted(map(str, kafka_libs(version).glob("*.jar")))
        options = [f"-Xmx{heap}", *QUICK, *UNVERIFIED, f"-Dtools.path={':'.join([*jars, str(programs())])}"]
        line = ["java", *options, "-cp", str(programs()), "KafkaTools"]
        # The JVM exits when its input is closed.
        self._process = subprocess.Popen(
            line, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, start_new_session=True
        )

    def run(self, main: str, arguments: Sequence[str] = (), stdin: bytes = b"", *, mode: str = "") -> Printed:
        assert self._process.stdin is not None and self._process.stdout is not None
        words = [mode + main, base64.b64encode(stdin).decode(), *arguments]
        self._process.stdin.write(("\t".join(words) + "\n").encode())
        self._process.stdin.flush()
        code, text, out = self._process.stdout.readline().decode().rstrip("\n").split(" ")
        return Printed(int(code), base64.b64decode(text).decode(), base64.b64decode(out).decode())

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()


@contextmanager
def kafka_tools() -> Iterator[KafkaTools]:
    """A JVM of the caller's own."""
    tools = KafkaTools()
    try:
        yield tools
    finally:
        tools.kill()


@cache
def shared_tools(version: str = VERSION) -> KafkaTools:
    """Returns the JVM that this whole process shares."""
    with kept_for_session():
        tools = KafkaTools(version)
    atexit.register(tools.kill)
    return tools


def run_java(main: str, arguments: Sequence[str] = (), stdin: bytes = b"") -> str:
    """Returns a program's standard output. A nonzero exit code fails the test with the program's whole output."""
    printed = shared_tools().run(main, arguments, stdin)
    assert printed.code == 0, f"{main} {arguments}: {printed.code}\n{printed.text}"
    return printed.out
