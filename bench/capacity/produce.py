"""Workloads of produce requests, all with acks=all."""

from __future__ import annotations

import json
import random
import struct
import time
from collections.abc import Callable, Iterable
from functools import cache
from typing import Final

from bench.capacity.load import Connection, Operation, ResponseError, Steps
from bench.capacity.workload import CONNECTIONS, FLEXIBLE_BODY, Client, SystemCalls, Topic, Workload, checked, expect
from protocol.errors import ErrorCode
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.crc import crc32c
from protocol.records.record import Record
from protocol.schema import decode
from tests.support.wire import frame

VERSION: Final = 13
CODECS: Final = ("none", "gzip", "snappy", "lz4", "zstd")
PARTITIONS: Final = 12
TRANSACTIONAL_PRODUCERS: Final = 64
"""More than in other rows, because Apache Kafka delays a transaction that closely follows another by 20 ms."""
RESPONSE_BYTES: Final = 33
"""The size of a response without partitions, and the additional size per partition."""
_CRC_POSITION, _ATTRIBUTES_POSITION, _PRODUCER_POSITION = 17, 21, 43


@cache
def json_batch(records: int, record_bytes: int, codec: str = "none", *, is_transactional: bool = False) -> bytes:
    """Returns a batch of JSON values, which compress to about a third."""
    generator = random.Random(0)
    words = [f"{generator.getrandbits(28):07x}" for _ in range(60)]

    def value() -> bytes:
        items = (generator.choice((generator.choice(words), generator.randrange(1_000_000))) for _ in range(100))
        return json.dumps({f"field{i}": item for i, item in enumerate(items)}).encode()[:record_bytes]

    now_ms = int(time.time() * 1000)
    return build_batch(
        (Record(offset, now_ms, None, value()) for offset in range(records)),
        compression=CODECS.index(codec),
        is_transactional=is_transactional,
    )


def produce_request(
    topic: Topic, partitions: Iterable[int], batch: bytes, transactional_id: str | None = None
) -> ProduceRequest:
    data = [ProduceRequest.PartitionProduceData(index=index, records=batch) for index in partitions]
    topics = [ProduceRequest.TopicProduceData(topic_id=topic.id, partition_data=data)]
    return ProduceRequest(transactional_id=transactional_id, acks=-1, timeout_ms=30_000, topic_data=topics)


def produce_error(response: bytes) -> int:
    """Returns the first error code of a response, or 0."""
    for partition in decode(ProduceResponse, VERSION, response, FLEXIBLE_BODY).responses[0].partition_responses:
        if partition.error_code:
            return partition.error_code
    return 0


def check_produced(response: bytes) -> None:
    if code := produce_error(response):
        raise ResponseError(f"a produce failed with {ErrorCode(code).name}")


def produce_calls(request: bytes, batch: bytes, partitions: int = 1) -> SystemCalls:
    return SystemCalls(len(request), RESPONSE_BYTES * (1 + partitions), writes=partitions, bytes_each=len(batch))


def send_repeatedly(connection: Connection, request: bytes) -> Operation:
    def operation() -> Steps:
        connection.send(request)
        check_produced((yield connection))

    return operation


def _offset_check(client: Client, topic: Topic, offsets_each: int) -> Callable[[int], None]:
    """Returns a check that the logs have grown by exactly the acknowledged records."""
    expected = 0

    def check(operations: int) -> None:
        nonlocal expected
        expected += operations * offsets_each
        deadline = time.monotonic() + 10
        # A transaction's marker is written after the response.
        while (found := client.count_offsets(topic)) < expected and time.monotonic() < deadline:
            time.sleep(0.01)
        expect(found == expected, f"{expected} offsets were acknowledged, but the logs have {found}")

    return check


def plain(
    client: Client,
    records: int,
    record_bytes: int,
    *,
    in_flight: int,
    partitions_each: int = 1,
    codec: str = "none",
    tls: bool = False,
    replicas: int = 1,
) -> Workload:
    topic = client.create_topic(max(partitions_each, PARTITIONS), replicas)
    batch = json_batch(records, record_bytes, codec)
    requests = [
        frame(produce_request(topic, range(first, first + partitions_each), batch), VERSION)
        for first in range(0, topic.partitions, partitions_each)
    ]
    connections = [client.connect(tls=tls) for _ in range(CONNECTIONS)]
    operations = [
        send_repeatedly(connection, requests[(number + position) % len(requests)])
        for number, connection in enumerate(connections)
        for position in range(in_flight)
    ]
    return Workload(
        operations,
        after_round=_offset_check(client, topic, records * partitions_each),
        floor=() if tls or replicas > 1 else [produce_calls(requests[0], batch, partitions_each)],
    )


class _Producer:
    """An idempotent or transactional producer of 16 KB batches for one partition."""

    RECORDS: Final = 16

    def __init__(self, client: Client, topic: Topic, number: int, transactional_id: str | None = None) -> None:
        request = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout_ms=600_000)
        response = client.call(request, 4, InitProducerIdResponse)
        self._id, self._epoch, self._sequence = response.producer_id, response.producer_epoch, 0
        self._transactional_id = transactional_id
        self._connection = client.connect()
        batch = json_batch(self.RECORDS, 1000, is_transactional=transactional_id is not None)
        template = frame(produce_request(topic, [number % topic.partitions], batch, transactional_id), VERSION)
        self._frame = bytearray(template)
        start = template.index(batch)
        self._batch = memoryview(self._frame)[start : start + len(batch)]
        self.calls = produce_calls(template, batch)

    def _next_request(self) -> bytes:
        struct.pack_into(">qhi", self._batch, _PRODUCER_POSITION, self._id, self._epoch, self._sequence)
        struct.pack_into(">I", self._batch, _CRC_POSITION, crc32c(self._batch[_ATTRIBUTES_POSITION:]))
        self._sequence += self.RECORDS
        return bytes(self._frame)

    def produce(self) -> Steps:
        self._connection.send(self._next_request())
        check_produced((yield self._connection))

    def transact(self) -> Steps:
        """Produces a batch and commits it. The broker adds the partition to the transaction (KIP-890)."""
        connection, request = self._connection, self._next_request()
        connection.send(request)
        while produce_error(response := (yield connection)) == ErrorCode.CONCURRENT_TRANSACTIONS:
            connection.send(request)
        check_produced(response)
        assert self._transactional_id is not None
        commit = EndTxnRequest(
            transactional_id=self._transactional_id, producer_id=self._id, producer_epoch=self._epoch, committed=True
        )
        connection.send(frame(commit, 5))
        ended = checked(decode(EndTxnResponse, 5, (yield connection), FLEXIBLE_BODY))
        self._id, self._epoch, self._sequence = ended.producer_id, ended.producer_epoch, 0


def _producers(client: Client, topic: Topic, count: int, *, is_transactional: bool) -> list[_Producer]:
    if is_transactional:
        client.find_coordinator(topic.name, key_type=1)
    return [_Producer(client, topic, i, f"{topic.name}-{i}" if is_transactional else None) for i in range(count)]


def idempotent(client: Client, *, in_transaction: bool = False) -> Workload:
    """With `in_transaction`, each producer has one transaction, which stays open."""
    topic = client.create_topic(PARTITIONS)
    producers = _producers(client, topic, CONNECTIONS, is_transactional=in_transaction)
    return Workload(
        [producer.produce for producer in producers for _ in range(5)],
        after_round=_offset_check(client, topic, _Producer.RECORDS),
        floor=[producers[0].calls],
    )


def transactions(client: Client) -> Workload:
    topic = client.create_topic(PARTITIONS)
    producers = _producers(client, topic, TRANSACTIONAL_PRODUCERS, is_transactional=True)
    return Workload(
        [producer.transact for producer in producers],
        requests_each=2,
        after_round=_offset_check(client, topic, _Producer.RECORDS + 1),
        floor=[producers[0].calls, SystemCalls(50, 26, writes=4, bytes_each=120)],  # Three states and a marker.
    )
