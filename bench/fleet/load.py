"""The size of a fleet of clients, the Go program in clients/ that runs it, and that program's reports."""

from __future__ import annotations

import json
import select
import shutil
import subprocess
import sys
from collections import Counter, defaultdict
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Final, NamedTuple

SOURCES: Final = Path(__file__).with_name("clients")
REPORT_LIMIT_S: Final = 60


@dataclass(frozen=True)
class Load:
    """The default has 2,000 partitions and 1,800 connections, and writes 5 MB/s and reads 15."""

    topics: int = 200
    topic_partitions: int = 10
    replicas: int = 1
    groups: int = 100
    """Each reads two topics."""
    members: int = 3
    producers: int = 200
    """Each writes to two topics."""
    records_per_s: float = 300
    """Of 200 bytes, from all those producers together."""
    bulk_mb_per_s: float = 5
    """From one more producer, to a topic that three more groups read."""
    probes_per_s: float = 30
    """Small records from one more producer, which keeps its connections busy and so rarely has to log in."""
    lag_interval_s: float = 15
    """Between two queries for the lag of all groups; 0 for none."""
    ramp_s: float = 5
    """The clients start at random moments within this time."""
    warm_up_s: float = 0
    """Of rapid requests before the fleet starts, for a JVM's compilers."""

    def with_clients(self, factor: float) -> Load:
        """Multiplies the clients and their small records."""
        return replace(
            self,
            groups=_multiply(self.groups, factor),
            producers=_multiply(self.producers, factor),
            records_per_s=self.records_per_s * factor,
        )

    def with_traffic(self, factor: float) -> Load:
        """Multiplies everything but the partitions."""
        return replace(self.with_clients(factor), bulk_mb_per_s=self.bulk_mb_per_s * factor)

    def scaled(self, factor: float) -> Load:
        return replace(self.with_traffic(factor), topics=max(2, round(self.topics * factor)))


def _multiply(count: int, factor: float) -> int:
    return max(1, round(count * factor)) if count else 0


class Latency(NamedTuple):
    p50_ms: float = 0
    p99_ms: float = 0
    max_ms: float = 0
    """Includes the writes that still wait."""
    waiting_ms: float = 0
    """The age of the oldest of them."""


@dataclass(frozen=True)
class Report:
    """What the clients have seen since the last reset."""

    seconds: float
    connections: int
    counts: Counter[str]
    latencies: defaultdict[str, Latency]
    """Of `write`, `probe` and `bulk write`, of `read` and `bulk read` from the write on, and of requests by API."""

    @classmethod
    def parse(cls, line: str) -> Report:
        fields = json.loads(line)
        latencies = defaultdict(Latency, {kind: Latency(**each) for kind, each in fields["latencies"].items()})
        return cls(fields["seconds"], fields["connections"], Counter(fields["counts"]), latencies)


class NotMeasuredError(Exception):
    """A scenario has no figures that may be published. The message says why."""


def build_clients(directory: Path) -> Path:
    if shutil.which("go") is None:
        sys.exit("the clients of this benchmark need Go 1.27")
    program = directory / "clients"
    subprocess.run(["go", "build", "-buildvcs=false", "-o", program, "."], cwd=SOURCES, check=True)
    return program


class Fleet:
    """A process with all the clients of a load."""

    def __init__(self, program: Path, settings: Path, load: Load) -> None:
        self.load = load
        self._process = subprocess.Popen(
            [program, settings, json.dumps(asdict(load))], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self.pid = self._process.pid

    def wait_until_started(self, limit_s: float) -> Report:
        """The report runs from the start of the first client until each has written or joined its group."""
        return self._read(limit_s, "started")

    def reset(self) -> Report:
        return self._ask("reset")

    def peek(self) -> Report:
        return self._ask("peek")

    def _ask(self, command: str) -> Report:
        assert self._process.stdin is not None
        if self._process.poll() is None:
            self._process.stdin.write(f"{command}\n")
            self._process.stdin.flush()
        return self._read(REPORT_LIMIT_S, "reported")

    def _read(self, limit_s: float, event: str) -> Report:
        assert self._process.stdout is not None
        if not select.select([self._process.stdout], [], [], limit_s)[0]:
            raise NotMeasuredError(f"the clients have not {event} within {limit_s} s")
        if line := self._process.stdout.readline():
            return Report.parse(line)
        raise NotMeasuredError(f"the clients have ended with exit code {self._process.wait()}")

    def close(self) -> None:
        self._process.kill()
        self._process.communicate()
