"""What `barnabas.transaction.sync.enable` costs on one node: for one producer, and for Kafka Streams.

    python -m bench.transaction_syncs [--rounds N] [--write]

Three nodes run at the same time, and their rounds alternate. A preloaded library adds 20 ms to each sync of the third;
concurrent syncs wait side by side. `--write` stores the rounds, and regenerates the table in bench/RESULTS.md.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from bench.client import Client
from bench.pages import FURTHER_RESULTS, Section, wrap
from bench.results import Conditions, Results, Rounds, describe_conditions, median_and_spread
from bench.row import Figures
from bench.servers import Barnabas
from bench.streams_row import PER_SECOND
from tests.support.faulty_disk import FaultyDisk

DATA: Final = Path(__file__).with_suffix(".json")
SLOW_SYNC_MS: Final = 20
UNSYNCED, SYNCED, SLOW = COLUMNS = ("not synced", "synced", f"synced, {SLOW_SYNC_MS} ms added to each sync")
PRODUCER, STREAMS = "one producer", "Kafka Streams"
TOPIC: Final = "transactions"
WARM_UP_TRANSACTIONS: Final = 3000
WARM_UP_ROUNDS: Final = 2
TRANSACTIONS: Final = 30
STREAMS_ROUND_S: Final = 4


def _commit(client: Client, node: Barnabas) -> Figures:
    seconds = client.do("transactions", node.bootstrap, TOPIC, TRANSACTIONS, 10)["seconds"]
    return {"a transaction": seconds / TRANSACTIONS * 1000}


def _stream(client: Client, node: Barnabas) -> Figures:
    found = client.do("run pipeline", node.bootstrap, PER_SECOND * STREAMS_ROUND_S, PER_SECOND)
    return {"end to end, p50": found["p50_ms"], "end to end, p99": found["p99_ms"]}


def _alternate(
    measure: Callable[[Client, Barnabas], Figures], client: Client, nodes: Mapping[str, Barnabas], rounds: int
) -> Mapping[str, Rounds]:
    measured: dict[str, dict[str, list[float]]] = {column: {} for column in nodes}
    for number in range(-WARM_UP_ROUNDS, rounds):
        for column, node in nodes.items():
            for figure, value in measure(client, node).items():
                if number >= 0:
                    measured[column].setdefault(figure, []).append(round(value, 2))
    return measured


def section(results: Results) -> Section:
    lines = [f"| milliseconds | {' | '.join(COLUMNS)} |", "|---|---:|---:|---:|"]
    for row in PRODUCER, STREAMS:
        for figure in results.figures(row, SYNCED):
            cells = (median_and_spread(results.rounds(row, column, figure)) for column in COLUMNS)
            lines.append(f"| {row}: {figure} | {' | '.join(cells)} |")
    conditions = describe_conditions([results.conditions(STREAMS)])
    return Section(FURTHER_RESULTS, "transaction syncs", "\n".join(lines) + "\n\n" + wrap(conditions))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--write", action="store_true", help="store the rounds, and regenerate the table")
    options = parser.parse_args()
    results, conditions = Results(DATA), Conditions.now(options.rounds, 1.0)
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        directory = Path(name)
        client, disk = Client(directory), FaultyDisk(directory / "disk")
        stack.callback(client.close)
        nodes = {}
        for number, column in enumerate(COLUMNS):
            properties = {"barnabas.transaction.sync.enable": "false" if column == UNSYNCED else "true"}
            node = nodes[column] = Barnabas(directory / f"node{number}", properties=properties)
            stack.callback(node.kill)
            node.start(disk.environment if column == SLOW else None)
            client.do("create", node.bootstrap, TOPIC, 12, 1)
        client.do("transactions", nodes[UNSYNCED].bootstrap, TOPIC, WARM_UP_TRANSACTIONS, 10)
        disk.slow_syncs(nodes[SLOW].data, SLOW_SYNC_MS)
        results.put(PRODUCER, conditions, _alternate(_commit, client, nodes, options.rounds))
        for number, node in enumerate(nodes.values()):
            client.do("start pipeline", node.bootstrap, f"pipeline{number}", 1)
            stack.callback(client.do, "stop pipeline", node.bootstrap)
        results.put(STREAMS, conditions, _alternate(_stream, client, nodes, options.rounds))
    sys.stdout.write(section(results).text + "\n")
    if options.write:
        results.save()
        section(results).write()
    return 0


if __name__ == "__main__":
    sys.exit(main())
