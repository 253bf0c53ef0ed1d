"""The loads of the rows. Each runs for about the given time, and returns its figures."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Final, NamedTuple

from confluent_kafka import KafkaError, Message, Producer

from bench.synced_writes.setups import Deployment

MEDIAN, P99, LONGEST = "median, ms", "p99, ms", "longest, ms"
BULK_RATE: Final = "MB/s in bulk"
RECORD_BYTES: Final = 300
BULK_BYTES_MAX: Final = 200_000_000
"""A simulated volume keeps all that was written in memory."""
STALL_S: Final = 0.2
STALLS_BEGIN_S: Final = (0.5, 1.0)
"""A node treats a disk as slow after the second long write."""
STALLS_END_S: Final = 1.5


class Outcome(NamedTuple):
    figures: dict[str, float]
    operations: float = 0
    """The records, commits or transactions that have caused the disk's writes, or 0 if they cannot be attributed."""
    bulk_bytes: float = 0


type Load = Callable[[Deployment, int, float], Outcome]
"""The arguments are the nodes, the topic's partitions, and the seconds."""


def select_latencies(found: Mapping[str, float]) -> dict[str, float]:
    return {MEDIAN: found["p50_ms"], P99: found["p99_ms"], LONGEST: found["max_ms"]}


def _compute_bulk_rate(found: Mapping[str, float]) -> dict[str, float]:
    return {BULK_RATE: found["bytes"] / found["bytes_seconds"] / 1e6}


def send_steadily(nodes: Deployment, partitions: int, seconds: float, rate: int = 5000) -> Outcome:
    found = nodes.run_java("steady", partitions, seconds, rate, 0)
    return Outcome(select_latencies(found), found["count"])


def send_one_by_one(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    found = nodes.run_java("single", partitions, seconds)
    return Outcome(select_latencies(found), found["count"])


def send_in_bulk(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    found = nodes.run_java("bulk", partitions, seconds, BULK_BYTES_MAX)
    return Outcome(_compute_bulk_rate(found), bulk_bytes=found["bytes"])


def send_beside_bulk(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    found = nodes.run_java("beside bulk", partitions, seconds, 5000, nodes.ensure_topic(1))
    return Outcome(select_latencies(found) | _compute_bulk_rate(found))


def repeat(job: str, clients: int, nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """Each client begins its next commit or transaction when the last one has ended."""
    found = nodes.run_java(job, partitions, seconds, clients)
    rate = {f"{job}/s": found["count"] / found["seconds"]}
    return Outcome(select_latencies(found) | rate, found["count"])


def commit_beside_load(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """The figures are those of a group that commits, while a producer writes steadily to another topic."""
    found = nodes.run_java("commits beside", partitions, seconds, 1000, nodes.ensure_topic(12))
    return Outcome(select_latencies(found))


def send_after_stalls(nodes: Deployment, partitions: int, seconds: float) -> Outcome:
    """The producer also writes during the stalls, but only its later records are measured."""
    (volume,) = nodes.volumes
    nodes.ensure_topic(partitions)
    with ThreadPoolExecutor(1) as thread:
        began_s = time.monotonic()
        sending = thread.submit(nodes.run_java, "steady", partitions, seconds, 5000, STALLS_END_S)
        for stall_s in STALLS_BEGIN_S:
            time.sleep(max(began_s + stall_s - time.monotonic(), 0))
            volume.stall(STALL_S)
        return Outcome(select_latencies(sending.result()))


def send_with_librdkafka(nodes: Deployment, partitions: int, seconds: float, rate: int = 5000) -> Outcome:
    """An idempotent librdkafka has only five requests in flight, each for one partition."""
    topic, value = nodes.ensure_topic(partitions), os.urandom(RECORD_BYTES)
    producer = Producer({"bootstrap.servers": nodes.cluster.bootstrap, "enable.idempotence": True, "log_level": 0})
    latencies_ms: list[float] = []

    def on_delivery(late_s: float, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            raise RuntimeError(f"a record has failed: {error}")
        latencies_ms.append((late_s + (message.latency() or 0)) * 1000)

    producer.produce(topic, value)  # Connecting is not measured.
    producer.flush()
    began_s, count = time.monotonic(), math.ceil(rate * seconds)
    for number in range(count):
        due_s = began_s + number * 1000 // rate / 1000
        if due_s > time.monotonic():
            producer.poll(0)
            time.sleep(max(due_s - time.monotonic(), 0))
        producer.produce(topic, value, b"%d" % number, on_delivery=partial(on_delivery, time.monotonic() - due_s))
    producer.flush()
    latencies_ms.sort()
    figures = {MEDIAN: latencies_ms[count // 2], P99: latencies_ms[int(count * 0.99)], LONGEST: latencies_ms[-1]}
    return Outcome(figures, count)
