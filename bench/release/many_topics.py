"""Measures `doctor` of several builds, each against a node of its own with 5,000 topics.

One topic in a hundred is a dead letter topic, and some of those have records, so that `doctor` runs all its checks.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import batched
from pathlib import Path
from typing import Final

from bench.comparison import ByServer
from bench.fleet.cluster import FleetCluster
from bench.pages import ROOT
from bench.peers import Checkouts, program_of
from bench.release.commands import COMMANDS, time_command

TOPICS: Final = 5000
TOPICS_PER_DEAD_LETTER_TOPIC: Final = 100
TOPICS_WITH_LETTERS: Final = 3


def _set_up(cluster: FleetCluster, count: int) -> None:
    cluster.generate()
    node = cluster.nodes[0]
    names = [f"events-{n}" if n % TOPICS_PER_DEAD_LETTER_TOPIC else f"events-{n}-dlt" for n in range(count)]
    for some in batched(names, 500, strict=False):
        node.run("topic", "create", *some, "-p", "1")
    for name in names[::TOPICS_PER_DEAD_LETTER_TOPIC][:TOPICS_WITH_LETTERS]:
        node.run("produce", name, "failed")
    node.run("group", "seek", "readers", "-t", names[-1], "--to", "end", "-y")


def measure_doctor(directory: Path, checkouts: Checkouts, rounds: int, scale: float) -> Mapping[str, ByServer]:
    builds = {name: checkout or ROOT for name, checkout in checkouts.items()}
    rows: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with ExitStack() as stack:
        clusters = {}
        for name, checkout in builds.items():
            clusters[name] = FleetCluster(name, directory / name, 1, program_of(checkout))
            stack.callback(clusters[name].kill)
            _set_up(clusters[name], max(1, round(TOPICS * scale)))
        pool = stack.enter_context(ThreadPoolExecutor(1))  # `time_command` binds its thread to one core.
        for number in range(1 + rounds):
            for name, checkout in builds.items():
                cpu_s, elapsed_s = pool.submit(time_command, COMMANDS["doctor"], {}, clusters[name], checkout).result()
                if number:  # The first round is a warm-up.
                    rows["doctor: CPU time, ms"][name].append(1000 * cpu_s)
                    rows["doctor: elapsed, ms"][name].append(1000 * elapsed_s)
    return rows
