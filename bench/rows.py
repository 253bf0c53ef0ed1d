"""The table of all rows that are measured beside Apache Kafka."""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping
from typing import Final

from bench.clusters import Cluster
from bench.compaction_rows import compaction_rows
from bench.row import Figure, Figures, Job, Row, Servers, timed
from bench.servers import cpu_seconds, resident_megabytes, wait_until_answering
from bench.streams_row import STREAMS

KILOBYTE_RECORDS: Final = 100_000
"""A round of 1 KB records: 100 MB."""
SMALL_RECORDS: Final = 400_000
"""A round of 100 B records: 40 MB."""
SINGLE_RECORDS: Final = 12_000
CONNECTIONS: Final = 4000
LATENCY_RECORDS: Final = 3000
LATENCY_RATE: Final = 1000
TOPICS: Final = 2000
METADATA_TIMES: Final = 10
RESTART_PARTITIONS: Final = 200
RESTART_GIGABYTES: Final = 5
IDLE_S: Final = 5.0

TRANSACTIONS: Final = {1: 2000, 10: 2000, 1000: 400}
"""Maps the records per transaction (100 B each) to the transactions per round."""
LOG_TRANSACTIONS: Final = 8000
LOG_RECORDS: Final = 100
ABORT_EVERY: Final = 10
"""A log to be read, 80 MB: transactions, records of each, and which of them are aborted."""

PRODUCERS: Final[Mapping[str, Mapping[str, str]]] = {
    "default producer": {},
    "acks=1": {"acks": "1"},
    "128 KB batches": {"batch.size": "131072", "linger.ms": "5"},
    "lz4": {"compression.type": "lz4"},
}
SIZES: Final = {"1 KB": (1000, KILOBYTE_RECORDS), "100 B": (100, SMALL_RECORDS)}
PARTITIONS: Final = (1, 12, 100)


def _throughput_row(size_name: str, producer: str, partitions: int, servers: Servers = Servers.NODES) -> Row:
    """A new topic is filled and then read once from its beginning."""
    size, count = SIZES[size_name]
    settings = [f"{key}={value}" for key, value in PRODUCERS[producer].items()]

    def measure(job: Job) -> Figures:
        records = int(count * job.scale)
        megabytes = records * size / 1e6
        topic = f"t-{time.monotonic_ns()}"
        do, bootstrap = job.client.do, job.server.bootstrap
        do("create", bootstrap, topic, partitions, job.server.replicas)
        produce_s, produce_cpu = timed(job, "produce", topic, records, size, 1, *settings)
        consume_s, consume_cpu = timed(job, "consume", topic, records)
        do("delete", bootstrap, topic)
        return {
            "produce": megabytes / produce_s,
            "produce, CPU": produce_cpu / megabytes * 1000,
            "consume": megabytes / consume_s,
            "consume, CPU": consume_cpu / megabytes * 1000,
        }

    figures = {
        "produce": Figure("MB/s", higher_is_better=True),
        "produce, CPU": Figure("s/GB"),
        "consume": Figure("MB/s", higher_is_better=True),
        "consume, CPU": Figure("s/GB"),
    }
    prefix = "TLS 1.3: " if servers is Servers.SECURED else ""
    name = f"{prefix}{size_name}, {producer}, {partitions} partition{'s' if partitions > 1 else ''}"
    return Row(name, figures, measure, servers=servers)


def _connections_row(name: str, servers: Servers) -> Row:
    def measure(job: Job) -> Figures:
        count = int(CONNECTIONS * job.scale)
        seconds, cpu = timed(job, "connections", count)
        return {"rate": count / seconds, "CPU": cpu / count * 1e6}

    figures = {"rate": Figure("connections/s", higher_is_better=True), "CPU": Figure("µs each")}
    return Row(name, figures, measure, servers=servers)


def _produce_and_consume(job: Job) -> Figures:
    records, topic = int(KILOBYTE_RECORDS * job.scale), f"t-{time.monotonic_ns()}"
    job.client.do("create", job.server.bootstrap, topic, 12, job.server.replicas)
    seconds, cpu = timed(job, "both", topic, records, 1000)
    job.client.do("delete", job.server.bootstrap, topic)
    return {"through": records / 1000 / seconds, "CPU": cpu / records * 1e6}


def _latency(job: Job) -> Figures:
    topic = f"t-{time.monotonic_ns()}"
    job.client.do("create", job.server.bootstrap, topic, 1, job.server.replicas)
    before = cpu_seconds(job.server)
    found = job.client.do("latency", job.server.bootstrap, topic, LATENCY_RECORDS, LATENCY_RATE)
    cpu = cpu_seconds(job.server) - before
    job.client.do("delete", job.server.bootstrap, topic)
    return {"p50": found["p50_ms"], "p99": found["p99_ms"], "CPU": cpu / LATENCY_RECORDS * 1e6}


def _single_row(connections: int) -> Row:
    def measure(job: Job) -> Figures:
        records, topic = int(SINGLE_RECORDS * job.scale), f"t-{time.monotonic_ns()}"
        job.client.do("create", job.server.bootstrap, topic, 1, job.server.replicas)
        settings = ("batch.size=1", "linger.ms=0")
        seconds, cpu = timed(job, "produce", topic, records, 100, connections, *settings)
        job.client.do("delete", job.server.bootstrap, topic)
        return {"rate": records / seconds, "CPU": cpu / records * 1e6}

    figures = {"rate": Figure("records/s", higher_is_better=True), "CPU": Figure("µs per record")}
    return Row(f"one record a request, {connections} connection{'s' if connections > 1 else ''}", figures, measure)


def _transactions_row(records: int, servers: Servers = Servers.NODES) -> Row:
    # Three Apache Kafka nodes complete forty transactions per second.
    count = TRANSACTIONS[records] // (1 if servers is Servers.NODES else 4)

    def measure(job: Job) -> Figures:
        transactions, topic = int(count * job.scale), f"t-{time.monotonic_ns()}"
        do, bootstrap = job.client.do, job.server.bootstrap
        do("create", bootstrap, topic, 12, job.server.replicas)
        before = cpu_seconds(job.server)
        found = do("transactions", bootstrap, topic, transactions, records, 0)
        cpu = cpu_seconds(job.server) - before
        do("delete", bootstrap, topic)
        return {
            "rate": transactions / found["seconds"],
            "CPU": cpu / transactions * 1e6,
            "commit, p50": found["p50_ms"],
            "commit, p99": found["p99_ms"],
        }

    figures = {
        "rate": Figure("transactions/s", higher_is_better=True),
        "CPU": Figure("µs per transaction"),
        "commit, p50": Figure("ms"),
        "commit, p99": Figure("ms"),
    }
    prefix = "three nodes, RF 3: " if servers is Servers.CLUSTERS else ""
    name = f"{prefix}transactions of {records:,} record{'s' if records > 1 else ''}"
    return Row(name, figures, measure, servers=servers)


TRANSACTIONS_TOPIC: Final = "written-in-transactions"


def _write_transactions(job: Job) -> None:
    do, bootstrap = job.client.do, job.server.bootstrap
    do("create", bootstrap, TRANSACTIONS_TOPIC, 12, job.server.replicas)
    do("transactions", bootstrap, TRANSACTIONS_TOPIC, int(LOG_TRANSACTIONS * job.scale), LOG_RECORDS, ABORT_EVERY)


def _read_transactions(job: Job) -> Figures:
    """The same log at both isolation levels, one after the other; the amount is that of the log, aborted or not."""
    transactions = int(LOG_TRANSACTIONS * job.scale)
    megabytes = transactions * LOG_RECORDS * 100 / 1e6
    committed = transactions - transactions // ABORT_EVERY
    figures = {}
    for isolation, seen in (("read_uncommitted", transactions), ("read_committed", committed)):
        setting = f"isolation.level={isolation}"
        seconds, cpu = timed(job, "consume", TRANSACTIONS_TOPIC, seen * LOG_RECORDS, setting)
        figures[isolation] = megabytes / seconds
        figures[f"{isolation}, CPU"] = cpu / megabytes * 1000
    return figures


def _transactions_rows() -> Iterator[Row]:
    for records in TRANSACTIONS:
        yield _transactions_row(records)
    yield Row(
        f"a log of transactions, {LOG_RECORDS} records of 100 B each, every {ABORT_EVERY}th aborted",
        {
            "read_uncommitted": Figure("MB/s", higher_is_better=True),
            "read_uncommitted, CPU": Figure("s/GB"),
            "read_committed": Figure("MB/s", higher_is_better=True),
            "read_committed, CPU": Figure("s/GB"),
        },
        _read_transactions,
        prepare=_write_transactions,
        warm_up_rounds=8,  # which are short: the consumer's compiler has little to do in each
    )


def _topics(job: Job) -> Figures:
    prefix, bootstrap = f"t-{time.monotonic_ns()}-", job.server.bootstrap
    count = int(TOPICS * job.scale)
    seconds, cpu = timed(job, "topics", prefix, count)
    metadata_s, metadata_cpu = timed(job, "metadata", METADATA_TIMES)
    job.client.do("delete", bootstrap, ",".join(f"{prefix}{i}" for i in range(count)))
    return {
        "create": seconds,
        "create, CPU": cpu,
        "metadata": metadata_s / METADATA_TIMES * 1000,
        "metadata, CPU": metadata_cpu / METADATA_TIMES * 1000,
    }


def _start(job: Job) -> Figures:
    """From spawning the process on formatted, empty storage to the first answer; then memory at rest."""
    job.server.stop()
    began = time.monotonic()
    job.server.spawn()
    wait_until_answering(job.server.bootstrap)
    seconds = time.monotonic() - began
    time.sleep(IDLE_S)
    return {"start": seconds * 1000, "memory": resident_megabytes(job.server)}


RESTART_TOPIC: Final = "restart"


def _restart_records(scale: float) -> int:
    return int(RESTART_GIGABYTES * 1_000_000 * scale)


def _fill(job: Job) -> None:
    job.client.do("create", job.server.bootstrap, RESTART_TOPIC, RESTART_PARTITIONS, 1)
    records = _restart_records(job.scale)
    settings = ("batch.size=131072", "linger.ms=20", "buffer.memory=134217728")
    job.client.do("produce", job.server.bootstrap, RESTART_TOPIC, records, 1000, 1, *settings)


def _restart(job: Job) -> Figures:
    """kill -9, then from spawning the process until every partition returns its end offset."""
    job.server.kill()
    began = time.monotonic()
    job.server.spawn()
    wait_until_answering(job.server.bootstrap)
    found = job.client.do("offsets", job.server.bootstrap, RESTART_TOPIC)
    seconds = time.monotonic() - began
    assert found["records"] == _restart_records(job.scale), found
    return {"restart": seconds, "CPU": cpu_seconds(job.server)}


MEMORY_AFTER: Final = Row(
    "memory after the runs",
    {"memory": Figure("MB")},
    lambda job: {"memory": resident_megabytes(job.server)},
    warm_up_rounds=0,
    rounds_max=1,
)
"""Measured once, when all shared rows have run."""


CLUSTER_PRODUCERS: Final[Mapping[str, Mapping[str, str]]] = {
    "default producer": {},
    "128 KB batches": {"batch.size": "131072", "linger.ms": "5"},
}
"""Both with acks=all."""


def _cluster_throughput_row(producer: str, partitions: int) -> Row:
    settings = [f"{key}={value}" for key, value in CLUSTER_PRODUCERS[producer].items()]

    def measure(job: Job) -> Figures:
        records, topic = int(KILOBYTE_RECORDS * job.scale), f"t-{time.monotonic_ns()}"
        job.client.do("create", job.server.bootstrap, topic, partitions, job.server.replicas)
        seconds, cpu = timed(job, "produce", topic, records, 1000, 1, *settings)
        job.client.do("delete", job.server.bootstrap, topic)
        return {"produce": records / 1000 / seconds, "produce, CPU": cpu / records * 1e6}

    figures = {
        "produce": Figure("MB/s", higher_is_better=True),
        "produce, CPU": Figure("s/GB, all nodes"),
    }
    plural = "s" if partitions > 1 else ""
    name = f"three nodes, RF 3, acks=all, 1 KB, {producer}, {partitions} partition{plural}"
    return Row(name, figures, measure, servers=Servers.CLUSTERS)


def _cluster_start(job: Job) -> Figures:
    """From spawning three nodes on formatted, empty storage to the first record that all of them have."""
    job.server.kill()
    assert isinstance(job.server, Cluster)
    job.server.format()
    began = time.monotonic()
    job.server.spawn()
    # Clients that cannot connect back off for longer and longer.
    for node in job.server.nodes.values():
        wait_until_answering(node.bootstrap)
    job.client.do("create", job.server.bootstrap, "first", 1, job.server.replicas)
    job.client.do("produce", job.server.bootstrap, "first", 1, 100, 1)
    return {"start": time.monotonic() - began}


def _cluster_rows() -> Iterator[Row]:
    yield _cluster_throughput_row("default producer", 1)
    yield _cluster_throughput_row("default producer", 12)
    yield _cluster_throughput_row("128 KB batches", 12)
    yield Row(
        "three nodes, RF 3: end to end at 1,000/s, acks=all",
        {"p50": Figure("ms"), "p99": Figure("ms"), "CPU": Figure("µs per record, all nodes")},
        _latency,
        servers=Servers.CLUSTERS,
    )
    yield _transactions_row(10, Servers.CLUSTERS)
    yield STREAMS
    yield Row(
        "three nodes: from nothing to the first acknowledged record",
        {"start": Figure("s")},
        _cluster_start,
        servers=Servers.CLUSTERS,
        shared=False,
    )


def rows() -> Iterator[Row]:
    for size_name in SIZES:
        for producer in PRODUCERS:
            for partitions in PARTITIONS:
                yield _throughput_row(size_name, producer, partitions)
    yield Row(
        "produce and consume at once, 1 KB, 12 partitions",
        {"through": Figure("MB/s", higher_is_better=True), "CPU": Figure("s/GB")},
        _produce_and_consume,
    )
    yield Row(
        "end to end at 1,000/s, acks=all",
        {"p50": Figure("ms"), "p99": Figure("ms"), "CPU": Figure("µs per record")},
        _latency,
    )
    yield _single_row(1)
    yield _single_row(50)
    yield from _transactions_rows()
    yield Row(
        "2,000 topics",
        {
            "create": Figure("s"),
            "create, CPU": Figure("s"),
            "metadata": Figure("ms for all"),
            "metadata, CPU": Figure("ms for all"),
        },
        _topics,
        shared=False,
    )
    yield Row(
        "start, cold",
        {"start": Figure("ms"), "memory": Figure("MB idle")},
        _start,
        shared=False,
    )
    yield Row(
        "restart after kill -9, 5 GB in 200 partitions",
        {"restart": Figure("s"), "CPU": Figure("s")},
        _restart,
        prepare=_fill,
        shared=False,
        warm_up_rounds=0,
    )
    for size_name in SIZES:
        yield _throughput_row(size_name, "default producer", 12, Servers.SECURED)
    yield _connections_row("connections", Servers.NODES)
    yield _connections_row("TLS 1.3: connections", Servers.SECURED)
    yield from compaction_rows()
    yield from _cluster_rows()
