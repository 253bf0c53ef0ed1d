"""Side by side with Apache Kafka: rounds alternate, both servers are warm, medians and spread are reported.

    python -m bench.run [--rows TEXT ...] [--rounds N] [--scale F] [--warm-up SECONDS] [--resume] [--write] [--list]

With `--write`, each row is stored in bench/results.json as soon as it is measured, and the figures in README.md and
the other pages are regenerated. So a run can be interrupted, and continued with `--resume`, which skips the rows
already measured at this commit. Each row then waits for an idle machine. A figure in which Kafka is still improving
at the end of the warm-up time is not stored, and neither is a row without its first figure.
"""

from __future__ import annotations

import argparse
import shutil
import signal
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from statistics import median

from bench import headline
from bench.client import Client
from bench.clusters import Cluster
from bench.fairness import COMPILER_SHARE_MAX, ROUNDS_COMPARED_MIN, has_stopped_improving, wait_until_idle
from bench.generated_cluster import GeneratedCluster
from bench.results import Conditions, Results, median_and_spread
from bench.row import Figures, Job, Row, Servers
from bench.rows import ROWS
from bench.servers import Barnabas, Kafka, Server, Stores, compiler_cpu_s
from commands.connecting.connection import read_properties

WARM_UPS = 3
WARM_UP_RECORDS = 300_000
COMPILING = "compiler share"
SHORT_RETRY = {"add.partitions.to.txn.retry.backoff.ms": "1"}
"""By default Kafka pauses for 20 ms between two transactions of one producer, which would be all that a row shows."""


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
    elif servers_class in (Servers.GENERATED_NODES, Servers.GENERATED_CLUSTERS):
        size = 1 if servers_class is Servers.GENERATED_NODES else 3
        servers = [GeneratedCluster(name, directory / name, size) for name in ("barnabas", "kafka")]
    else:
        servers = [Barnabas(directory / "barnabas"), Kafka(directory / "kafka", None, SHORT_RETRY)]
    try:
        for server in servers:
            server.start()
            if isinstance(server, GeneratedCluster):
                settings = read_properties(str(server.client_file))
                # A job is one line, and PEM allows spaces for its line ends.
                words = [f"{key}={text}".replace("\n", " ") for key, text in settings.items()]
                client.do("secure", server.bootstrap, *words)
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
    row: Row, client: Client, servers: Sequence[Server], rounds: int, scale: float, warm_up_max_s: float
) -> dict[str, dict[str, list[float]]]:
    """Returns the last rounds by server and figure, without the figures in which Kafka was still improving."""
    ours, kafka = servers
    history: dict[str, list[Figures]] = {server.name: [] for server in servers}

    def run_round(server: Server, is_warm_up: bool = False) -> None:
        number = len(history[server.name])
        began_s, compiled_s = time.monotonic(), sum(map(compiler_cpu_s, server.pids))
        figures = dict(row.measure(Job(client, server, number, scale, is_warm_up)))
        compiled_s = sum(map(compiler_cpu_s, server.pids)) - compiled_s
        figures[COMPILING] = compiled_s / len(server.pids) / (time.monotonic() - began_s)
        history[server.name].append(figures)
        shown = ", ".join(f"{name} {value:.4g}" for name, value in figures.items())
        say(f"{row.name} [{number}] {server.name}: {shown}")

    def improving(compared: int) -> list[str]:
        # The rounds of a cold JVM can be level for a while.
        is_compiling = median(each[COMPILING] for each in history[kafka.name][-compared:]) > COMPILER_SHARE_MAX
        costs = {
            name: [figure.cost(each[name]) for each in history[kafka.name]]
            for name, figure in row.figures.items()
            if figure.needs_warm_up
        }
        return [name for name in costs if is_compiling or not has_stopped_improving(costs[name], compared)]

    for server in servers:
        if row.prepare is not None:
            row.prepare(Job(client, server, 0, scale))
        run_round(server, is_warm_up=True)
    began_s = time.monotonic()
    while improving(ROUNDS_COMPARED_MIN) and time.monotonic() - began_s < warm_up_max_s:
        run_round(kafka, is_warm_up=True)
    spare_s = warm_up_max_s - (time.monotonic() - began_s)
    # Noise can end a warm-up early. Then the rounds go on, and the first ones count as warm-up too.
    for number in count(1):
        began_s = time.monotonic()
        for server in (ours, kafka) if number % 2 else (kafka, ours):
            run_round(server)
        if number > rounds:
            spare_s -= time.monotonic() - began_s
        if number >= rounds and (spare_s <= 0 or not improving(rounds)):
            break
    if row.finish is not None:
        for server in servers:
            row.finish(Job(client, server, 0, scale))
    measured: dict[str, dict[str, list[float]]] = {server: {} for server in history}
    for name in row.figures:
        if name in improving(rounds):
            say(f"{row.name}: {name}: left out, because Kafka was still improving; raise --warm-up")
            continue
        for server_name, figures in history.items():
            measured[server_name][name] = [float(f"{each[name]:.4g}") for each in figures[-rounds:]]
        say(f"{row.name}: {name}: {' beside '.join(median_and_spread(each[name]) for each in measured.values())}")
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
    parser.add_argument("--warm-up", type=float, default=300, metavar="SECONDS", help="Kafka's longest for one row")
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
        if options.write and row.shared:
            wait_until_idle()
        measured = measure(row, client, servers, options.rounds, options.scale, options.warm_up)
        if options.write and next(iter(row.figures)) in measured["kafka"]:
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
                if options.write:
                    wait_until_idle()  # Three cold JVMs are not idle for minutes after their start.
                with running_servers(client, directory / f"own-{number}", row.servers) as servers:
                    run(row, servers)
        finally:
            client.close()
    return 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # Stops the servers too.
    sys.exit(main())
