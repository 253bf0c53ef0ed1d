"""Side by side with Apache Kafka: rounds alternate, both servers are warm, medians and spread are reported.

    python -m bench.run [--rows TEXT ...] [--rounds N] [--scale F] [--resume] [--write] [--list]

With `--write`, each row is stored in bench/results.json as soon as it is measured, and the figures in README.md and
docs/performance.md are regenerated. So a run can be interrupted, and continued with `--resume`, which skips the rows
already measured at this commit.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from bench import headline
from bench.client import Client
from bench.clusters import Cluster
from bench.results import Conditions, Results, median_and_spread
from bench.row import Job, Row, Servers
from bench.rows import ROWS
from bench.servers import Barnabas, Kafka, Server, Stores

WARM_UPS = 3
WARM_UP_RECORDS = 300_000


def say(text: str) -> None:
    sys.stderr.write(text + "\n")


@contextmanager
def running_servers(client: Client, directory: Path, servers_class: Servers = Servers.NODES) -> Iterator[list[Server]]:
    servers: list[Server]
    if servers_class is Servers.SECURED:
        stores = Stores(directory)
        servers = [Barnabas(directory / "barnabas", stores), Kafka(directory / "kafka", stores)]
        for server in servers:
            client.do("secure", server.bootstrap, *(f"{key}={text}" for key, text in stores.of_clients.items()))
    elif servers_class is Servers.CLUSTERS:
        servers = [Cluster(name, directory / name) for name in ("barnabas", "kafka")]
    else:
        servers = [Barnabas(directory / "barnabas"), Kafka(directory / "kafka")]
    try:
        for server in servers:
            server.start()
        yield servers
    finally:
        for server in servers:
            server.kill()
        shutil.rmtree(directory, ignore_errors=True)


def warm_up(client: Client, servers: Sequence[Server]) -> None:
    """A JVM spends its first minute compiling. That must not count, for the client or for Kafka."""
    for number in range(WARM_UPS):
        # Never reuse a name: Kafka's clients may keep stale metadata of the deleted topic.
        topic = f"warm-up-{number}"
        for server in servers:
            client.do("create", server.bootstrap, topic, 12, server.replicas)
            client.do("produce", server.bootstrap, topic, WARM_UP_RECORDS, 500, 4)
            client.do("consume", server.bootstrap, topic, WARM_UP_RECORDS)
            client.do("delete", server.bootstrap, topic)


def measure(
    row: Row, client: Client, servers: Sequence[Server], rounds: int, scale: float
) -> dict[str, dict[str, list[float]]]:
    """Server to figure to values; the first rounds warm both servers up and are not counted."""
    measured: dict[str, dict[str, list[float]]] = {
        server.name: {name: [] for name in row.figures} for server in servers
    }
    if row.prepare is not None:
        for server in servers:
            row.prepare(Job(client, server, 0, scale))
    for number in range(rounds + row.warm_up_rounds):
        for server in servers if number % 2 else reversed(servers):
            figures = row.measure(Job(client, server, number, scale))
            shown = ", ".join(f"{name} {value:.4g}" for name, value in figures.items())
            say(f"{row.name} [{number}] {server.name}: {shown}")
            if number >= row.warm_up_rounds:
                for name, value in figures.items():
                    measured[server.name][name].append(float(f"{value:.4g}"))
    if row.finish is not None:
        for server in servers:
            row.finish(Job(client, server, 0, scale))
    for name in row.figures:
        ours, theirs = measured["barnabas"][name], measured["kafka"][name]
        say(f"{row.name}: {name}: {median_and_spread(ours)} beside {median_and_spread(theirs)}")
    return measured


def _chosen(texts: Sequence[str]) -> list[Row]:
    """A text that is a row's whole name means that row alone."""
    names = {row.name for row in ROWS}
    return [
        row for row in ROWS
        if not texts or row.name in texts or any(text in row.name for text in texts if text not in names)
    ]  # fmt: skip


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", nargs="*", default=[], help="only rows of these names, or with these texts in them")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--scale", type=float, default=1.0, help="fraction of the full amount of data a round")
    parser.add_argument("--resume", action="store_true", help="leave out rows that were measured at this commit")
    parser.add_argument("--write", action="store_true", help="keep what is measured")
    parser.add_argument("--list", action="store_true", help="print the names of the rows, and measure nothing")
    parser.add_argument("--directory", type=Path, help="where the servers' data go, by default in a temporary one")
    options = parser.parse_args()
    results = Results()
    chosen = _chosen(options.rows)
    if options.list:
        sys.stdout.writelines(f"{row.name}\n" for row in chosen)
        return 0
    if options.resume:
        chosen = [row for row in chosen if not results.is_current(row.name, options.rounds, options.scale)]
    conditions = Conditions.now(options.rounds, options.scale)

    def run(row: Row, servers: Sequence[Server]) -> None:
        measured = measure(row, client, servers, options.rounds, options.scale)
        if options.write:
            results.put(row.name, conditions, measured)
            results.save()
            for section in headline.sections(results):
                section.write()

    with tempfile.TemporaryDirectory(prefix="barnabas-bench-", dir=options.directory) as name:
        directory = Path(name)
        client = Client(directory)
        try:
            for kind in Servers:
                shared = [row for row in chosen if row.shared and row.servers is kind]
                if shared:
                    with running_servers(client, directory / f"shared-{kind.value}", kind) as servers:
                        warm_up(client, servers)
                        for row in shared:
                            run(row, servers)
            for number, row in enumerate(row for row in chosen if not row.shared):
                with running_servers(client, directory / f"own-{number}", row.servers) as servers:
                    run(row, servers)
        finally:
            client.close()
    return 0


if __name__ == "__main__":
    sys.exit(main())
