"""Checks for nodes that have been short of CPU time or memory for minutes."""

from __future__ import annotations

from collections.abc import Iterator

from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_change
from admin.diagnosis.findings.node_remedies import JOIN_WITH_KEY
from admin.diagnosis.remedy import Advice, advise, join_steps
from admin.diagnosis.setups import is_generated
from admin.diagnosis.snapshot import Broker, Snapshot
from protocol.extensions.saturation_status import Saturation


def find(snapshot: Snapshot) -> Iterator[Finding]:
    for broker in snapshot.brokers:
        for kind, text, remedy in _describe(snapshot, broker):
            yield Finding(kind, Severity.NOTE, f"broker {broker.id} on {broker.host} {text}", remedy, str(broker.id))


def _describe(snapshot: Snapshot, broker: Broker) -> Iterator[tuple[kinds.Kind, str, Advice]]:
    """Yields the kind, text and remedy for each resource that a broker is short of."""
    status = broker.saturation
    if cpu := status.cpu:
        join = [JOIN_WITH_KEY] if is_generated(snapshot) else []
        rebalance = suggest_change(snapshot, "cluster", "rebalance")
        limit = suggest_change(snapshot, "quota", "set", "user", "USER", "request_percentage=30", placeholder="USER")
        yield (
            kinds.CPU_SATURATED,
            f"has been running or waiting for a CPU {cpu.level:.0%} of the last minutes, so requests wait"
            + _name_users(cpu, "requests"),
            join_steps(
                "check for other busy programs on that machine, and let producers batch (linger.ms)",
                advise("A node uses one core, so for more capacity add nodes and rebalance", *join, rebalance),
                advise("Or limit a user", limit),
            ),
        )
    if memory := status.memory:
        yield (
            kinds.MEMORY_SATURATED,
            f"uses {memory.level:.0%} of the memory of its machine or container, and may be killed"
            + _name_users(memory, "connections"),
            "give it more memory, or use fewer connections, partitions and producers",
        )
    if requests := status.request_memory:
        yield (
            kinds.REQUEST_MEMORY_SATURATED,
            "has been getting large requests faster than it can write them, so they wait"
            + _name_users(requests, "requests"),
            advise(
                "unless the load is temporary, use a faster disk, or limit a user",
                suggest_change(snapshot, "quota", "set", "user", "USER", "producer_byte_rate=10MB", placeholder="USER"),
            ),
        )
    if producers := status.new_producers:
        yield (
            kinds.SHORT_LIVED_PRODUCERS,
            f"gets {producers.level:.0f} new idempotent producers per second, and each stays in memory for "
            "producer.id.expiration.ms (by default a day)" + _name_users(producers, "producers"),
            "make the application reuse one producer; if it cannot, set enable.idempotence=false there",
        )


def _name_users(saturation: Saturation, things: str) -> str:
    shares = [f"{user} (about {share:.0%})" for user, share in saturation.users.items()]
    return f"; most of the load comes from the {things} of {some(shares)}" if shares else ""
