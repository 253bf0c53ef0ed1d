"""Barnabas beside a small native broker: one broker of franz-go's kfake, which is written in Go.

    python -m bench.native_broker [--rounds N] [--write]

It needs Go and Java. Both brokers store their records in files in $TMPDIR, and neither syncs them. The rounds alternate
between them and a second Barnabas, the control. `--write` stores the rounds, and regenerates the table in
docs/reference/performance.md.
"""

from __future__ import annotations

import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from bench.client import Client
from bench.comparison import BARNABAS, CONTROL, format_report
from bench.options import parse_round_options
from bench.pages import NOT_MEASURED, PERFORMANCE, ROOT, Section
from bench.results import Conditions, Results, describe_conditions, median_and_spread
from bench.rows import time_start
from bench.servers import Barnabas, Server, cpu_seconds, wait_until_answering
from tests.support.librdkafka import create_topic
from tests.support.ports import free_ports

DATA: Final = Path(__file__).with_suffix(".json")
SECTION: Final = "native broker"
KFAKE: Final = "kfake"
SOURCES: Final = ROOT / "tests/features/migrate/kfake"
BULK_RECORDS: Final = 300_000
SINGLE_RECORDS: Final = 30_000
WRITING, READING, WRITING_SINGLY = (
    "CPU time to write 1 KB in full batches",
    "CPU time to read those",
    "CPU time to write 100 B in a request of its own",
)
UNITS: Final = {"start": "ms", "idle memory": "MB"} | dict.fromkeys((WRITING, READING, WRITING_SINGLY), "µs per record")


class Kfake:
    name = KFAKE
    replicas = 1
    _process: subprocess.Popen[bytes]

    def __init__(self, directory: Path) -> None:
        self.data = directory / "data"
        self._program = directory / "kfake"
        [self._port] = free_ports(1)
        self.bootstrap = f"127.0.0.1:{self._port}"
        # The build of the tests would be unfair, because it turns the compiler's optimizations off.
        subprocess.run(["go", "build", "-buildvcs=false", "-o", self._program], cwd=SOURCES, check=True)

    @property
    def pids(self) -> list[int]:
        return [self._process.pid]

    def spawn(self) -> None:
        line = [str(self._program), f"-port={self._port}", f"-data={self.data}"]
        self._process = subprocess.Popen(line, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)

    def start(self) -> None:
        self.spawn()
        wait_until_answering(self.bootstrap)

    def stop(self) -> None:
        self._process.communicate()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()


def _time_records(client: Client, scale: float, server: Server) -> Mapping[str, float]:
    topic = f"records-{time.monotonic_ns()}"

    def cost(job: str, count: int, *arguments: object) -> float:
        records, before_s = round(count * scale), cpu_seconds(server)
        client.do(job, server.bootstrap, topic, records, *arguments)
        return (cpu_seconds(server) - before_s) / records * 1e6

    create_topic(server.bootstrap, topic)  # Java's admin client cannot read kfake's response.
    costs = {
        WRITING: cost("produce", BULK_RECORDS, 1000, 1),
        READING: cost("consume", BULK_RECORDS),
        WRITING_SINGLY: cost("produce", SINGLE_RECORDS, 100, 1, "batch.size=1", "linger.ms=0"),
    }
    client.do("delete", server.bootstrap, topic)
    return costs


def _measure(rounds: int, scale: float) -> Mapping[str, Mapping[str, list[float]]]:
    measured: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        directory = Path(name)
        servers: dict[str, Server] = {each: Barnabas(directory / each) for each in (BARNABAS, CONTROL)}
        servers[KFAKE] = Kfake(directory / KFAKE)
        for server in servers.values():
            server.start()
            stack.callback(server.kill)
        client = Client(directory)
        stack.callback(client.close)
        jobs: tuple[Callable[[Server], Mapping[str, float]], ...] = (time_start, partial(_time_records, client, scale))
        for job in jobs:
            for server in servers.values():
                job(server)  # This warms up the client and the caches.
            for _ in range(rounds):
                for column, server in servers.items():
                    for figure, value in job(server).items():
                        measured[column][figure].append(value)
    return measured


def section(results: Results) -> Section:
    if SECTION not in results:
        return Section(PERFORMANCE, SECTION, NOT_MEASURED, NOT_MEASURED)
    lines = ["| | unit | Barnabas | kfake |", "|---|---|---:|---:|"]
    for figure, unit in UNITS.items():
        ours, theirs = (median_and_spread(results.rounds(SECTION, column, figure)) for column in (BARNABAS, KFAKE))
        lines.append(f"| {figure} | {unit} | {ours} | {theirs} |")
    return Section(PERFORMANCE, SECTION, "\n".join(lines), describe_conditions([results.conditions(SECTION)]))


def main() -> int:
    options = parse_round_options(__doc__)
    results, conditions = Results(DATA), Conditions.now(options.rounds, options.scale)
    results.put(SECTION, conditions, _measure(options.rounds, options.scale))
    rows = {figure: {column: each[figure] for column, each in results.measured(SECTION).items()} for figure in UNITS}
    sys.stdout.write(format_report(rows) + "\n")
    if options.write:
        results.save()
        section(results).write()
    return 0


if __name__ == "__main__":
    sys.exit(main())
