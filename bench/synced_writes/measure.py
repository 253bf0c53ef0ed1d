"""Measures rows on several servers. All of them run at once, and their rounds alternate."""

from __future__ import annotations

from collections.abc import Generator, Mapping, Sequence
from contextlib import ExitStack, closing
from itertools import groupby
from pathlib import Path
from typing import Final

from bench.client import Client
from bench.comparison import KAFKA
from bench.peers import Checkouts
from bench.results import Rounds
from bench.servers import working_cpu_s
from bench.synced_writes import loads
from bench.synced_writes.rows import Row
from bench.synced_writes.setups import Deployment, deployed

WRITES: Final = "disk writes per 1,000"
AMPLIFICATION: Final = "disk bytes per byte"
CPU: Final = "CPU time for each, µs"
WARM_UP_S: Final = 4
KAFKA_WARM_UP_S: Final = 10


def measure_rows(
    rows: Sequence[Row], checkouts: Checkouts, directory: Path, rounds: int, scale: float
) -> Generator[tuple[Row, Mapping[str, Rounds]]]:
    """Yields each row with its figures by server. `scale` shortens the rounds and the warm-up."""
    with closing(Client(directory)) as client:
        for number, (setup, same_setup) in enumerate(groupby(rows, lambda row: row.setup)):
            with ExitStack() as stack:
                servers = {}
                for name, checkout in checkouts.items():
                    folder = directory / f"{number}-{name}"
                    servers[name] = stack.enter_context(deployed(setup, checkout, folder, client))
                if KAFKA in servers:
                    loads.send_in_bulk(servers[KAFKA], 12, KAFKA_WARM_UP_S * scale)
                    loads.send_one_by_one(servers[KAFKA], 12, KAFKA_WARM_UP_S * scale)
                for row in same_setup:
                    yield row, _measure_row(row, servers, rounds, scale)


def _measure_row(row: Row, servers: Mapping[str, Deployment], rounds: int, scale: float) -> Mapping[str, Rounds]:
    warm_up = row.warm_up or row.load
    for nodes in servers.values():
        warm_up(nodes, row.partitions, WARM_UP_S * scale)
        nodes.count_writes()  # Writing back must not disturb the round of another server.
    measured: dict[str, dict[str, list[float]]] = {name: {} for name in servers}
    for _ in range(rounds):
        for name, nodes in servers.items():
            for figure, value in _measure_round(row, nodes, row.seconds * scale).items():
                measured[name].setdefault(figure, []).append(round(value, 3))
    return measured


def _measure_round(row: Row, nodes: Deployment, seconds: float) -> dict[str, float]:
    before, cpu_before_s = nodes.count_writes(), working_cpu_s(nodes.cluster)
    outcome = row.load(nodes, row.partitions, seconds)
    cpu_s, after = working_cpu_s(nodes.cluster) - cpu_before_s, nodes.count_writes()
    figures = dict(outcome.figures)
    if outcome.operations:
        figures[CPU] = cpu_s / outcome.operations * 1e6
    if before is None or after is None:
        return figures
    if outcome.operations:
        figures[WRITES] = (after.operations - before.operations) / outcome.operations * 1000
    if outcome.bulk_bytes:
        figures[AMPLIFICATION] = (after.bytes - before.bytes) / outcome.bulk_bytes
    return figures
