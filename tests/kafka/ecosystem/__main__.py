"""Kafka Streams, Kafka Connect, Flink and queues at work on three nodes, while they and the nodes are killed.

    python -m tests.kafka.ecosystem [--kills N] [--seed N] [--only TEXT] [--broker barnabas|kafka] [--nodes N]

The expected output is computed from the input, and compared record by record. The same seed gives the same input and
the same rounds, but their timing depends on the machine. If a check fails, the exit code is 1 and all data and logs are
kept. `--broker kafka` uses Apache Kafka's nodes, to find out whether the broker is at fault.
"""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from tests.kafka.ecosystem import connect, queues, streams
from tests.kafka.ecosystem.brokers import CLEANING, MISSED_SOON, broker_settings
from tests.kafka.ecosystem.compaction import connectors, schemas, stores
from tests.kafka.ecosystem.faults import Faults, Node
from tests.kafka.ecosystem.flink import run as flink
from tests.kafka.ecosystem.flink.releases import FLINK_1_18, FLINK_2_2
from tests.support.cluster import CLUSTER_PROPERTIES, COMBINED, Cluster, running_cluster
from tests.support.kafka_cluster import KafkaCluster, running_kafka_cluster
from tests.support.long_runs import directory_of_run, parser_of_kills, say

RUNS: Mapping[str, Callable[..., Faults]] = {
    "streams-3.6.2": partial(streams.run, version="3.6.2"),
    "streams-4.3.1": partial(streams.run, version="4.3.1"),
    "streams-group-4.4.0": partial(streams.run, version="4.4.0", protocol="streams"),
    "connect-4.3.1": connect.run,
    "queues": queues.run,
    "connectors": connectors.run,
    "schemas": schemas.run,
    "stores-at-least-once": partial(stores.run, guarantee="at_least_once"),
    "stores-exactly-once": partial(stores.run, guarantee=stores.EXACTLY_ONCE),
    FLINK_1_18.name: partial(flink.run, release=FLINK_1_18, settings={}),
    FLINK_2_2.name: partial(flink.run, release=FLINK_2_2, settings={}),
    f"{FLINK_2_2.name}-pooling": partial(flink.run, release=FLINK_2_2, settings={"NAMING": "POOLING"}),
}


@contextmanager
def running_nodes(broker: str, directory: Path, count: int) -> Iterator[Mapping[int, Node]]:
    settings = {**broker_settings(count), **CLEANING}
    if broker == "kafka":
        kafka = KafkaCluster(directory, {**CLUSTER_PROPERTIES, **settings, **MISSED_SOON}, count=count)
        with running_kafka_cluster(kafka):
            yield {node.node_id: node for node in kafka.nodes}
    else:
        with running_cluster(Cluster(directory, [COMBINED] * count, settings)) as cluster:
            yield cluster.nodes


def _listed(counts: Mapping[str, int]) -> str:
    return ", ".join(f"{count} {name}" for name, count in sorted(counts.items()))


def main() -> int:
    parser = parser_of_kills(__doc__, 30)
    parser.add_argument("--only", default="", help=f"runs whose name contains this text: {', '.join(RUNS)}")
    parser.add_argument("--broker", choices=("barnabas", "kafka"), default="barnabas")
    parser.add_argument("--nodes", type=int, default=3, help="where there is one, nothing goes on while it is missing")
    parser.add_argument("--keep", action="store_true", help="leave data and logs also where all is well")
    options = parser.parse_args()
    for name, run in RUNS.items():
        if options.only not in name:
            continue
        began = time.monotonic()
        with (
            directory_of_run(name, options.seed) as directory,
            running_nodes(options.broker, directory / "nodes", options.nodes) as nodes,
        ):
            faults = run(directory, nodes, kills=options.kills, seed=options.seed, say=say)
        if options.keep:
            say(f"data and logs are left in {directory}")
        else:
            shutil.rmtree(directory)
        victims = f"{_listed(faults.counts)}; the nodes were {_listed(faults.roles_hit)}"
        spent_s = time.monotonic() - began
        say(f"{name}: {faults.kills} kills ({victims}) in {spent_s:.0f} s, {faults.seen} records as they must be")
    return 0


if __name__ == "__main__":
    sys.exit(main())
