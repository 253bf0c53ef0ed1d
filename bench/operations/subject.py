"""What a scenario gets and yields, and how it starts nodes of either kind."""

from __future__ import annotations

import os
import time
from collections.abc import Generator, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from bench.clusters import Cluster
from bench.comparison import BARNABAS, KAFKA
from bench.pages import ROOT
from bench.servers import wait_until_answering
from tests.support.apache_kafka import MEASURED
from tests.support.cluster import BROKER, COMBINED, running_cluster

JVM: Final = ("-Xms1g", "-Xmx1g", *MEASURED)

Turns = Generator[Mapping[str, float]]
"""For each round, the seconds of each row."""


class WrongResultError(Exception):
    """An operation has ended, but has not done its job."""


@dataclass(frozen=True)
class Subject:
    """One of the compared servers."""

    directory: Path
    checkout: Path | None
    """None for Apache Kafka."""
    scale: float
    rounds: int
    """How often the scenario will be advanced."""

    @property
    def kind(self) -> str:
        return KAFKA if self.checkout is None else BARNABAS

    def scaled(self, count: int, minimum: int = 1) -> int:
        return max(minimum, round(count * self.scale))

    @contextmanager
    def running(self, nodes: int, properties: Mapping[str, str] | None = None) -> Iterator[Cluster]:
        """Node 1 is the only controller, so the others can stop without an election."""
        roles = [COMBINED, *[BROKER] * (nodes - 1)]
        cluster = Cluster(
            self.kind, self.directory, jvm=JVM, properties=properties, roles=roles, checkout=self.checkout or ROOT
        )
        with running_cluster(cluster):
            for node in cluster.nodes.values():
                wait_until_answering(node.bootstrap)
            yield cluster


class Stopwatch:
    def __init__(self) -> None:
        self.seconds: dict[str, float] = {}

    @contextmanager
    def measure(self, row: str) -> Iterator[None]:
        os.sync()  # Otherwise the operation would pay for writing back what its preparation wrote.
        began_s = time.perf_counter()
        yield
        self.seconds[row] = time.perf_counter() - began_s
