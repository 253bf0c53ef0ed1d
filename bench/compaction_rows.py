"""Benchmark rows for compaction: a log that was never compacted, and one cleaner.

A round first fills a topic whose policy is `delete`. The clock runs from the moment at which the policy becomes
`compact` until the cleaner's checkpoint says that all segments are compacted but the last. Where there are more keys
than the cleaner has memory for, that takes several passes; the rate is based on the log's original size.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from bench.row import Figure, Figures, Job, Row
from bench.servers import Server, cpu_seconds, resident_megabytes
from protocol.ids import TopicPartition
from storage.checkpoints import CLEANER_OFFSET_CHECKPOINT, decode_offsets

GIGABYTES: Final = 5
SEGMENT_BYTES: Final = 100_000_000
DISTINCT: Final = (10, 90)
"""The percentage of records with new keys."""
SIZES: Final = {"1 KB": 1000, "100 B": 100}
DEADLINE_S: Final = 3600
LATENCY_RECORDS: Final = 5000
LATENCY_RATE: Final = 1000
PRODUCER: Final = ("batch.size=16384", "linger.ms=5", "buffer.memory=134217728")
COMPACTED: Final = ("cleanup.policy=compact", "min.cleanable.dirty.ratio=0")


class PeakMemory:
    """Measures the peak total memory of a server's processes during the `with` block."""

    def __init__(self, server: Server) -> None:
        self.megabytes = 0.0
        self._server = server
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._watch)

    def _watch(self) -> None:
        while not self._is_over.wait(0.2):
            self.megabytes = max(self.megabytes, resident_megabytes(self._server))

    def __enter__(self) -> PeakMemory:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._is_over.set()
        self._thread.join()


def _segments(server: Server, topic: str) -> list[Path]:
    return sorted((server.data / f"{topic}-0").glob("*.log"))


def _fill(job: Job, size: int, distinct: int) -> str:
    """Returns the name of a new topic."""
    do, bootstrap, topic = job.client.do, job.server.bootstrap, f"t-{time.monotonic_ns()}"
    do("configure", bootstrap, "BROKER", "", "log.cleaner.backoff.ms=100")
    do("create", bootstrap, topic, 1, job.server.replicas)
    do("configure", bootstrap, "TOPIC", topic, f"segment.bytes={SEGMENT_BYTES}")
    do("produce keys", bootstrap, topic, int(GIGABYTES * 1e9 * job.scale / size), size, distinct, *PRODUCER)
    return topic


def is_compacted(server: Server, topic: str, end_offset: int) -> bool:
    try:
        offsets = decode_offsets((server.data / CLEANER_OFFSET_CHECKPOINT).read_bytes())
    except FileNotFoundError:
        return False
    return offsets.get(TopicPartition(topic, 0), 0) >= end_offset


def _wait_until_compacted(server: Server, topic: str, end_offset: int) -> None:
    deadline = time.monotonic() + DEADLINE_S
    while not is_compacted(server, topic, end_offset):
        if time.monotonic() > deadline:
            raise TimeoutError(f"{topic} is not compacted on {server.name}")
        time.sleep(0.02)


def _compaction_row(size_name: str, distinct: int) -> Row:
    def measure(job: Job) -> Figures:
        server = job.server
        topic = _fill(job, SIZES[size_name], distinct)
        *sealed, active = _segments(server, topic)
        gigabytes = sum(each.stat().st_size for each in sealed) / 1e9
        with PeakMemory(server) as memory:
            cpu_before, began = cpu_seconds(server), time.monotonic()
            job.client.do("configure", server.bootstrap, "TOPIC", topic, *COMPACTED)
            _wait_until_compacted(server, topic, int(active.stem))
            seconds, cpu = time.monotonic() - began, cpu_seconds(server) - cpu_before
        job.client.do("delete", server.bootstrap, topic)
        return {"cleaned": gigabytes * 1000 / seconds, "CPU": cpu / gigabytes, "memory": memory.megabytes}

    figures = {
        "cleaned": Figure("MB/s", higher_is_better=True),
        "CPU": Figure("s/GB"),
        "memory": Figure("MB at most"),
    }
    name = f"compaction of {GIGABYTES} GB, {size_name}, {distinct} % distinct keys"
    return Row(name, figures, measure, shared=False, warm_up_rounds=0, rounds_max=1)


def _latency_beside(job: Job) -> Figures:
    """End-to-end latency of another topic: first on an idle server, then during compaction."""
    do, server = job.client.do, job.server
    topic = _fill(job, SIZES["1 KB"], DISTINCT[0])
    other = f"{topic}-latency"
    do("create", server.bootstrap, other, 1, server.replicas)
    end_offset = int(_segments(server, topic)[-1].stem)

    def p99_ms() -> float:
        return do("latency", server.bootstrap, other, int(LATENCY_RECORDS * job.scale), LATENCY_RATE)["p99_ms"]

    p99_ms()
    alone_ms = p99_ms()
    do("configure", server.bootstrap, "TOPIC", topic, *COMPACTED)
    beside_ms = p99_ms()
    assert not is_compacted(server, topic, end_offset), "the log was compacted too soon to tell"
    _wait_until_compacted(server, topic, end_offset)
    do("delete", server.bootstrap, f"{topic},{other}")
    return {"p99": beside_ms, "p99, of that without": beside_ms / alone_ms}


def compaction_rows() -> Iterator[Row]:
    for size_name in SIZES:
        for distinct in DISTINCT:
            yield _compaction_row(size_name, distinct)
    yield Row(
        "end to end at 1,000/s, acks=all, while a log is compacted",
        {"p99": Figure("ms"), "p99, of that without": Figure("")},
        _latency_beside,
        shared=False,
        rounds_max=2,
    )
