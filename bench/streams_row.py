"""The benchmark row for Kafka Streams with exactly-once on three nodes, at a fixed rate (StreamsPipeline.java)."""

from __future__ import annotations

from typing import Final

from bench.row import Figure, Figures, Job, Row, Servers
from bench.servers import resident_megabytes, working_cpu_s

PER_SECOND: Final = 2000
ROUND_S: Final = 10
WARM_UP_TRANSACTIONS: Final = 1000


def _start(job: Job) -> None:
    """At the application's twenty commits per second, a JVM would need many minutes to compile its code for
    transactions. So a producer first commits as fast as it can."""
    do, bootstrap = job.client.do, job.server.bootstrap
    do("create", bootstrap, "warm-up", 6, job.server.replicas)
    do("transactions", bootstrap, "warm-up", int(WARM_UP_TRANSACTIONS * job.scale), 10)
    do("delete", bootstrap, "warm-up")
    do("start pipeline", bootstrap, "pipeline", job.server.replicas)


def _measure(job: Job) -> Figures:
    events = int(PER_SECOND * ROUND_S * job.scale)
    before_s = working_cpu_s(job.server)
    found = job.client.do("run pipeline", job.server.bootstrap, events, PER_SECOND)
    return {
        "CPU time": (working_cpu_s(job.server) - before_s) / events * 1e6,
        "memory": resident_megabytes(job.server),
        "end to end, p50": found["p50_ms"],
        "end to end, p99": found["p99_ms"],
    }


def _stop(job: Job) -> None:
    job.client.do("stop pipeline", job.server.bootstrap)


STREAMS: Final = Row(
    "Kafka Streams with exactly-once",
    {
        "CPU time": Figure("µs per record, all nodes"),
        "memory": Figure("MB, all nodes", needs_warm_up=False),
        "end to end, p50": Figure("ms"),
        "end to end, p99": Figure("ms"),
    },
    _measure,
    prepare=_start,
    finish=_stop,
    shared=False,
    servers=Servers.CLUSTERS,
)
