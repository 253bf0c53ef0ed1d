"""Records per second through a share group, and the server's CPU time for them, beside Apache Kafka.

    python -m bench.queues [--rounds N] [--warm-up N] [--only barnabas] [--rows WORD] [--growth]

Each row fills a topic once. In each round a new group of Java's KafkaShareConsumer works it off, on one server after
the other. The rate counts from the first record to the last; the CPU time includes joining and leaving.
With `--growth` both servers are Barnabas, and one has ten times the workers, the partitions or the records in flight.
"""

from __future__ import annotations

import argparse
import statistics
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from bench.client import Client
from bench.results import median_and_spread
from bench.servers import Barnabas, Kafka, Server, cpu_seconds, resident_megabytes

PROPERTIES: Final = {
    "share.coordinator.state.topic.num.partitions": "3",
    # A member gets its partitions with its second heartbeat, which is five seconds later by default.
    "group.share.min.heartbeat.interval.ms": "200",
    "group.share.heartbeat.interval.ms": "200",
    "group.share.assignment.interval.ms": "0",
    "group.share.max.partition.max.record.locks": "10000",
}


class Load(NamedTuple):
    name: str
    records: int
    size: int
    partitions: int
    workers: int
    release_every: int = 0
    settings: tuple[str, ...] = ()
    slow_every: int = 0
    """One record in so many is slow, and the records behind it stay in flight. It is also the limit on locks."""


LOADS: Final = (
    Load("100 B, 1 partition, 4 workers", 1_000_000, 100, 1, 4),
    Load("1 KB, 12 partitions, 4 workers", 300_000, 1000, 12, 4),
    Load("100 B, 1 partition, 4 workers, a tenth released once", 200_000, 100, 1, 4, 10),
    Load(
        "10 records per fetch, 1 partition, 8 workers",
        30_000,
        100,
        1,
        8,
        settings=("share.acquire.mode=record_limit", "max.poll.records=10"),
    ),
)


_WORKERS: Final = LOADS[-1]._replace(name="40 and 4 workers", records=10_000, workers=4)
_PARTITIONS: Final = LOADS[-1]._replace(name="120 and 12 partitions", partitions=12, workers=4)
_ONE_BY_ONE: Final = ("share.acquire.mode=record_limit", "max.poll.records=1")
_IN_FLIGHT: Final = Load("10,000 and 1,000 records in flight", 10_000, 100, 1, 4, settings=_ONE_BY_ONE, slow_every=1000)
GROWTH: Final = (
    (_WORKERS, _WORKERS._replace(workers=40)),
    (_PARTITIONS, _PARTITIONS._replace(partitions=120)),
    (_IN_FLIGHT, _IN_FLIGHT._replace(slow_every=10_000)),
)
HEADING: Final = "1,000 records per second, µs per record, and MB, of"


class Figures(NamedTuple):
    rate: float
    """In thousands of records per second."""
    cpu_us: float
    """For each record."""
    megabytes: float


class Side(NamedTuple):
    server: Server
    load: Load


def fill(client: Client, server: Server, load: Load, topic: str) -> None:
    client.do("create", server.bootstrap, topic, load.partitions, 1)
    client.do("produce", server.bootstrap, topic, load.records, load.size, 1)


def one_round(client: Client, server: Server, load: Load, topic: str, group: str) -> Figures:
    locks = [f"share.partition.max.record.locks={load.slow_every}"] if load.slow_every else []
    client.do("configure", server.bootstrap, "GROUP", group, "share.auto.offset.reset=earliest", *locks)
    before_s = cpu_seconds(server)
    job = topic, group, load.records, load.release_every, load.slow_every, load.workers
    seconds = client.do("work off", server.bootstrap, *job, "fetch.max.wait.ms=100", *load.settings)["seconds"]
    cpu_s = cpu_seconds(server) - before_s
    return Figures(load.records / seconds / 1000, cpu_s / load.records * 1e6, resident_megabytes(server))


def measure(client: Client, sides: Sequence[Side], topic: str, options: argparse.Namespace) -> None:
    """Prints a row with each figure of each side, and their ratio."""
    for server, load in sides:
        fill(client, server, load, topic)
    numbers = range(options.warm_up + options.rounds)
    rounds = [[one_round(client, *side, topic, f"{topic}-{number}") for side in sides] for number in numbers]
    cells = [sides[0].load.name]
    for figure in Figures._fields:
        values = [[getattr(each, figure) for each in side] for side in zip(*rounds[options.warm_up :], strict=True)]
        cells += map(median_and_spread, values)
        if len(values) == 2:
            cells.append(f"{statistics.median(values[0]) / statistics.median(values[1]):.2f}")
    sys.stdout.write(f"| {' | '.join(cells)} |\n")
    sys.stdout.flush()


@contextmanager
def running(kinds: Sequence[type[Barnabas | Kafka]]) -> Iterator[list[Server]]:
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        servers: list[Server] = [kind(Path(name, str(at)), properties=PROPERTIES) for at, kind in enumerate(kinds)]
        for server in servers:
            server.start()
            stack.callback(server.stop)
        yield servers


def beside_kafka(client: Client, options: argparse.Namespace) -> None:
    with running([kind for kind in (Barnabas, Kafka) if options.only in (None, kind.name)]) as servers:
        sys.stdout.write(f"{HEADING} {' and '.join(each.name for each in servers)}\n")
        for number, load in enumerate(LOADS):
            if options.rows in load.name:
                measure(client, [Side(server, load) for server in servers], f"queue-{number}", options)


def growth(client: Client, options: argparse.Namespace) -> None:
    """Each load has a new node, so that its memory is its own."""
    sys.stdout.write(f"{HEADING} ten times the size and the usual one\n")
    for usual, large in GROWTH:
        if options.rows in usual.name:
            with running([Barnabas, Barnabas]) as (first, second):
                measure(client, [Side(first, large), Side(second, usual)], "queue", options)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--warm-up", type=int, default=3, help="rounds of each row that do not count")
    parser.add_argument("--only", choices=[Barnabas.name, Kafka.name])
    parser.add_argument("--rows", default="", help="only the rows whose name has this")
    parser.add_argument("--growth", action="store_true", help="Barnabas at ten times the size beside the usual size")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, closing(Client(Path(name))) as client:
        (growth if options.growth else beside_kafka)(client, options)
    return 0


if __name__ == "__main__":
    sys.exit(main())
