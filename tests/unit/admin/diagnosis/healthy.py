"""A snapshot of a healthy cluster of three brokers, for tests that break it."""

from __future__ import annotations

from typing import Final

from admin.diagnosis.snapshot import (
    Broker,
    Clock,
    Descriptors,
    LogDir,
    Outcome,
    Partition,
    Probe,
    Quorum,
    Snapshot,
    Topic,
    Voter,
)

NOW_MS: Final = 1_800_000_000_000
SECOND: Final = 1000
DAY: Final = 86_400 * SECOND
GB: Final = 1 << 30


def probe(host: str, outcome: Outcome = Outcome.ANSWERS, *, port: int = 9092, ip: str = "10.0.0.1") -> Probe:
    return Probe(host=host, port=port, outcome=outcome, ips=[ip], certificate_ends_ms=NOW_MS + 300 * DAY)


def broker(number: int) -> Broker:
    host = f"kafka-{number}"
    return Broker(
        id=number,
        host=host,
        port=9092,
        probe=probe(host, ip=f"10.0.0.{number}"),
        supported={"metadata.version": 30},
        configs={"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3"},
        log_dirs=[LogDir(path="/data", total_bytes=100 * GB, usable_bytes=60 * GB)],
    )


def topic(name: str, min_isr: int | None = None, partitions: int = 2) -> Topic:
    replicas = ([1, 2, 3], [2, 3, 1], [3, 1, 2])
    return Topic(
        name=name,
        min_isr=min_isr,
        partitions=[
            Partition(number=each, leader=replicas[each][0], replicas=replicas[each], isr=replicas[each])
            for each in range(partitions)
        ],
    )


def healthy() -> Snapshot:
    return Snapshot(
        taken_ms=NOW_MS,
        cluster_id="cluster",
        bootstrap=[probe("kafka-1")],
        brokers=[broker(1), broker(2), broker(3)],
        topics=[topic("__consumer_offsets", 1), topic("__transaction_state", 2), topic("orders")],
        finalized={"metadata.version": 30},
        quorum=Quorum(
            leader=1,
            voters=[
                Voter(id=each, log_end_offset=500, last_fetch_ms=NOW_MS, caught_up_ms=NOW_MS) for each in (1, 2, 3)
            ],
        ),
        clocks=[Clock(of="controller 1", ahead_ms=30, precision_ms=2)],
        descriptors=[Descriptors(of="broker 1", used=200, limit=1024)],
    )
