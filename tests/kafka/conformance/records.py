"""Batches to produce, and requests that several files make."""

from __future__ import annotations

from typing import Any

from protocol.records.builder import RecordsBuilder
from tests.kafka.conformance.client import Answer, Client


def batch(*values: bytes | None, key: bytes | None = b"k", timestamp: int = 1000, **options: Any) -> bytes:
    """Records a millisecond apart."""
    builder = RecordsBuilder(**options)
    for index, value in enumerate(values):
        builder.append(timestamp + index, key, value, [("h", b"1"), ("n", None)])
    return builder.build()


def produced(
    b: Client,
    v: int,
    topic: tuple[str, bytes],
    records: bytes | None,
    *,
    acks: int = -1,
    partition: int = 0,
    transactional_id: str | None = None,
) -> Answer:
    data = [{"index": partition, "records": records}]
    topics = [{"name": topic[0], "topic_id": topic[1], "partition_data": data}]
    values = {"transactional_id": transactional_id, "acks": acks, "timeout_ms": 10000, "topic_data": topics}
    return b.ask("Produce", v, **values)


def fill(b: Client, topic: tuple[str, bytes], *batches: bytes, partition: int = 0) -> None:
    """Produces without comparing the response, which must be a success."""
    for records in batches:
        data = [{"index": partition, "records": records}]
        topics = [{"name": topic[0], "topic_id": topic[1], "partition_data": data}]
        answer = b.quietly("Produce", acks=-1, timeout_ms=10000, topic_data=topics)
        assert answer["responses"][0]["partition_responses"][0]["error_code"] == 0, answer


def stored(
    b: Client, topic: tuple[str, bytes], offset: int = 0, *, v: int = 13, partition: int = 0, isolation_level: int = 0
) -> None:
    asked = {"partition": partition, "fetch_offset": offset, "partition_max_bytes": 1 << 20}
    topics = [{"topic": topic[0], "topic_id": topic[1], "partitions": [asked]}]
    b.ask("Fetch", v, max_wait_ms=0, max_bytes=1 << 20, isolation_level=isolation_level, topics=topics)
