"""A coordinator that starts on a log which Apache Kafka has left."""

from __future__ import annotations

from typing import Any

from protocol.coordinator.serde import GROUP_RECORDS
from protocol.schema import Message
from tests.unit.broker.coordinator.groups.bench import PARTITION, Bench
from tests.unit.broker.coordinator.groups.test_replay import put

Put = tuple[Message, Message | None, int]
SESSION_MS = 45_000
EPOCH = 7
NEW = "new"


def written(bench: Bench, since: int) -> list[tuple[str, str | None]]:
    """Returns the names of keys and values of all records after the first `since`. Tombstones have None."""
    found = []
    for record in bench.log.records(PARTITION)[since:]:
        assert record.key is not None
        key, value, _ = GROUP_RECORDS.decode(record.key, record.value)
        found.append((type(key).__name__.removesuffix("Key"), None if value is None else type(value).__name__))
    return found


async def started(*records: Put, **settings: Any) -> tuple[Bench, int]:
    """Starts a coordinator on a log with these records. Returns it, and the number of records."""
    bench = Bench(**settings)
    put(bench, *records)
    await bench.start()
    return bench, len(bench.log.records(PARTITION))
