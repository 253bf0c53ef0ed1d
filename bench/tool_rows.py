"""The rows that Apache Kafka's own perf tools measure, on one node and on three.

A round runs all the tools. Kafka counts as warm once its CPU time for a round stops falling, which is steadier than any
single rate or percentile.
"""

from __future__ import annotations

from typing import Final

from bench.perf_tools import PACED, UNBATCHED, UNLIMITED, consume, create_topic, measure_end_to_end_ms, produce
from bench.row import Figure, Figures, Job, Row, Servers
from bench.servers import working_cpu_s

CPU_TIME: Final = "CPU time of a round"
WRITE_RATE: Final = "produce 1 KB, as fast as possible"
READ_RATE: Final = "consume them"
PACED_P50: Final = "produce 1 KB at 5,000 per second, p50"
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
    END_TO_END: _LATENCY,
}


def _measure(job: Job) -> Figures:
    wide, narrow = create_topic(job, 12), create_topic(job, 1)
    many, few = (int(each * job.scale / job.server.replicas) for each in (300_000, 3000))
    before_s = working_cpu_s(job.server)
    figures = {WRITE_RATE: produce(job, wide, many, UNLIMITED)[0]}
    figures[READ_RATE] = consume(job, wide, many)
    # The p99 is left out, because it varies severalfold between rounds, and this benchmark has no control.
    _, figures[PACED_P50], _ = produce(job, wide, int(10_000 * job.scale), PACED)
    figures[UNBATCHED_RATE] = produce(job, narrow, 4 * few, UNBATCHED)[0]
    figures[END_TO_END] = measure_end_to_end_ms(job, narrow, few)
    figures[CPU_TIME] = working_cpu_s(job.server) - before_s
    job.client.do("delete", job.server.bootstrap, f"{wide},{narrow}")
    return figures


TOOL_ROWS: Final = (
    Row("perf tools, one node", _FIGURES, _measure, shared=False),
    Row("perf tools, three nodes", _FIGURES, _measure, shared=False, servers=Servers.CLUSTERS),
)
