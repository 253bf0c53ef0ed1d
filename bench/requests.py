"""The node's CPU time for single requests, without a JVM client or another broker on the machine.

    python -m bench.requests [--rounds N] [--jobs TEXT ...] [--hold]

A raw client sends prebuilt requests, five in flight like Kafka's producer, and checks the responses only once. The
output is the node's own CPU time per request, precise enough to show a change of a microsecond: the lowest and the
median of all rounds. `--hold` repeats the first job until interrupted and prints the node's pid, for a profiler (see
bench/README.md).
"""

from __future__ import annotations

import argparse
import itertools
import socket
import statistics
import struct
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import Producer

from bench.servers import Barnabas, cpu_seconds
from protocol.ids import Uuid
from protocol.messages.api_versions import ApiVersionsRequest
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import decode
from tests.support.wire import ask, frame, init_producer_id

IN_FLIGHT = 5
PRODUCE_VERSION, FETCH_VERSION, END_VERSION = 13, 17, 5
ANSWER_POSITION = 5
"""Behind the correlation id and the (empty) tagged fields of a flexible response's header."""
TIMESTAMP_MS = 1_700_000_000_000


class RawConnection:
    def __init__(self, bootstrap: str) -> None:
        host, port = bootstrap.rsplit(":", 1)
        self._socket = socket.create_connection((host, int(port)))
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._scratch = memoryview(bytearray(8 * 1024 * 1024))
        self.send = self._socket.sendall

    def receive(self) -> memoryview:
        """Returns a response without its size. It is valid only until the next one arrives."""
        scratch = self._scratch
        filled = 0
        while filled < 4:
            filled += self._receive_into(scratch[filled:4])
        (size,) = struct.unpack_from(">i", scratch)
        filled = 0
        while filled < size:
            filled += self._receive_into(scratch[filled:size])
        return scratch[:size]

    def _receive_into(self, view: memoryview) -> int:
        count = self._socket.recv_into(view)
        if not count:
            raise EOFError("the node has hung up")
        return count

    def pump(self, frames: Sequence[bytes], in_flight: int = IN_FLIGHT) -> None:
        """Sends all requests, with a limit on the number in flight."""
        for each in frames[:in_flight]:
            self.send(each)
        for each in frames[in_flight:]:
            self.receive()
            self.send(each)
        for _ in frames[:in_flight]:
            self.receive()


class Job(NamedTuple):
    """`prepare` builds the requests of a round, and `perform` sends them and awaits the responses."""

    name: str
    prepare: Callable[[], list[bytes]]
    perform: Callable[[list[bytes]], None]
    requests_each: int = 1
    """This many requests are reported as one."""


class Jobs:
    """The table of jobs, and their shared state."""

    def __init__(self, bootstrap: str) -> None:
        self._bootstrap = bootstrap
        self._connection = RawConnection(bootstrap)
        self._numbers = itertools.count()

    def table(self) -> dict[str, Callable[[str], Job]]:
        return {
            "ApiVersions": self.api_versions,
            "produce, one record of 100 B": lambda name: self.produce(name, 4000, records=1, size=100),
            "produce, a batch of 16 KB": lambda name: self.produce(name, 2000, records=16, size=1000),
            "produce, a batch of 128 KB": lambda name: self.produce(name, 400, records=128, size=1000),
            "produce, 12 partitions of 4 KB": lambda name: self.produce(name, 800, 12, records=4, size=1000),
            "produce, 100 partitions of 1 KB": lambda name: self.produce(name, 200, 100, records=1, size=1000),
            "fetch, 16 KB of one partition": lambda name: self.fetch(name, 4000, 1, 16 * 1024),
            "fetch, 1 MB of one partition": lambda name: self.fetch(name, 300, 1, 1024 * 1024),
            "fetch, 16 KB of each of 100 partitions": lambda name: self.fetch(name, 100, 100, 16 * 1024),
            "produce one record to a waiting fetch": self.through,
            "transaction of one record, waiting for its end": lambda name: self.transactions(name, records=1),
            "transaction of 10 records, waiting for its end": lambda name: self.transactions(name, records=10),
        }

    def _topic(self, partitions: int) -> Uuid:
        topic = CreateTopicsRequest.CreatableTopic(
            name=f"raw-{next(self._numbers)}", num_partitions=partitions, replication_factor=1
        )
        request = CreateTopicsRequest(topics=[topic], timeout_ms=30_000)
        created = ask(self._bootstrap, request, 7, CreateTopicsResponse).topics[0]
        assert created.error_code == 0, created
        return created.topic_id

    def api_versions(self, name: str) -> Job:
        request = ApiVersionsRequest(client_software_name="raw", client_software_version="1")
        return Job(name, lambda: [frame(request, 3)] * 3000, self._connection.pump)

    def produce(self, name: str, count: int, partitions: int = 1, *, records: int, size: int) -> Job:
        """By an idempotent producer with acks=all."""
        return Job(
            name, self._producer(self._topic(partitions), count, partitions, records, size), self._connection.pump
        )

    def _producer(
        self, topic_id: Uuid, count: int, partitions: int, records: int, size: int
    ) -> Callable[[], list[bytes]]:
        producer_id = init_producer_id(self._bootstrap)
        value = (b"0123456789abcdef" * (size // 16 + 1))[:size]
        content = [Record(offset, TIMESTAMP_MS, None, value, []) for offset in range(records)]
        sequences = itertools.count(0, records)

        def make() -> bytes:
            batch = memoryview(
                build_batch(content, producer_id=producer_id, producer_epoch=0, base_sequence=next(sequences))
            )
            return _produce_frame(topic_id, batch, partitions)

        self._connection.send(make())
        response = decode(ProduceResponse, PRODUCE_VERSION, self._connection.receive(), ANSWER_POSITION)
        assert not any(each.error_code for each in response.responses[0].partition_responses), response
        return lambda: [make() for _ in range(count)]

    def fetch(self, name: str, count: int, partitions: int, size: int) -> Job:
        """Without a session, from the page cache."""
        topic_id = self._topic(partitions)
        batch = build_batch([Record(0, TIMESTAMP_MS, None, bytes(16_000), [])])
        self._connection.pump([_produce_frame(topic_id, memoryview(batch), partitions)] * (size // 16_000 + 1))
        request = _fetch_frame(topic_id, partitions, 0, size)
        self._connection.send(request)
        response = decode(FetchResponse, FETCH_VERSION, self._connection.receive(), ANSWER_POSITION)
        sizes = {len(each.records or b"") for topic in response.responses for each in topic.partitions}
        assert sizes == {size}, sizes
        return Job(name, lambda: [request] * count, lambda frames: self._connection.pump(frames, 1))

    def through(self, name: str) -> Job:
        """A fetch waits at the log's end; a record comes, and the fetch is answered with it."""
        topic_id = self._topic(1)
        produce = self._producer(topic_id, 2000, 1, 1, 100)
        offsets = itertools.count(1)
        consumer = RawConnection(self._bootstrap)

        def perform(frames: list[bytes]) -> None:
            for each in frames:
                consumer.send(_fetch_frame(topic_id, 1, next(offsets), 1024 * 1024))
                self._connection.send(each)
                self._connection.receive()
                consumer.receive()

        return Job(name, produce, perform)

    def transactions(self, name: str, *, records: int) -> Job:
        """One after the other: a batch, and the end, each in an epoch of its own."""
        topic_id, transactional_id = self._topic(1), f"raw-{next(self._numbers)}"
        # Waits until there is a coordinator.
        Producer({"bootstrap.servers": self._bootstrap, "transactional.id": transactional_id}).init_transactions()
        content = [Record(offset, TIMESTAMP_MS, None, bytes(100), []) for offset in range(records)]

        def make() -> Iterator[bytes]:
            began = InitProducerIdRequest(transactional_id=transactional_id, transaction_timeout_ms=60_000)
            producer = ask(self._bootstrap, began, 5, InitProducerIdResponse)
            assert producer.error_code == 0, producer
            who, first_epoch = producer.producer_id, producer.producer_epoch
            for epoch in range(first_epoch, first_epoch + 1000):
                batch = build_batch(
                    content, producer_id=who, producer_epoch=epoch, base_sequence=0, is_transactional=True
                )
                yield _produce_frame(topic_id, memoryview(batch), 1, transactional_id)
                end = EndTxnRequest(
                    transactional_id=transactional_id, producer_id=who, producer_epoch=epoch, committed=True
                )
                yield frame(end, END_VERSION)

        return Job(name, lambda: list(make()), self._end_all, requests_each=2)

    def _end_all(self, frames: list[bytes]) -> None:
        """Produce and EndTxn requests alternate. The last response shows whether all of them succeeded."""
        self._connection.pump(frames[:-1], 1)
        self._connection.send(frames[-1])
        response = decode(EndTxnResponse, END_VERSION, self._connection.receive(), ANSWER_POSITION)
        assert response.error_code == 0, response


def _produce_frame(topic_id: Uuid, batch: memoryview, partitions: int, transactional_id: str | None = None) -> bytes:
    data = [ProduceRequest.PartitionProduceData(index=index, records=batch) for index in range(partitions)]
    topic = ProduceRequest.TopicProduceData(topic_id=topic_id, partition_data=data)
    request = ProduceRequest(transactional_id=transactional_id, acks=-1, timeout_ms=30_000, topic_data=[topic])
    return frame(request, PRODUCE_VERSION)


def _fetch_frame(topic_id: Uuid, partitions: int, offset: int, size: int) -> bytes:
    asked = [
        FetchRequest.FetchPartition(
            partition=index, current_leader_epoch=0, fetch_offset=offset, partition_max_bytes=size
        )
        for index in range(partitions)
    ]
    topic = FetchRequest.FetchTopic(topic_id=topic_id, partitions=asked)
    request = FetchRequest(max_wait_ms=5000, min_bytes=1, max_bytes=50 * 1024 * 1024, session_epoch=-1, topics=[topic])
    return frame(request, FETCH_VERSION)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--jobs", nargs="*", default=[""], help="only jobs whose name contains one of these texts")
    parser.add_argument("--hold", action="store_true", help="repeat the first job until interrupted")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        node = Barnabas(Path(directory) / "node")
        node.start()
        try:
            jobs = Jobs(node.bootstrap)
            chosen = [make(name) for name, make in jobs.table().items() if any(text in name for text in options.jobs)]
            if options.hold:
                sys.stderr.write(f"{chosen[0].name}: the node's pid is {node.pids[0]}\n")
            costs: dict[str, list[float]] = {job.name: [] for job in chosen}
            for _ in itertools.count() if options.hold else range(options.rounds):
                for job in chosen[:1] if options.hold else chosen:
                    costs[job.name].append(_microseconds(job, node))
            for name, values in costs.items():
                sys.stdout.write(f"{name}: {min(values):.1f} µs, median {statistics.median(values):.1f}\n")
        except KeyboardInterrupt:
            pass
        finally:
            node.kill()
    return 0


def _microseconds(job: Job, node: Barnabas) -> float:
    frames = job.prepare()
    before = cpu_seconds(node)
    job.perform(frames)
    return (cpu_seconds(node) - before) / len(frames) * job.requests_each * 1e6


if __name__ == "__main__":
    sys.exit(main())
