"""Compacted topics as clients see them: the remaining records, their offsets, and rejected writes.

Each topic is cleaned once, after its case has written all records, because the result may depend on the number of
passes. Segments roll where timestamps jump.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from typing import Any, Final

import pytest

from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC, TRANSACTION_STATE_TOPIC, partition_for
from protocol.coordinator.serde import GROUP_RECORDS, TRANSACTION_RECORDS, RecordTypes
from protocol.records.batch import iter_batches
from protocol.records.builder import RecordsBuilder
from protocol.records.record import Record
from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ENDS, Case, Cases
from tests.kafka.conformance.client import Client
from tests.kafka.conformance.records import fill, produced, stored
from tests.kafka.conformance.transactions import completed, producer
from tests.support.waiting import wait_until

pytestmark = pytest.mark.extended

cases = Cases()

Topic = tuple[str, bytes]
NEVER, ALWAYS = "1", "0"
"""Values of min.cleanable.dirty.ratio."""
DAY_MS: Final = 86_400_000
NOW_MS: Final = int(time.time() * 1000)
"""The same for both brokers."""
TOPIC, SET, DELETE = 2, 0, 1


def keyed(text: str, timestamp: int = 1000, **options: Any) -> bytes:
    """A batch: `a=1` is a value, `a` a tombstone, `=1` a record without a key."""
    builder = RecordsBuilder(**options)
    for word in text.split():
        key, equals, value = word.partition("=")
        builder.append(timestamp, key.encode() or None, value.encode() if equals else None)
    return builder.build()


def compacted(b: Client, what: str = "topic", **configs: str) -> Topic:
    settings = {"cleanup_policy": "compact", "segment_ms": "1000", "delete_retention_ms": "60000", **configs}
    return b.create(
        what,
        configs={"min.cleanable.dirty.ratio": NEVER, **{key.replace("_", "."): each for key, each in settings.items()}},
    )


def alter(b: Client, topic: Topic, **configs: str | None) -> None:
    """Without a value, the broker's default applies again."""
    changes = [
        {"name": key.replace("_", "."), "config_operation": DELETE if value is None else SET, "value": value}
        for key, value in configs.items()
    ]
    resource = {"resource_type": TOPIC, "resource_name": topic[0], "configs": changes}
    (answer,) = b.quietly("IncrementalAlterConfigs", resources=[resource])["responses"]
    assert answer["error_code"] == 0, answer


def clean(b: Client, topic: Topic, left: int) -> None:
    """Runs the cleaner until `left` records remain, including control records."""
    alter(b, topic, min_cleanable_dirty_ratio=ALWAYS)
    await_records(b, topic, left)


def await_records(b: Client, topic: Topic, left: int) -> None:
    wait_until(lambda: len(records_of(b, topic)) == left, f"{left} records are left")


def batches_at(b, topic, offset, partition=0):
    """Returns the batches of one response."""
    wanted = {"partition": partition, "fetch_offset": offset, "partition_max_bytes": 1 << 20}
    topics = [{"topic_id": topic[1], "partitions": [wanted]}]
    (answer,) = b.quietly("Fetch", max_wait_ms=0, max_bytes=1 << 20, topics=topics)["responses"]
    return list(iter_batches(answer["partitions"][0]["records"] or b""))


def records_of(b: Client, topic: Topic, partition: int = 0) -> list[Record]:
    """A response ends at a segment boundary, so this takes several fetches."""
    asked = {"partition_index": partition, "timestamp": -2}
    (earliest,) = b.quietly("ListOffsets", replica_id=-1, topics=[{"name": topic[0], "partitions": [asked]}])["topics"]
    offset = earliest["partitions"][0]["offset"]
    found: list[Record] = []
    while True:
        batches = batches_at(b, topic, offset, partition)
        if not batches:
            return found
        offset = batches[-1].next_offset
        found += [record for each in batches for record in each.records()]


def listed(b: Client, topic: Topic, *timestamps: int, v: int = 7) -> None:
    for timestamp in timestamps:
        asked = [{"partition_index": 0, "timestamp": timestamp}]
        b.ask("ListOffsets", v, replica_id=-1, topics=[{"name": topic[0], "partitions": asked}])


def with_removed_ranges(b: Client) -> Topic:
    """Of the offsets 0 to 7, only 1, 4, 5 and 7 remain."""
    topic = compacted(b)
    fill(b, topic, keyed("a=1 b=1", 1000), keyed("a=2 c=1", 1100), keyed("c=2 a=3 d=1", 1200), keyed("d=2", 9000))
    clean(b, topic, 5)
    return topic


@cases("Fetch")
def from_removed_offsets(b: Client, v: int) -> None:
    topic = with_removed_ranges(b)
    for offset in range(9):
        stored(b, topic, offset, v=v)


@cases("ListOffsets")
def of_removed_records(b: Client, v: int) -> None:
    listed(b, with_removed_ranges(b), -1, -2, -3, 0, 1000, 1001, 1100, 1101, 1200, 1201, 9001, v=v)


@cases("DeleteRecords")
def within_removed_offsets(b: Client, v: int) -> None:
    topic = with_removed_ranges(b)
    for offset in (3, 5):
        row = {"partition_index": 0, "offset": offset}
        b.ask("DeleteRecords", v, topics=[{"name": topic[0], "partitions": [row]}], timeout_ms=10000)
        listed(b, topic, -2, 0, 1200)
        for asked in (offset - 1, offset, offset + 1):
            stored(b, topic, asked)


@cases("Fetch")
def tombstones(b: Client, v: int) -> None:
    keeping, topic = compacted(b, "keeping"), compacted(b, delete_retention_ms="0")
    for each in (keeping, topic):
        fill(b, each, keyed("a=1 b=1"), keyed("a b=2", compression=4), keyed("c=1", 9000))
    clean(b, keeping, 3)
    stored(b, keeping, v=v)
    alter(b, topic, min_cleanable_dirty_ratio=ALWAYS)
    wait_until(lambda: len(records_of(b, topic)) <= 3, "the first pass is over")
    # The next pass finds that they have expired. Only Apache Kafka needs a new record to start it.
    fill(b, topic, keyed("d=1", 20_000))
    wait_until(lambda: any(each.last_offset == 4 for each in batches_at(b, topic, 0)), "the segments are merged")
    await_records(b, topic, 3)
    stored(b, topic, v=v)


@cases("Fetch")
def aborted_transactions_that_are_gone(b: Client, v: int) -> None:
    topic, who = compacted(b), producer(b, b.name("x"))
    for text, committed in (("a=1 b=1", True), ("a=2 c=1", False), ("a=3", True), ("b=2", False)):
        ids = {name: who[name] for name in ("producer_id", "producer_epoch")}
        records = keyed(text, base_sequence=0, is_transactional=True, **ids)
        data = [{"name": topic[0], "topic_id": topic[1], "partition_data": [{"index": 0, "records": records}]}]
        (answer,) = b.quietly(
            "Produce", transactional_id=who["transactional_id"], acks=-1, timeout_ms=10000, topic_data=data
        )["responses"]
        assert answer["partition_responses"][0]["error_code"] == 0, answer
        ended = b.quietly("EndTxn", **who, committed=committed)
        who |= {name: ended[name] for name in ids}
        completed(b, who["transactional_id"])
    fill(b, topic, keyed("d=1", NOW_MS + 3_000_000))
    clean(b, topic, 7)
    for isolation_level in (0, 1):
        stored(b, topic, v=v, isolation_level=isolation_level)


@cases("Produce", ENDS)
def to_a_topic_that_becomes_compacted(b: Client, v: int) -> None:
    topic = compacted(b, cleanup_policy="delete")
    for text in ("=1 =2", "a=1 =3", "a=2 b=1"):
        produced(b, v, topic, keyed(text))
    alter(b, topic, cleanup_policy="compact")
    b.settle()
    produced(b, v, topic, keyed("=4"))
    produced(b, v, topic, keyed("c=1 =5"))
    produced(b, v, topic, keyed("c=1", 9000))
    clean(b, topic, 3)
    for offset in range(8):
        stored(b, topic, offset)


@cases("ListOffsets")
def compacted_and_deleted(b: Client, v: int) -> None:
    """Old records are deleted regardless of their keys."""
    topic = compacted(b, cleanup_policy="compact,delete", retention_ms=str(DAY_MS))
    fill(b, topic, keyed("a=1 b=1"), keyed("a=2", 9000), keyed("c=1 c=2", NOW_MS), keyed("d=1", NOW_MS + 3_000_000))
    await_records(b, topic, 3)
    produced(b, 13, topic, keyed("=1"))
    clean(b, topic, 2)
    listed(b, topic, -1, -2, -3, 0, NOW_MS, v=v)
    for offset in range(7):
        stored(b, topic, offset)


@cases("Fetch")
def compaction_that_is_due(b: Client, v: int) -> None:
    """max.compaction.lag.ms ends a segment, and has it compacted however little of the log is dirty."""
    topic = compacted(b, segment_ms=str(30 * DAY_MS), max_compaction_lag_ms=str(DAY_MS))
    old = NOW_MS - 3 * DAY_MS
    fill(
        b,
        topic,
        keyed("a=1 b=1", old),
        keyed("a=2", old + DAY_MS // 2),
        keyed("a=3 c=1 c=2", old + 2 * DAY_MS + DAY_MS // 2),
    )
    await_records(b, topic, 5)
    stored(b, topic, v=v)


TO_END_A_SEGMENT_S = 0.002


@contextmanager
def cleaned_at_once(b: Client, name: str) -> Iterator[Topic]:
    """Returns a coordinator's log, whose segments meanwhile roll between records that are more than a millisecond
    apart."""
    topic = name, b.await_topic(name, 3)
    alter(b, topic, segment_ms="1", min_cleanable_dirty_ratio=ALWAYS)
    b.settle()
    yield topic
    alter(b, topic, segment_ms=None, min_cleanable_dirty_ratio=None)


def await_values(b: Client, topic: Topic, types: RecordTypes, name: str, left: int) -> list[Any]:
    """Returns the log's remaining values for a group or transactional id, once they are fully compacted."""

    def found() -> list[Record]:
        records = records_of(b, topic, partition_for(name, 3))
        return [each for each in records if name.encode() in (each.key or b"")]

    wait_until(lambda: len(found()) == left, f"{left} records of {name} are left")
    return [types.decode(each.key or b"", each.value).value for each in found()]


@cases("OffsetCommit")
def many_times(b: Client, v: int) -> None:
    group, topic = b.name("group"), b.create(partitions=2)
    with cleaned_at_once(b, GROUP_METADATA_TOPIC) as log:
        for partition, offset in ((0, 1), (0, 2), (0, 3), (0, 4), (1, 5)):
            row = {"partition_index": partition, "committed_offset": offset}
            b.ask("OffsetCommit", v, group_id=group, topics=[{"topic_id": topic[1], "partitions": [row]}])
            time.sleep(TO_END_A_SEGMENT_S)
        b.note("offsets", [each.offset for each in await_values(b, log, GROUP_RECORDS, group, 2)])


@cases("InitProducerId")
def many_times_(b: Client, v: int) -> None:
    name = b.name("x")
    neighbour = next(each for n in count() if partition_for(each := f"{n}", 3) == partition_for(name, 3))
    with cleaned_at_once(b, TRANSACTION_STATE_TOPIC) as log:
        for each in (name, name, name, name, neighbour):
            b.ask("InitProducerId", v, transactional_id=each, transaction_timeout_ms=60000)
            time.sleep(TO_END_A_SEGMENT_S)
        b.note("epochs", [each.producer_epoch for each in await_values(b, log, TRANSACTION_RECORDS, name, 1)])


@cases.parametrize()
def test_compaction(case: Case, pair: Pair) -> None:
    pair.compare(case)
