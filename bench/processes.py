"""CPU time per record of `serve --processes` with 1, 2 and 4 processes.

    python -m bench.processes [--rounds N] [--write]

All three run at the same time, and their rounds alternate. A Java producer shares the cores with them. Partitions have
one replica, so each process does its part of the work. `--write` stores the rounds in bench/processes.json, and
regenerates the table in docs/performance.md.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

from bench.client import Client
from bench.pages import PERFORMANCE, Section, wrap
from bench.results import Conditions, Results, describe_conditions, median_and_spread
from bench.servers import cpu_clock_s
from tests.cluster.test_processes import Host, running

DATA: Final = Path(__file__).with_name("processes.json")
PARTITIONS: Final = 12
PROCESSES: Final = (1, 2, 4)
WARM_UP_ROUNDS: Final = 2
CPU: Final = "CPU"


class Load(NamedTuple):
    name: str
    records: int
    size: int


LOADS: Final = (Load("1 KB records, default producer", 300_000, 1000),)


def measure(client: Client, host: Host, load: Load) -> float:
    """Returns the microseconds of CPU time per record, of all processes together."""
    bootstrap, topic = host.bootstrap(), f"t-{time.monotonic_ns()}"
    client.do("create", bootstrap, topic, PARTITIONS, 1)
    pids = [node.pid for node in host.nodes()]
    before = sum(map(cpu_clock_s, pids))
    client.do("produce", bootstrap, topic, load.records, load.size, 1)
    cpu_s = sum(map(cpu_clock_s, pids)) - before
    client.do("delete", bootstrap, topic)
    return round(cpu_s / load.records * 1e6, 2)


def section(results: Results) -> Section:
    lines = ["| load | processes | CPU time per record, µs | relative to one process |", "|---|---:|---:|---:|"]
    for load in LOADS:
        for count in PROCESSES:
            rounds = results.rounds(load.name, str(count), CPU)
            ratio = statistics.median(rounds) / results.median(load.name, "1", CPU)
            lines.append(f"| {load.name} | {count} | {median_and_spread(rounds)} | {ratio:.2f} |")
    conditions = describe_conditions([results.conditions(load.name) for load in LOADS])
    return Section(PERFORMANCE, "processes", "\n".join(lines) + "\n\n" + wrap(conditions))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--write", action="store_true", help="store the rounds, and regenerate the table")
    options = parser.parse_args()
    results, conditions = Results(DATA), Conditions.now(options.rounds, 1.0)
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        directory = Path(name)
        client = Client(directory)
        stack.callback(client.close)
        hosts = {str(count): Host(directory / f"of-{count}", count) for count in PROCESSES}
        for host in hosts.values():
            stack.enter_context(running(host))
        for load in LOADS:
            rounds = [
                {count: measure(client, host, load) for count, host in hosts.items()}
                for _ in range(WARM_UP_ROUNDS + options.rounds)
            ][WARM_UP_ROUNDS:]
            results.put(load.name, conditions, {count: {CPU: [each[count] for each in rounds]} for count in hosts})
    sys.stdout.write(section(results).text + "\n")
    if options.write:
        results.save()
        section(results).write()
    return 0


if __name__ == "__main__":
    sys.exit(main())
