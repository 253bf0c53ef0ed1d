"""The manual's table: a default `barnabas serve` beside Apache Kafka, with and without its syncs.

The three servers run at the same time, and their rounds alternate. Their data is in $TMPDIR, which must be on the disk
that you want to measure. `--write` stores the rounds, and regenerates the table in docs/reference/performance.md.
"""

from __future__ import annotations

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import Final

from confluent_kafka import Producer

from bench.client import Client
from bench.fairness import has_stopped_improving
from bench.pages import NOT_MEASURED, PERFORMANCE, Section
from bench.results import Conditions, Results, Rounds, describe_conditions, median_and_spread
from bench.servers import Barnabas, Kafka, Server

DATA: Final = Path(__file__).parents[1] / "synced_writes.json"
SECTION: Final = "synced writes"
BARNABAS, KAFKA, SYNCED_KAFKA = COLUMNS = ("barnabas", "kafka", "synced kafka")
PYTHON_BULK, JAVA_BULK, ONE_BY_ONE = ROWS = (
    "confluent-kafka, in bulk",
    "Java, in bulk",
    "confluent-kafka, waiting for each record",
)
RATE: Final = "records/s"
TOPIC: Final = "records"
RECORD_BYTES: Final = 1000
BULK_RECORDS: Final = 100_000
SINGLE_RECORDS: Final = 2000
WARM_UP_ROUNDS_MAX: Final = 10

Workload = Callable[[str, int], float]
"""Writes so many records to a bootstrap address, and returns the seconds until all were acknowledged."""


def _produce_with_python(bootstrap: str, records: int, *, waits: bool) -> float:
    failures: list[object] = []
    settings = {"bootstrap.servers": bootstrap, "acks": "all", "delivery.report.only.error": True}
    producer = Producer({**settings, **({"linger.ms": 0} if waits else {})})
    send = partial(
        producer.produce, TOPIC, os.urandom(RECORD_BYTES), on_delivery=lambda error, _: failures.append(error)
    )
    send()  # Connecting is not measured.
    producer.flush()
    began_s = time.perf_counter()
    for _ in range(records):
        send()
        if waits:
            producer.flush()
    producer.flush()
    seconds = time.perf_counter() - began_s
    if failures:
        raise RuntimeError(f"{bootstrap}: {failures[0]}")
    return seconds


def _produce_with_java(client: Client, bootstrap: str, records: int) -> float:
    return client.do("produce", bootstrap, TOPIC, records, RECORD_BYTES, 1)["seconds"]


def _alternate(workload: Workload, records: int, servers: Mapping[str, Server], rounds: int) -> Mapping[str, Rounds]:
    def run(server: Server) -> float:
        os.sync()  # One server's syncs must not wait for the unsynced data of another.
        return workload(server.bootstrap, records)

    for server in servers.values():
        warm_up: list[float] = []
        while len(warm_up) < WARM_UP_ROUNDS_MAX and not has_stopped_improving(warm_up):
            warm_up.append(run(server))
    rates: dict[str, list[float]] = {column: [] for column in servers}
    for _ in range(rounds):
        for column, server in servers.items():
            rates[column].append(round(records / run(server)))
    return {column: {RATE: each} for column, each in rates.items()}


def section(results: Results) -> Section:
    if ONE_BY_ONE not in results:
        return Section(PERFORMANCE, SECTION, NOT_MEASURED, NOT_MEASURED)
    conditions = results.conditions(ONE_BY_ONE)
    kafka = f"Apache Kafka {conditions.kafka}"
    lines = [f"| {RATE} | Barnabas, synced | {kafka}, not synced | {kafka}, synced |", "|---|---:|---:|---:|"]
    for row in ROWS:
        cells = (median_and_spread(results.rounds(row, column, RATE)) for column in COLUMNS)
        lines.append(f"| {row} | {' | '.join(cells)} |")
    return Section(PERFORMANCE, SECTION, "\n".join(lines), describe_conditions([conditions]))


def measure(options: argparse.Namespace) -> None:
    results, conditions = Results(DATA), Conditions.now(options.rounds, options.scale)
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as name, ExitStack() as stack:
        directory = Path(name)
        client, barnabas = Client(directory), Barnabas(directory / "barnabas")
        stack.callback(client.close)
        barnabas.syncs_by_default = True
        servers: dict[str, Server] = {
            BARNABAS: barnabas,
            KAFKA: Kafka(directory / "kafka"),
            SYNCED_KAFKA: Kafka(directory / "synced", properties={"log.flush.interval.messages": "1"}),
        }
        for server in servers.values():
            stack.callback(server.kill)
            server.start()
            client.do("create", server.bootstrap, TOPIC, 1, 1)
        workloads: dict[str, tuple[Workload, int]] = {
            PYTHON_BULK: (partial(_produce_with_python, waits=False), BULK_RECORDS),
            JAVA_BULK: (partial(_produce_with_java, client), BULK_RECORDS),
            ONE_BY_ONE: (partial(_produce_with_python, waits=True), SINGLE_RECORDS),
        }
        for row, (workload, records) in workloads.items():
            results.put(row, conditions, _alternate(workload, round(records * options.scale), servers, options.rounds))
    sys.stdout.write(section(results).text + "\n")
    if options.write:
        results.save()
        section(results).write()
