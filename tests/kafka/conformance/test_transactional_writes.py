"""Transactional records: which are accepted, which are visible to readers, and the markers that end them."""

from __future__ import annotations

from typing import Any

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, ENDS, Case, Cases
from tests.kafka.conformance.client import Client
from tests.kafka.conformance.records import batch, produced, stored
from tests.kafka.conformance.transactions import completed, ends, partitions_to_add, producer

pytestmark = pytest.mark.extended

cases = Cases()

Producer = dict[str, Any]
Topic = tuple[str, bytes]
UNCOMMITTED, COMMITTED = 0, 1
IMPLICIT_VERSION = 12
"""The first version of Produce in which the broker adds the partition to the transaction."""


def written(
    b: Client,
    v: int,
    who: Producer,
    topic: Topic,
    sequence: int,
    *values: bytes,
    partition: int = 0,
    transactional_id: str | None = "",
    is_transactional: bool = True,
) -> None:
    """Pass `transactional_id` if it differs from the producer's."""
    records = batch(
        *(values or (b"x",)),
        producer_id=who["producer_id"],
        producer_epoch=who["producer_epoch"],
        base_sequence=sequence,
        is_transactional=is_transactional,
    )
    name = who["transactional_id"] if transactional_id == "" else transactional_id
    produced(b, v, topic, records, partition=partition, transactional_id=name)


def joined(b: Client, v: int, who: Producer, topic: Topic, *partitions: int) -> None:
    """Add partitions where clients of this version of Produce do so."""
    if v < IMPLICIT_VERSION:
        asked = partitions_to_add(who, *((topic[0], each) for each in partitions))
        assert not b.quietly("AddPartitionsToTxn", 3, **asked)["results_by_topic_v3_and_below"][0][
            "results_by_partition"
        ][0]["partition_error_code"]


def ended(b: Client, v: int, who: Producer, *, committed: bool) -> Producer:
    """Ends the transaction as clients of this Produce version do, and returns the updated producer."""
    return ends(b, 5 if v >= IMPLICIT_VERSION else 4, who, committed=committed)


def seen(b: Client, topic: Topic, partition: int = 0) -> None:
    """Records the fetch results at both isolation levels, and the producer state. The latest timestamp is left out,
    because markers written in the same millisecond share it."""
    for level in (UNCOMMITTED, COMMITTED):
        stored(b, topic, v=13, partition=partition, isolation_level=level)
        for timestamp in (-1, -2, 1000):
            row = {"partition_index": partition, "timestamp": timestamp}
            topics = [{"name": topic[0], "partitions": [row]}]
            b.ask("ListOffsets", 7, replica_id=-1, isolation_level=level, topics=topics)
    b.ask("DescribeProducers", 0, topics=[{"name": topic[0], "partition_indexes": [partition]}])


@cases("Produce", ALL)
def in_a_transaction(b: Client, v: int) -> None:
    topic, who = b.create(partitions=2), producer(b, b.name("x"))
    joined(b, v, who, topic, 0)
    for sequence in (0, 1, 1, 3):
        written(b, v, who, topic, sequence, b"one")
    written(b, v, who, topic, 0, b"other", partition=1)
    seen(b, topic)
    again = ended(b, v, who, committed=True)
    seen(b, topic)
    seen(b, topic, 1)
    written(b, v, who, topic, 2, b"late")
    joined(b, v, again, topic, 0)
    written(b, v, again, topic, 0 if v >= IMPLICIT_VERSION else 2, b"next")
    ended(b, v, again, committed=False)
    seen(b, topic)


@cases("Produce", ENDS)
def with_a_sequence_of_an_aborted_transaction(b: Client, v: int) -> None:
    """librdkafka sends this if it never learned the outcome of the batch that it aborted."""
    topic, who = b.create(), producer(b, b.name("x"))
    joined(b, v, who, topic, 0)
    written(b, v, who, topic, 0, b"aborted")
    again = ended(b, v, who, committed=False)
    joined(b, v, again, topic, 0)
    written(b, v, again, topic, 0, b"other")


@cases("Produce", ALL)
def in_no_transaction(b: Client, v: int) -> None:
    """The batch is marked as transactional, but its producer has not begun the transaction or does not own it."""
    topic, who = b.create(), producer(b, b.name("x"))
    other = producer(b, b.name("y"))
    written(b, v, who, topic, 0, transactional_id=None)
    written(b, v, {**who, "producer_epoch": 4}, topic, 0)
    written(b, v, {**who, "producer_id": 987_654}, topic, 0)
    written(b, v, {**who, "producer_id": other["producer_id"]}, topic, 0)
    written(b, v, who, topic, 0, transactional_id=b.name("unknown"))
    written(b, v, who, topic, 0, partition=7)
    written(b, v, who, topic, 5)
    seen(b, topic)


@cases("Produce", ENDS)
def with_an_empty_transactional_id(b: Client, v: int) -> None:
    topic, who = b.create(), producer(b, b.name("x"))
    for is_transactional in (True, False):
        ids = {"producer_id": who["producer_id"], "producer_epoch": 0, "base_sequence": 0}
        records = batch(b"x", **ids, is_transactional=is_transactional)
        produced(b, v, topic, records, transactional_id="")


@cases("Produce", ALL)
def of_a_fenced_producer(b: Client, v: int) -> None:
    topic, who = b.create(), producer(b, b.name("x"))
    joined(b, v, who, topic, 0)
    written(b, v, who, topic, 0)
    successor = producer(b, b.name("x"))
    written(b, v, who, topic, 1)
    joined(b, v, successor, topic, 0)
    written(b, v, successor, topic, 0)
    written(b, v, who, topic, 1)
    ended(b, v, successor, committed=True)
    seen(b, topic)


@cases("Produce", ENDS)
def beside_a_transaction(b: Client, v: int) -> None:
    """Non-transactional batches of the same producer, and batches without a producer."""
    topic, who = b.create(), producer(b, b.name("x"))
    joined(b, v, who, topic, 0)
    written(b, v, who, topic, 0, is_transactional=False)
    written(b, v, who, topic, 1)
    written(b, v, who, topic, 2, is_transactional=False)
    written(b, v, who, topic, 2, is_transactional=False, transactional_id=None)
    produced(b, v, topic, batch(b"of nobody"))
    seen(b, topic)
    ended(b, v, who, committed=False)
    seen(b, topic)


@cases("Fetch", ALL)
@cases("ListOffsets", ALL, since=2)
def transactions_side_by_side(b: Client, v: int) -> None:
    """Aborted, committed and open transactions: read_committed stops at the first open one."""
    topic, one, two, three = b.create(), *(producer(b, b.name(name)) for name in "abc")
    for who in (one, two, three):
        written(b, 13, who, topic, 0, b"first")
    produced(b, 13, topic, batch(b"of nobody", timestamp=5000))
    for who in (one, two, three):
        written(b, 13, who, topic, 1, b"second")
    api = b.case.partition("-")[0]

    def look() -> None:
        for level in (COMMITTED, UNCOMMITTED):
            if api == "Fetch":
                for offset in (0, 2, 5, 8):
                    stored(b, topic, offset, v=v, isolation_level=level)
                continue
            for timestamp in (-1, -2, 1000, 5000):
                rows = [{"partition_index": 0, "timestamp": timestamp}]
                topics = [{"name": topic[0], "partitions": rows}]
                b.ask("ListOffsets", v, replica_id=-1, isolation_level=level, topics=topics, timeout_ms=5000)

    look()
    ended(b, 13, two, committed=False)
    look()
    ended(b, 13, one, committed=True)
    look()
    ended(b, 13, three, committed=False)
    look()


# ---- WriteTxnMarkers


def marked(
    b: Client,
    v: int,
    who: Producer,
    *topics: tuple[str, list[int]],
    committed: bool = True,
    coordinator_epoch: int = 0,
    transaction_version: int = 0,
) -> None:
    b.ask(
        "WriteTxnMarkers",
        v,
        markers=[
            marker(
                who,
                *topics,
                committed=committed,
                coordinator_epoch=coordinator_epoch,
                transaction_version=transaction_version,
            )
        ],
    )


def marker(who: Producer, *topics: tuple[str, list[int]], committed: bool = True, **values: int) -> dict[str, Any]:
    return {
        "producer_id": who["producer_id"],
        "producer_epoch": who["producer_epoch"],
        "transaction_result": committed,
        "topics": [{"name": name, "partition_indexes": indexes} for name, indexes in topics],
        **values,
    }


@cases("WriteTxnMarkers", ALL)
def markers_out_of_the_blue(b: Client, v: int) -> None:
    topic, who = b.create(partitions=2), producer(b, b.name("x"))
    marked(b, v, who, (topic[0], [0, 1]))
    marked(b, v, who, (topic[0], [0, 7, -1]), (b.name("unknown"), [0]), ("", [0]))
    marked(b, v, who, (topic[0], []))
    marked(b, v, who)
    seen(b, topic)
    seen(b, topic, 1)


@cases("WriteTxnMarkers", ALL)
def a_partition_twice(b: Client, v: int) -> None:
    topic, who = b.create(), producer(b, b.name("x"))
    b.start("WriteTxnMarkers", v, markers=[marker(who, (topic[0], [0, 0]))]).never()


@cases("WriteTxnMarkers", ALL)
def the_end_of_a_transaction(b: Client, v: int) -> None:
    """Writes the marker as the tool for hanging transactions does, without the coordinator."""
    topic, who = b.create(), producer(b, b.name("x"))
    for version in (0, 2):
        written(b, 13, who, topic, 0 if version == 0 else 1)
        marked(b, v, {**who, "producer_epoch": 5}, (topic[0], [0]), committed=False, transaction_version=version)
        marked(b, v, who, (topic[0], [0]), committed=False, transaction_version=version)
        seen(b, topic)
        who = {**who, "producer_epoch": 5}


@cases("WriteTxnMarkers", ALL)
def epochs_of_producers(b: Client, v: int) -> None:
    topic, who = b.create(), producer(b, b.name("x"))
    for epoch, version in ((4, 0), (4, 0), (3, 0), (4, 1), (4, 2), (5, 2), (5, 2), (6, 3)):
        marked(b, v, {**who, "producer_epoch": epoch}, (topic[0], [0]), transaction_version=version)
    marked(b, v, {**who, "producer_id": 987_654}, (topic[0], [0]))
    seen(b, topic)


@cases("WriteTxnMarkers", ALL)
def markers_of_no_transaction(b: Client, v: int) -> None:
    topic, who = b.create(), producer(b, b.name("x"))
    for place in ((topic[0], [0]), ("__consumer_offsets", [0])):
        for change in ({"producer_id": -1}, {"producer_epoch": -1}, {"producer_epoch": -2}):
            marked(b, v, {**who, **change}, place)
        marked(b, v, who, place, coordinator_epoch=-1)
        if v >= 2:
            marked(b, v, who, place, transaction_version=-1)
    seen(b, topic)


@cases("WriteTxnMarkers", ALL)
def epochs_of_coordinators(b: Client, v: int) -> None:
    topic, who = b.create(), producer(b, b.name("x"))
    for epoch in (3, 3, 2, 4, -1):
        marked(b, v, who, (topic[0], [0]), coordinator_epoch=epoch)
    seen(b, topic)


@cases("WriteTxnMarkers", ALL)
def several_markers(b: Client, v: int) -> None:
    """The producers are unknown to every coordinator, and the partition leader does not check that."""
    topic, other = b.create(partitions=2), b.create("other")
    one, two = ({"producer_id": 987_000 + number, "producer_epoch": 0} for number in range(2))
    places = ((topic[0], [0, 1]), (other[0], [0]))
    b.ask("WriteTxnMarkers", v, markers=[marker(one, *places), marker(two, places[0], (b.name("unknown"), [3]))])
    b.ask("WriteTxnMarkers", v, markers=[marker(one, places[0]), marker(one, places[1], committed=False)])
    b.ask("WriteTxnMarkers", v, markers=[])
    seen(b, topic)
    seen(b, other)


@cases("WriteTxnMarkers", ALL)
def where_markers_do_not_fit(b: Client, v: int) -> None:
    topic, who = b.create(configs={"max.message.bytes": "10"}), producer(b, b.name("x"))
    marked(b, v, who, (topic[0], [0]))
    seen(b, topic)


@cases("WriteTxnMarkers", ALL)
def for_offsets(b: Client, v: int) -> None:
    who = producer(b, b.name("x"))
    marked(b, v, who, ("__consumer_offsets", [0, 1, 2, 3]))


@cases("DescribeProducers", ALL)
def who_is_in_a_transaction(b: Client, v: int) -> None:
    topic, who = b.create(), producer(b, b.name("x"))
    written(b, 13, who, topic, 0)
    written(b, 13, who, topic, 1)
    b.ask("DescribeProducers", v, topics=[{"name": topic[0], "partition_indexes": [0]}])
    ended(b, 13, who, committed=True)
    b.ask("DescribeProducers", v, topics=[{"name": topic[0], "partition_indexes": [0]}])
    b.note("complete", completed(b, b.name("x"))["transaction_state"])


@cases.parametrize()
def test_transactional_writes(case: Case, pair: Pair) -> None:
    pair.compare(case)
