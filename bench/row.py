"""A benchmark row: a job that stock clients run against one server, and the figures that it yields.

A row's `measure` does the job once and returns its figures by name; `figures` gives their units, and whether higher is
better. Rows that are not `shared` get new servers of their own; the others run one after the other against the same
two.

CPU is the CPU time of the server's process tree while the job ran.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from enum import Enum

from bench.client import Client
from bench.servers import Server, cpu_seconds

Figures = Mapping[str, float]


@dataclass(frozen=True)
class Figure:
    unit: str
    higher_is_better: bool = False


@dataclass(frozen=True)
class Job:
    """The input of a round. `scale` is the fraction of the full amount of data."""

    client: Client
    server: Server
    number: int
    scale: float


class Servers(Enum):
    NODES = "nodes"
    """Single nodes."""
    CLUSTERS = "clusters"
    """Clusters of three nodes, with every topic replicated to all of them."""
    SECURED = "secured"
    """Single nodes with TLS."""


@dataclass(frozen=True)
class Row:
    name: str
    figures: Mapping[str, Figure]
    measure: Callable[[Job], Figures]
    prepare: Callable[[Job], None] | None = None
    finish: Callable[[Job], None] | None = None
    shared: bool = True
    servers: Servers = Servers.NODES
    warm_up_rounds: int = 1
    rounds_max: int = 100
    """A fixed number of rounds, independent of the other rows, because some rounds take minutes."""


def timed(job: Job, name: str, *arguments: object) -> tuple[float, float]:
    """(seconds, CPU seconds of the server)"""
    before = cpu_seconds(job.server)
    seconds = job.client.do(name, job.server.bootstrap, *arguments)["seconds"]
    return seconds, cpu_seconds(job.server) - before
