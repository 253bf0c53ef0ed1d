"""The rows that Apache Kafka's Java clients measure on both servers: rates, latency, start and memory.

CPU time per request is the subject of `bench.capacity`.
"""

from __future__ import annotations

import time
from typing import Final

from bench.generated_rows import GENERATED_ROWS
from bench.row import Figure, Figures, Job, Row, Servers
from bench.servers import Server, resident_megabytes, wait_until_answering
from bench.streams_row import STREAMS
from bench.tool_rows import TOOL_ROWS

KILOBYTE_RECORDS: Final = 100_000
SINGLE_RECORDS: Final = 12_000
LATENCY_RECORDS: Final = 3000
LATENCY_RATE: Final = 1000
TRANSACTIONS: Final = 300
TOPICS: Final = 2000
IDLE_S: Final = 3.0

_THROUGHPUT: Final = Figure("MB/s")


def _new_topic(job: Job, partitions: int) -> str:
    topic = f"t-{time.monotonic_ns()}"
    job.client.do("create", job.server.bootstrap, topic, partitions, job.server.replicas)
    return topic


def _throughput_row(name: str, partitions: int, servers: Servers = Servers.NODES) -> Row:
    """The default producer fills a new topic, which is then read once from its beginning."""

    def measure(job: Job) -> Figures:
        do, bootstrap = job.client.do, job.server.bootstrap
        records, topic = int(KILOBYTE_RECORDS * job.scale), _new_topic(job, partitions)
        produce_s = do("produce", bootstrap, topic, records, 1000, 1)["seconds"]
        consume_s = do("consume", bootstrap, topic, records)["seconds"]
        do("delete", bootstrap, topic)
        return {"produce": records / 1000 / produce_s, "consume": records / 1000 / consume_s}

    return Row(name, {"produce": _THROUGHPUT, "consume": _THROUGHPUT}, measure, servers=servers)


def _latency(job: Job) -> Figures:
    topic = _new_topic(job, 1)
    found = job.client.do("latency", job.server.bootstrap, topic, LATENCY_RECORDS, LATENCY_RATE)
    job.client.do("delete", job.server.bootstrap, topic)
    return {"p50": found["p50_ms"], "p99": found["p99_ms"]}


def _single_records(job: Job) -> Figures:
    records, topic = int(SINGLE_RECORDS * job.scale), _new_topic(job, 1)
    found = job.client.do("produce", job.server.bootstrap, topic, records, 100, 1, "batch.size=1", "linger.ms=0")
    job.client.do("delete", job.server.bootstrap, topic)
    return {"rate": records / found["seconds"]}


def _transactions(job: Job) -> Figures:
    transactions, topic = int(TRANSACTIONS * job.scale), _new_topic(job, 12)
    found = job.client.do("transactions", job.server.bootstrap, topic, transactions, 10)
    job.client.do("delete", job.server.bootstrap, topic)
    return {"rate": transactions / found["seconds"]}


def _topics(job: Job) -> Figures:
    prefix, count = f"t-{time.monotonic_ns()}-", int(TOPICS * job.scale)
    seconds = job.client.do("topics", job.server.bootstrap, prefix, count)["seconds"]
    job.client.do("delete", job.server.bootstrap, ",".join(f"{prefix}{i}" for i in range(count)))
    return {"create and write": seconds}


def time_start(server: Server) -> Figures:
    """From spawning the process on formatted, empty storage to the first response; then the memory when idle."""
    server.stop()
    began = time.monotonic()
    server.spawn()
    wait_until_answering(server.bootstrap)
    seconds = time.monotonic() - began
    time.sleep(IDLE_S)
    return {"start": seconds * 1000, "idle memory": resident_megabytes(server)}


START: Final = Row(
    "one node",
    {"start": Figure("ms", needs_warm_up=False), "idle memory": Figure("MB", needs_warm_up=False)},
    lambda job: time_start(job.server),
    shared=False,
)
ROWS: Final = (
    START,
    _throughput_row("1 KB records, 1 partition", 1),
    _throughput_row("1 KB records, 12 partitions", 12),
    _throughput_row("1 KB records, 12 partitions, TLS", 12, Servers.SECURED),
    _throughput_row("1 KB records, 12 partitions, three replicas", 12, Servers.CLUSTERS),
    Row("one record per request", {"rate": Figure("records/s")}, _single_records),
    Row("transactions of 10 records", {"rate": Figure("transactions/s")}, _transactions),
    Row(f"end to end at {LATENCY_RATE:,} records/s", {"p50": Figure("ms"), "p99": Figure("ms")}, _latency),
    Row(f"{TOPICS:,} topics", {"create and write": Figure("s")}, _topics),
    STREAMS,
    *TOOL_ROWS,
    *GENERATED_ROWS,
)
