"""A directory is handed over in the middle of transactions, which the other broker continues and ends
(`test_alternating_brokers.py`)."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import Any, Protocol

from tests.kafka.conformance.client import Client
from tests.kafka.conformance.records import batch, fill
from tests.kafka.conformance.transactions import completed, producer
from tests.support.librdkafka import Read, read_all
from tests.support.waiting import Deadline

Producer = dict[str, Any]
Topic = tuple[str, bytes]
UNSTABLE_OFFSET_COMMIT, CONCURRENT_TRANSACTIONS, INVALID_PRODUCER_EPOCH = 88, 51, 47
OPEN, HELD = "left-open", "held-open"
LONG_MS = 600_000
"""Longer than any turn takes."""


class Broker(Protocol):
    port: int

    @property
    def bootstrap(self) -> str: ...


class TransactionClient:
    """Writes and inspects a test's transactions through the broker that currently serves the directory."""

    def __init__(self, broker: Broker) -> None:
        self.bootstrap = broker.bootstrap
        self.client = Client(broker.port, "handover")

    def write(self, who: Producer, topic: Topic, sequence: int, *values: bytes) -> int:
        """Writes a transactional batch, which also adds its partition to the transaction. Returns the error code."""
        ids = {"producer_id": who["producer_id"], "producer_epoch": who["producer_epoch"]}
        records = batch(*values, base_sequence=sequence, is_transactional=True, **ids)
        data = [{"name": topic[0], "topic_id": topic[1], "partition_data": [{"index": 0, "records": records}]}]
        asked = {"transactional_id": who["transactional_id"], "acks": -1, "timeout_ms": 10000, "topic_data": data}
        deadline = Deadline()
        while True:
            (answered,) = self.client.quietly("Produce", **asked)["responses"]
            error = int(answered["partition_responses"][0]["error_code"])
            if error not in (6, 14, 15, 16, 19, CONCURRENT_TRANSACTIONS):
                return error
            deadline.check(error)
            time.sleep(0.05)

    def commit_offset(self, who: Producer, topic: Topic, offset: int) -> None:
        rows = [
            {"name": topic[0], "topic_id": topic[1], "partitions": [{"partition_index": 0, "committed_offset": offset}]}
        ]
        self._until_settled("TxnOffsetCommit", **who, group_id="group", topics=rows)

    def _until_settled(self, api: str, **values: Any) -> dict[str, Any]:
        """Retries until no coordinator is loading."""
        deadline = Deadline()
        while True:
            answer = self.client.quietly(api, **values)
            codes = list(_codes(answer))
            if not any(code in (14, 15, 16, CONCURRENT_TRANSACTIONS) for code in codes):
                assert not any(codes), answer
                return answer
            deadline.check(answer)
            time.sleep(0.05)

    def end(self, who: Producer, *, committed: bool) -> Producer:
        answer = self._until_settled("EndTxn", **who, committed=committed)
        completed(self.client, who["transactional_id"])
        return {**who, "producer_id": answer["producer_id"], "producer_epoch": answer["producer_epoch"]}

    def offset(self, topic: Topic) -> tuple[int, int]:
        """Returns the group's offset and the error code, as seen by a consumer that requires stable offsets."""
        rows = [{"name": topic[0], "topic_id": topic[1], "partition_indexes": [0]}]
        groups = [{"group_id": "group", "topics": rows}]
        deadline = Deadline()
        while (answer := self.client.quietly("OffsetFetch", groups=groups, require_stable=True)["groups"][0])[
            "error_code"
        ]:
            deadline.check(answer)
            time.sleep(0.05)
        (partition,) = answer["topics"][0]["partitions"]
        return partition["committed_offset"], partition["error_code"]

    def seen(self, topic: Topic) -> dict[str, Any]:
        """Returns everything that clients can see of the topic and of the open transactions."""
        states = []
        for name in (OPEN, HELD):
            described = self._until_settled("DescribeTransactions", transactional_ids=[name])
            (state,) = described["transaction_states"]
            states.append({**state, "topics": sorted(state["topics"], key=repr)})
        asked = [{"name": topic[0], "partition_indexes": [0]}]
        (producers,) = self.client.quietly("DescribeProducers", topics=asked)["topics"]
        active = sorted(producers["partitions"][0]["active_producers"], key=lambda each: each["producer_id"])
        return {
            "all": self.read(topic),
            "committed": self.read(topic, "read_committed"),
            "transactions": states,
            "producers": [{**each, "coordinator_epoch": 0} for each in active],
            "offset": self.offset(topic),
        }

    def read(self, topic: Topic, isolation: str = "read_uncommitted") -> list[Read]:
        return read_all(self.bootstrap, topic[0], isolation=isolation)


def _codes(answer: Any) -> Iterator[int]:
    if isinstance(answer, dict):
        yield from (value for name, value in answer.items() if name == "error_code")
        answer = list(answer.values())
    if isinstance(answer, list):
        yield from (code for each in answer for code in _codes(each))


def begun(asked: TransactionClient) -> tuple[Topic, Producer, Producer]:
    """A topic with a committed, an aborted and two open transactions, one of which has an offset of a group."""
    asked.client.quietly("FindCoordinator", key_type=1, coordinator_keys=["any"])
    asked.client.quietly("FindCoordinator", key_type=0, coordinator_keys=["any"])
    asked.client.await_topic("__transaction_state")
    asked.client.await_topic("__consumer_offsets")
    topic = asked.client.create(configs={"retention.ms": "-1"})
    for name, is_commit in (("done", True), ("undone", False)):
        who = producer(asked.client, name)
        assert asked.write(who, topic, 0, f"{name} 1".encode(), f"{name} 2".encode()) == 0
        asked.commit_offset(who, topic, 3 if is_commit else 4)
        asked.end(who, committed=is_commit)
    left, held = (producer(asked.client, name, transaction_timeout_ms=LONG_MS) for name in (OPEN, HELD))
    assert asked.write(left, topic, 0, b"left 1") == 0
    assert asked.write(held, topic, 0, b"held 1") == 0
    fill(asked.client, topic, batch(b"of nobody"))
    asked.commit_offset(left, topic, 7)
    return topic, left, held


def values(records: list[Read]) -> list[bytes]:
    return [each.value for each in records]


DONE = [b"done 1", b"done 2"]
UNDONE = [b"undone 1", b"undone 2"]


class OpenTransactions:
    """Each broker in turn ends the transactions that the previous one left open, and begins another."""

    def __init__(self, *, is_clean: bool) -> None:
        self._is_clean = is_clean
        self._before: dict[str, Any] = {}
        self._between: list[bytes] = []
        self._next: Producer = {}

    def begin(self, broker: Broker) -> None:
        asked = TransactionClient(broker)
        self._topic, self._left, self._held = begun(asked)
        self._before = asked.seen(self._topic)
        assert values(self._before["committed"]) == DONE
        assert values(self._before["all"]) == [*DONE, *UNDONE, b"left 1", b"held 1", b"of nobody"]
        assert self._before["offset"] == (-1, UNSTABLE_OFFSET_COMMIT)
        asked.client.close()

    def go_on(self, broker: Broker) -> None:
        asked, topic, left, held = TransactionClient(broker), self._topic, self._left, self._held
        asked.client.await_topic(topic[0])
        seen = asked.seen(topic)
        if not self._is_clean:
            # A replay takes these times from the records in Apache Kafka, and from the segment's file in a node.
            for each in (*seen["producers"], *self._before["producers"]):
                del each["last_timestamp"]
        assert seen == self._before
        assert asked.write(left, topic, 1, b"left 2") == 0
        self._next = asked.end(left, committed=True)
        assert asked.offset(topic) == (7, 0)
        assert asked.write(left, topic, 2, b"too late") == INVALID_PRODUCER_EPOCH
        assert asked.write(self._next, topic, 0, b"left 3") == 0
        assert asked.write(held, topic, 1, b"held 2") == 0
        asked.end(held, committed=False)
        self._between = values(asked.read(topic, "read_committed"))
        assert self._between == [*DONE, b"left 1", b"of nobody", b"left 2"]
        asked.client.close()

    def end(self, broker: Broker) -> None:
        asked, topic = TransactionClient(broker), self._topic
        asked.client.await_topic(topic[0])
        assert values(asked.read(topic, "read_committed")) == self._between
        asked.end(self._next, committed=True)
        assert values(asked.read(topic, "read_committed")) == [*self._between, b"left 3"]
        assert asked.offset(topic) == (7, 0)
        asked.client.close()
