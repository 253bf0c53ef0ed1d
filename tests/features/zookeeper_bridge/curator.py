"""A tool like CMAK, in a JVM of its own (CuratorTool.java)."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from tests.support.kafka_peer import QUICK, java_available
from tests.support.maven import libraries
from tests.support.needs import needs_tool

VERSION: Final = "2.12.0"
"""The versions that CMAK uses."""
SOURCE: Final = Path(__file__).with_name("CuratorTool.java")


def jars() -> Path:
    return libraries(f"curator-{VERSION}", [f"org.apache.curator:curator-recipes:{VERSION}"])


class CuratorTool:
    def __init__(self, address: str) -> None:
        needs_tool(java_available(), "java and javac")
        self.process = subprocess.Popen(
            ["java", "-Xmx192m", *QUICK, "-cp", f"{jars()}/*", str(SOURCE), address],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        )
        assert self._line() == "ready"

    def _line(self) -> str:
        assert self.process.stdout is not None
        return self.process.stdout.readline().rstrip("\n")

    def _do(self, command: str, path: str, value: object = None) -> str:
        assert self.process.stdin is not None
        words = [command, path] if value is None else [command, path, json.dumps(value)]
        self.process.stdin.write("\t".join(words) + "\n")
        self.process.stdin.flush()
        return self._line()

    def data(self, path: str) -> Any:
        """Returns a znode's data from the tool's caches, or None if it is not cached."""
        text = self._do("data", path)
        return json.loads(text) if text else None

    def names(self, folder: str) -> list[str]:
        return sorted(filter(None, self._do("names", folder).split(",")))

    def write(self, command: str, path: str, value: object = None) -> None:
        answer = self._do(command, path, value)
        assert answer.startswith(("/", "version")), answer


@contextmanager
def curator_tool(address: str) -> Iterator[CuratorTool]:
    tool = CuratorTool(address)
    try:
        yield tool
    finally:
        tool.process.kill()
        tool.process.wait()
