"""The gain from a second process: `serve --processes 2` beside a single process, on this machine.

    python -m bench.processes [--rounds N]

Both run at the same time, and rounds alternate; the load is that of the benchmark (BenchClient.java), which shares the
processors with them. Prints medians of throughput and of the CPU that all nodes of a side took. Partitions have one
replica, so each node does its part of the work.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

from bench.client import Client
from bench.results import median_and_spread
from bench.servers import cpu_clock_s
from tests.cluster.test_processes import Host, running

PARTITIONS: Final = 12
PROCESSES: Final = (1, 2)


class Load(NamedTuple):
    name: str
    records: int
    size: int
    connections: int
    settings: tuple[str, ...] = ()


LOADS: Final = (
    Load("1 KB, default producer", 300_000, 1000, 1),
    Load("one record a request, 50 connections", 30_000, 100, 50, ("batch.size=1", "linger.ms=0")),
)


def measure(client: Client, host: Host, load: Load) -> tuple[float, float]:
    """Records per second, and microseconds of CPU time per record."""
    bootstrap, topic = host.bootstrap(), f"t-{time.monotonic_ns()}"
    client.do("create", bootstrap, topic, PARTITIONS, 1)
    pids = [node.pid for node in host.nodes()]
    before = sum(map(cpu_clock_s, pids))
    found = client.do("produce", bootstrap, topic, load.records, load.size, load.connections, *load.settings)
    cpu_s = sum(map(cpu_clock_s, pids)) - before
    client.do("delete", bootstrap, topic)
    return load.records / found["seconds"], cpu_s / load.records * 1e6


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7)
    rounds = parser.parse_args().rounds
    measured: defaultdict[tuple[Load, int], list[tuple[float, float]]] = defaultdict(list)
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        directory = Path(name)
        client = Client(directory)
        stack.callback(client.close)
        hosts = {count: Host(directory / f"of-{count}", count) for count in PROCESSES}
        for host in hosts.values():
            stack.enter_context(running(host))
        for number in range(rounds + 1):
            for load in LOADS:
                for count, host in hosts.items():
                    found = measure(client, host, load)
                    if number:  # The first warms up.
                        measured[load, count].append(found)
    for (load, count), values in measured.items():
        rates, cpu = zip(*values, strict=True)
        sys.stdout.write(
            f"{load.name}, {count} process{'es' if count > 1 else ''}: {median_and_spread(rates)} records/s, "
            f"{median_and_spread(cpu)} µs of CPU a record\n"
        )
    for load in LOADS:
        one, two = (statistics.median(rate for rate, _ in measured[load, count]) for count in PROCESSES)
        sys.stdout.write(f"{load.name}: two do {two / one:.2f} times as much\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
