"""The rows that Apache Kafka's own perf tools measure, on one node and on three.

The tools run unchanged, but in the benchmark's JVM, so that the client is warm too. A round runs all of them. Kafka
counts as warm once its CPU time for a round stops falling, which is steadier than any single rate or percentile.
"""

from __future__ import annotations

import re
import time
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Final

from bench.row import Figure, Figures, Job, Row, Servers
from bench.servers import working_cpu_s

CPU_TIME: Final = "CPU time of a round"
WRITE_RATE: Final = "produce 1 KB, as fast as possible"
READ_RATE: Final = "consume them"
PACED_P50: Final = "produce 1 KB at 5,000 per second, p50"
PACED_P99: Final = "produce 1 KB at 5,000 per second, p99"
UNBATCHED_RATE: Final = "produce 100 B, unbatched"
END_TO_END: Final = "end to end, 100 B, mean"

_RATE: Final = Figure("records/s", needs_warm_up=False)
_LATENCY: Final = Figure("ms", needs_warm_up=False)
_FIGURES: Final = {
    CPU_TIME: Figure("s, all nodes"),
    WRITE_RATE: _RATE,
    READ_RATE: _RATE,
    UNBATCHED_RATE: _RATE,
    PACED_P50: _LATENCY,
    PACED_P99: _LATENCY,
    END_TO_END: _LATENCY,
}


def _run_tool(job: Job, tool: str, arguments: str, pattern: str) -> list[float]:
    """Returns the numbers that the pattern finds in the tool's output."""
    with NamedTemporaryFile() as file:
        job.client.do("tool", job.server.bootstrap, file.name, *tool.split("."), arguments)
        output = Path(file.name).read_text()
    found = re.search(pattern, output, re.MULTILINE)
    if found is None:
        raise RuntimeError(f"{tool} {arguments} printed: {output}")
    return [float(each) for each in found.groups()]


def _produce(job: Job, topic: str, records: int, options: str) -> list[float]:
    """Returns the rate, and the 50th and 99th percentile."""
    summary = rf"^{records} records sent, ([\d.]+) records/sec.* (\d+) ms 50th.* (\d+) ms 99th"
    return _run_tool(job, "ProducerPerformance.main", f"--topic {topic} --num-records {records} {options}", summary)


def _consume(job: Job, topic: str, records: int) -> float:
    """Returns the rate without the time to join the group."""
    arguments = f"--topic {topic} --group {topic} --timeout 60000 --num-records {records}"
    count, rate = _run_tool(job, "ConsumerPerformance.main", arguments, r", (\d+)(?:, [-\d.]+){4}, ([\d.]+)$")
    if count < records:
        raise RuntimeError(f"{job.server.name} has delivered {count} of {records} records")
    return rate


def _create_topic(job: Job, partitions: int) -> str:
    """The first writes wait until the followers fetch, which no tool should measure."""
    topic = f"t-{time.monotonic_ns()}"
    job.client.do("create", job.server.bootstrap, topic, partitions, job.server.replicas)
    job.client.do("produce", job.server.bootstrap, topic, 10 * partitions, 100, 1, "batch.size=1")
    return topic


def _measure(job: Job) -> Figures:
    wide, narrow = _create_topic(job, 12), _create_topic(job, 1)
    many, few = (int(each * job.scale / job.server.replicas) for each in (300_000, 3000))
    before_s = working_cpu_s(job.server)
    figures = {WRITE_RATE: _produce(job, wide, many, "--record-size 1000 --throughput -1")[0]}
    figures[READ_RATE] = _consume(job, wide, many)
    paced = _produce(job, wide, int(10_000 * job.scale), "--record-size 1000 --throughput 5000")
    _, figures[PACED_P50], figures[PACED_P99] = paced
    unbatched = "--record-size 100 --throughput -1 --command-property batch.size=1 linger.ms=0"
    figures[UNBATCHED_RATE] = _produce(job, narrow, 4 * few, unbatched)[0]
    arguments = f"--topic {narrow} --num-records {few} --producer-acks all --record-size 100"
    (figures[END_TO_END],) = _run_tool(job, "EndToEndLatency.mainNoExit", arguments, r"Avg latency: ([\d.]+) ms")
    figures[CPU_TIME] = working_cpu_s(job.server) - before_s
    job.client.do("delete", job.server.bootstrap, f"{wide},{narrow}")
    return figures


TOOL_ROWS: Final = (
    Row("perf tools, one node", _FIGURES, _measure, shared=False),
    Row("perf tools, three nodes", _FIGURES, _measure, shared=False, servers=Servers.CLUSTERS),
)
