"""Records a second through a share group, and the server's processor time for them, beside Apache Kafka.

    python -m bench.queues [--rounds N] [--warm-up N] [--only barnabas] [--rows WORD]

Each row fills a topic once. In each round a new group of Java's KafkaShareConsumer works it off, on one server after
the other. The rate counts from the first record to the last; the processor time includes joining and leaving.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

from bench.client import Client
from bench.results import median_and_spread
from bench.servers import Barnabas, Kafka, Server, cpu_seconds

PROPERTIES: Final = {
    "share.coordinator.state.topic.num.partitions": "3",
    # A member gets its partitions with its second heartbeat, which is five seconds later by default.
    "group.share.min.heartbeat.interval.ms": "200",
    "group.share.heartbeat.interval.ms": "200",
    "group.share.assignment.interval.ms": "0",
}


class Load(NamedTuple):
    name: str
    records: int
    size: int
    partitions: int
    workers: int
    release_every: int = 0
    settings: tuple[str, ...] = ()


LOADS: Final = (
    Load("100 B, 1 partition, 4 workers", 1_000_000, 100, 1, 4),
    Load("1 KB, 12 partitions, 4 workers", 300_000, 1000, 12, 4),
    Load("100 B, 1 partition, 4 workers, a tenth released once", 200_000, 100, 1, 4, 10),
    Load(
        "10 records a fetch, 1 partition, 8 workers",
        30_000,
        100,
        1,
        8,
        settings=("share.acquire.mode=record_limit", "max.poll.records=10"),
    ),
)


class Figures(NamedTuple):
    rate: float
    cpu_us: float
    """For each record."""


def one_round(client: Client, server: Server, load: Load, topic: str, group: str) -> Figures:
    client.do("configure", server.bootstrap, "GROUP", group, "share.auto.offset.reset=earliest")
    before_s = cpu_seconds(server)
    job = topic, group, load.records, load.release_every, load.workers, "fetch.max.wait.ms=100", *load.settings
    seconds = client.do("work off", server.bootstrap, *job)["seconds"]
    return Figures(load.records / seconds, (cpu_seconds(server) - before_s) / load.records * 1e6)


def measure(client: Client, servers: Sequence[Server], load: Load, rounds: int) -> list[list[Figures]]:
    """Returns the rounds of each server."""
    topic = f"queue-{LOADS.index(load)}"
    for server in servers:
        client.do("create", server.bootstrap, topic, load.partitions, 1)
        client.do("produce", server.bootstrap, topic, load.records, load.size, 1)
    found = [[one_round(client, each, load, topic, f"{topic}-{n}") for each in servers] for n in range(rounds)]
    return [list(of_server) for of_server in zip(*found, strict=True)]


def row(load: Load, measured: Sequence[Sequence[Figures]]) -> str:
    cells = [load.name]
    for values in (
        [[each.rate / 1000 for each in r] for r in measured],
        [[each.cpu_us for each in r] for r in measured],
    ):
        cells += map(median_and_spread, values)
        if len(values) == 2:
            cells.append(f"{statistics.median(values[0]) / statistics.median(values[1]):.2f}")
    return f"| {' | '.join(cells)} |\n"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--warm-up", type=int, default=3, help="rounds of each row that do not count")
    parser.add_argument("--only", choices=[Barnabas.name, Kafka.name])
    parser.add_argument("--rows", default="", help="only the rows whose name has this")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        client = Client(Path(name))
        stack.callback(client.close)
        kinds = [kind for kind in (Barnabas, Kafka) if options.only in (None, kind.name)]
        servers: list[Server] = [kind(Path(name) / kind.name, properties=PROPERTIES) for kind in kinds]
        for server in servers:
            server.start()
            stack.callback(server.stop)
        sys.stdout.write(f"1,000 records a second, then µs a record, of {' and '.join(s.name for s in servers)}\n")
        for load in LOADS:
            if options.rows in load.name:
                measured = measure(client, servers, load, options.warm_up + options.rounds)
                sys.stdout.write(row(load, [rounds[options.warm_up :] for rounds in measured]))
                sys.stdout.flush()
    return 0


if __name__ == "__main__":
    sys.exit(main())
