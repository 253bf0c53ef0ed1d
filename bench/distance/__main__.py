"""Measures distant clients, replicas and commands on three generated nodes, beside plain TCP and Apache Kafka.

It needs root, `ip`, /dev/net/tun, Java, and 2 GB in /dev/shm: the nodes sync to memory, so that no disk is measured.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from bench.distance.cluster import Cluster
from bench.distance.page import COLUMNS, DATA, NAME, section
from bench.distance.rows import ROWS, measure_tcp
from bench.results import Conditions, Results

_BUFFERS: Final = ("socket.send.buffer.bytes", "socket.receive.buffer.bytes", "replica.socket.receive.buffer.bytes")
KAFKA_SETTINGS: Final = {"kafka": "", "kafka-tuned": "\n".join(f"{key}=-1" for key in _BUFFERS)}


def measure_column(cluster: Cluster, column: str, rows: list[str], rounds: int) -> dict[str, list[float]]:
    if column in KAFKA_SETTINGS:
        cluster.switch_to_kafka(KAFKA_SETTINGS[column])
        rows = [each for each in rows if each != "commands"]
    if column != "tcp":
        cluster.warm_up()
    measured: dict[str, list[float]] = {}
    for measure in [measure_tcp] if column == "tcp" else [ROWS[each] for each in rows]:
        for _ in range(rounds):
            cluster.settle()
            for figure, value in measure(cluster).items():
                sys.stderr.write(f"{column}: {figure}: {value:.1f}\n")
                measured.setdefault(figure, []).append(round(value, 2))
    return measured


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--columns", nargs="+", choices=COLUMNS, default=list(COLUMNS))
    parser.add_argument(
        "--write", action="store_true", help="store the rounds of a whole table, and write the manual's"
    )
    options = parser.parse_args()
    results, conditions = Results(DATA), Conditions.now(options.rounds, 1.0)
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-", dir="/dev/shm") as name, ExitStack() as stack:
        cluster = Cluster(Path(name), stack)
        columns = [each for each in COLUMNS if each in options.columns]
        results.put(
            NAME, conditions, {each: measure_column(cluster, each, options.rows, options.rounds) for each in columns}
        )
    sys.stdout.write(section(results).text + "\n")
    if options.write and {*options.rows, *columns} == {*ROWS, *COLUMNS}:
        results.save()
        section(results).write()


if __name__ == "__main__":
    main()
