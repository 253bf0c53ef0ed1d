"""Whether a client keeps its quota, and whether the others notice.

    python -m bench.quotas [--rounds N] [--seconds N] [--quota BYTES]

A librdkafka producer and consumer run at full speed, both under the byte rate quota. The output is their throughput
relative to the quota, after the first ten seconds, in which a new client may burst. A third client produces one record
at a time. Its p99 latency is measured alternately with and without the other two, with the ratio for each round.
"""

from __future__ import annotations

import argparse
import re
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from confluent_kafka import Consumer, Producer, TopicPartition

from bench.requests import RawConnection
from client.addresses import Address
from client.client import Client
from client.quotas import alter_quotas
from protocol.messages.produce import ProduceRequest
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.node import BarnabasNode, running_node
from tests.support.wire import frame

SAVED_UP_S: Final = 10.0
PAUSE_S: Final = 0.005
"""Between the records of the client that is not throttled."""
VALUE: Final = bytes(1000)
SMALL_BATCHES: Final = {"batch.size": 100_000}
"""Quotas apply to whole requests.

If one request holds a second's quota, consumers get a tenth less than their quota.
"""
PRODUCED, CONSUMED, OTHERS = "produced", "filled", "others"
LIMITED: Final = "limited"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=20, help="how long each part of a round takes")
    parser.add_argument("--quota", type=int, default=2_000_000)
    parser.add_argument("--work", nargs=2, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.work is not None:
        _WORK[options.work[0]](options.work[1])
        return 0
    with tempfile.TemporaryDirectory(prefix="quotas-") as directory, running_node(Path(directory)) as node:
        _fill(node.bootstrap, 64 * options.quota)
        host, _, port = node.bootstrap.partition(":")
        with Client([Address(host, int(port))]) as client:
            quotas = {"producer_byte_rate": float(options.quota), "consumer_byte_rate": float(options.quota)}
            alter_quotas(client, {"client-id": LIMITED}, quotas)
        _measure(node, options.quota, options.rounds, options.seconds)
    return 0


def _measure(node: BarnabasNode, quota: int, rounds: int, seconds: float) -> None:
    latencies = _Latencies(node.bootstrap)
    latencies.p99_ms(2.0)
    ratios = []
    for number in range(1, rounds + 1):
        alone_ms = latencies.p99_ms(seconds)
        with _working(node.bootstrap):
            time.sleep(SAVED_UP_S)
            before, begun_s = _moved(node), time.monotonic()
            beside_ms = latencies.p99_ms(seconds)
            after, elapsed_s = _moved(node), time.monotonic() - begun_s
        rates = [(last - first) / elapsed_s / quota for first, last in zip(before, after, strict=True)]
        ratios.append(beside_ms / alone_ms)
        _tell(
            f"round {number}: produced {rates[0]:.3f} and consumed {rates[1]:.3f} of the quota; p99 of another client "
            f"{alone_ms:.2f} ms alone, {beside_ms:.2f} ms beside them: {ratios[-1]:.2f}"
        )
    _tell(f"p99 beside the two, in proportion to without: {statistics.median(ratios):.2f} (median of {rounds})")


def _tell(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


class _Latencies:
    def __init__(self, bootstrap: str) -> None:
        self._connection = RawConnection(bootstrap)
        record = Record(offset=0, timestamp=int(time.time() * 1000), key=None, value=VALUE[:100])
        data = ProduceRequest.PartitionProduceData(index=0, records=build_batch([record], base_offset=0))
        topic = ProduceRequest.TopicProduceData(name=OTHERS, partition_data=[data])
        self._frame = frame(ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic]), 9, 1, "another")

    def p99_ms(self, seconds: float) -> float:
        found_s = []
        end_s = time.monotonic() + seconds
        while (begun_s := time.monotonic()) < end_s:
            self._connection.send(self._frame)
            self._connection.receive()
            found_s.append(time.monotonic() - begun_s)
            time.sleep(PAUSE_S)
        return statistics.quantiles(found_s, n=100)[98] * 1000


def _fill(bootstrap: str, size: int) -> None:
    producer = Producer({"bootstrap.servers": bootstrap, **SMALL_BATCHES})
    for _ in range(size // len(VALUE)):
        producer.produce(CONSUMED, VALUE)
        if len(producer) > 50_000:
            producer.flush()
    producer.produce(OTHERS, VALUE)
    producer.produce(PRODUCED, VALUE)
    assert producer.flush(60) == 0


def _moved(node: BarnabasNode) -> tuple[float, float]:
    """Returns the bytes that were produced and consumed so far by the throttled clients."""
    with urllib.request.urlopen(f"http://127.0.0.1:{node.metrics_port}/metrics") as answer:
        page = answer.read().decode()
    return _value(page, "bytesin_total", PRODUCED), _value(page, "bytesout_total", CONSUMED)


def _value(page: str, name: str, topic: str) -> float:
    found = re.search(rf'^kafka_server_brokertopicmetrics_{name}{{topic="{topic}"}} (\S+)$', page, re.MULTILINE)
    return float(found[1]) if found is not None else 0.0


@contextmanager
def _working(bootstrap: str) -> Iterator[None]:
    """Runs the throttled clients, each in a process."""
    commands = [[sys.executable, "-m", "bench.quotas", "--work", name, bootstrap] for name in _WORK]
    workers = [subprocess.Popen(command) for command in commands]
    try:
        yield
    finally:
        for worker in workers:
            worker.kill()
            worker.wait()


def _produce(bootstrap: str) -> None:
    settings = {"bootstrap.servers": bootstrap, "client.id": LIMITED, "queue.buffering.max.kbytes": 8000}
    producer = Producer({**settings, **SMALL_BATCHES})
    while True:
        try:
            producer.produce(PRODUCED, VALUE)
            producer.poll(0)
        except BufferError:
            producer.poll(0.1)


def _consume(bootstrap: str) -> None:
    settings = {"bootstrap.servers": bootstrap, "client.id": LIMITED, "group.id": LIMITED}
    settings["fetch.message.max.bytes"] = str(SMALL_BATCHES["batch.size"])
    while True:
        consumer = Consumer({**settings, "enable.partition.eof": True})
        consumer.assign([TopicPartition(CONSUMED, 0, 0)])
        while all(message.error() is None for message in consumer.consume(1000, 1.0)):
            pass
        consumer.close()


_WORK: Final[dict[str, Callable[[str], None]]] = {"produce": _produce, "consume": _consume}

if __name__ == "__main__":
    raise SystemExit(main())
