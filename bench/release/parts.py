"""The parts of the comparison. Each returns its rows, all of which are costs: lower is better."""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from bench.capacity.__main__ import measure_rows, parse_arguments
from bench.comparison import BARNABAS, CONTROL, PREVIOUS, ByServer
from bench.fleet import figures, page
from bench.fleet.load import build_clients
from bench.fleet.scenarios import MANY_PARTITIONS, Plan, Server, by_figure, measure_steady, select_publishable, steady
from bench.operations.scenarios import SCENARIOS, measure
from bench.pages import ROOT
from bench.peers import Checkouts
from bench.release.commands import measure_commands
from bench.release.many_topics import measure_doctor
from bench.results import Rounds
from bench.rows import IDLE_S
from bench.servers import Barnabas, resident_megabytes, wait_until_answering

Rows = Mapping[str, ByServer]

PARTITIONS_TRAFFIC: Final = 0.05
"""The share of the fleet's traffic at which two cores sustain five nodes with 20,000 partitions each."""
OPERATIONS_SCALE: Final = 0.25
_WITHOUT_BACKUP: Final = {
    BARNABAS: "barnabas without a backup",
    CONTROL: "barnabas without a backup",
    PREVIOUS: "previous without a backup",
}
"""The node whose CPU time is subtracted from each server's. Much of a backup runs on the event loop, so only that
difference shows its cost."""


@dataclass(frozen=True)
class Run:
    directory: Path
    checkouts: Checkouts
    rounds: int | None = None
    """By default, each part has its own number."""
    scale: float = 1
    capacity_rows: Sequence[str] = ()

    def plan_fleet(self) -> Plan:
        clients = build_clients(self.directory)
        return Plan(self.directory, clients, self.checkouts, self.rounds or Plan.rounds, scale=self.scale)


def fleet(run: Run) -> Rows:
    """The CPU time, memory and latencies of a node with many mostly idle clients."""
    return page.list_costs(by_figure(select_publishable(figures.STEADY, steady(run.plan_fleet()))))


def capacity(run: Run) -> Rows:
    """The CPU time of each kind of request on a saturated core."""
    options = parse_arguments(["--no-floor"])
    options.rows, options.directory, options.rounds = run.capacity_rows, run.directory, run.rounds or options.rounds
    return {f"{name}, µs": result.cpu_us for name, result in measure_rows(options, run.checkouts)}


def start(run: Run) -> Rows:
    """The time until an empty node responds, and its memory when it is idle."""
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with ExitStack() as stack:
        nodes = {name: Barnabas(run.directory / name) for name in run.checkouts}
        for name, node in nodes.items():
            node.checkout = run.checkouts[name] or ROOT
            stack.callback(node.kill)
            node.start().stop()  # Formats its storage.
        order = list(nodes)
        for _ in range(run.rounds or 8):
            for name in order:
                began_s = time.monotonic()
                nodes[name].spawn()
                wait_until_answering(nodes[name].bootstrap)
                rows["start, ms"][name].append(1000 * (time.monotonic() - began_s))
            time.sleep(IDLE_S)
            for name, node in nodes.items():
                rows["idle memory, MB"][name].append(resident_megabytes(node))
                node.ask_to_stop()
            for node in nodes.values():
                node.stop()
            order.append(order.pop(0))
    return rows


def commands(run: Run) -> Rows:
    """The everyday commands, SQL and a backup, each with a node of its own version."""
    return measure_commands(run.directory, run.checkouts, run.rounds or 3, run.scale)


def doctor(run: Run) -> Rows:
    """`doctor` with 5,000 topics, of which 50 are for dead letters."""
    return measure_doctor(run.directory, run.checkouts, run.rounds or 8, run.scale)


def operations(run: Run) -> Rows:
    """The time for topics, restarts, a recovery, compaction and replicas, at a quarter of their published size."""
    rows: dict[str, ByServer] = {}
    for scenario in SCENARIOS.values():
        if scenario.is_short:
            scenario = scenario._replace(warm_up=min(scenario.warm_up, 1))  # There is no JVM.
            measured = measure(scenario, run.checkouts, run.rounds or 4, OPERATIONS_SCALE * run.scale, run.directory)
            rows |= {f"{name}, s": rounds for name, rounds in measured.items()}
    return rows


def partitions(run: Run) -> Rows:
    """The CPU time of the backup and the watcher with 20,000 mostly idle partitions."""
    servers = {name: Server(checkout) for name, checkout in run.checkouts.items()}
    servers |= {other: Server(run.checkouts[name], has_backup=False) for name, other in _WITHOUT_BACKUP.items()}
    columns = measure_steady(run.plan_fleet(), MANY_PARTITIONS.with_traffic(PARTITIONS_TRAFFIC), servers)
    return list_background_costs(by_figure(select_publishable(figures.PARTITIONS, columns)))


def list_background_costs(columns: Mapping[str, Rounds]) -> Rows:
    def subtract(one: Sequence[float], other: Sequence[float]) -> list[float]:
        return [first - second for first, second in zip(one, other, strict=True)]

    rows: dict[str, dict[str, Sequence[float]]] = defaultdict(dict)
    for name, other in _WITHOUT_BACKUP.items():
        own, without = columns[name], columns[other]
        both = subtract(own[figures.CPU], subtract(without[figures.CPU], without[figures.WATCHER_CPU]))
        rows["the backup, % of a core"][name] = subtract(both, own[figures.WATCHER_CPU])
        rows["the watcher, % of a core"][name] = own[figures.WATCHER_CPU]
        rows["the backup and the watcher, % of a core"][name] = both
        rows["all processes, % of a core"][name] = own[figures.CPU]
        rows["memory (PSS), MB"][name] = own[figures.MEMORY]
    return rows


PARTS: Final[Mapping[str, Callable[[Run], Rows]]] = {
    part.__name__: part for part in (start, commands, doctor, operations, fleet, capacity, partitions)
}
