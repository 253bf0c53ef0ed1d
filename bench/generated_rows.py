"""Kafka's perf tools on generated nodes: with TLS, SCRAM and ACLs, and both with and without synced writes."""

from __future__ import annotations

from typing import Final

from bench.perf_tools import PACED, PACED_PER_S, UNBATCHED, UNLIMITED, consume, create_topic, produce
from bench.row import Figure, Figures, Job, Row, Servers
from bench.servers import proportional_megabytes, working_cpu_s
from bench.tool_rows import CPU_TIME, PACED_P50, READ_RATE, UNBATCHED_RATE, WRITE_RATE

LATENCY_S: Final = 20
"""In a shorter time, one pause of the machine would decide the 99th percentile."""
RATES_CPU_TIME: Final = "CPU time during the rows with rates"
MEMORY: Final = "memory of all processes (PSS)"
PACED_P99: Final = "produce 1 KB at 5,000 per second, p99"
SYNCED: Final = "synced"
NOT_SYNCED: Final = "not synced"
_FLUSH_MESSAGES: Final = {SYNCED: 1, NOT_SYNCED: 2**63 - 1}
_UNITS: Final = {
    WRITE_RATE: "records/s",
    READ_RATE: "records/s",
    UNBATCHED_RATE: "records/s",
    PACED_P50: "ms",
    PACED_P99: "ms",
    CPU_TIME: "s, all processes",
}
_FIGURES: Final = {
    RATES_CPU_TIME: Figure("s, all processes"),
    MEMORY: Figure("MB", needs_warm_up=False),
    **{
        f"{mode}: {name}": Figure(unit, needs_warm_up=False)
        for mode in _FLUSH_MESSAGES
        for name, unit in _UNITS.items()
    },
}


def _measure_mode(job: Job, flush_messages: int) -> dict[str, float]:
    wide, narrow = create_topic(job, 12), create_topic(job, 1)
    for topic in (wide, narrow):
        job.client.do("configure", job.server.bootstrap, "TOPIC", topic, f"flush.messages={flush_messages}")
    many, few = (int(each * job.scale / job.server.replicas) for each in (100_000, 3000))
    before_s = working_cpu_s(job.server)
    figures = {WRITE_RATE: produce(job, wide, many, UNLIMITED)[0]}
    figures[READ_RATE] = consume(job, wide, many)
    figures[UNBATCHED_RATE] = produce(job, narrow, few, UNBATCHED)[0]
    figures[RATES_CPU_TIME] = working_cpu_s(job.server) - before_s
    if not job.is_warm_up:
        # The first second's records wait for the producer's logins.
        paced = produce(job, wide, int(LATENCY_S * PACED_PER_S * job.scale), PACED, warm_up_records=PACED_PER_S)
        _, figures[PACED_P50], figures[PACED_P99] = paced
    figures[CPU_TIME] = working_cpu_s(job.server) - before_s
    job.client.do("delete", job.server.bootstrap, f"{wide},{narrow}")
    return figures


def _measure(job: Job) -> Figures:
    figures = {RATES_CPU_TIME: 0.0}
    for mode, flush_messages in _FLUSH_MESSAGES.items():
        measured = _measure_mode(job, flush_messages)
        figures[RATES_CPU_TIME] += measured.pop(RATES_CPU_TIME)
        figures |= {f"{mode}: {name}": value for name, value in measured.items()}
    return {**figures, MEMORY: proportional_megabytes(job.server)}


GENERATED_ROWS: Final = (
    Row("generated, one node", _FIGURES, _measure, shared=False, servers=Servers.GENERATED_NODES),
    Row("generated, three nodes", _FIGURES, _measure, shared=False, servers=Servers.GENERATED_CLUSTERS),
)
