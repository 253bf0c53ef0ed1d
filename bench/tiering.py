"""Tiered storage beside Apache Kafka with Aiven's plug-in, both on a folder store: `python -m bench.tiering`.

Each round fills a new topic, and then enables tiering on it. The first rounds warm the server up, and are not counted.

    copy        CPU seconds of the server's processes per GB, until all closed segments are copied
    read        the same for a consumer that reads the remote segments, 1 MiB per fetch
    cold read   the time to the first records from a random offset of a segment that was never read
    produce     the 99th percentile of single records with acks=all to another topic, before and during the copy
    memory      the peak resident memory of Barnabas's I/O process
"""

from __future__ import annotations

import argparse
import json
import random
import socket
import statistics
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import psutil

from bench.servers import INTERNAL_TOPICS, cpu_clock_s
from protocol.messages.fetch import FetchRequest, FetchResponse
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.batch import read_batch
from protocol.records.builder import build_batch
from protocol.records.record import Record
from protocol.schema import decode
from tests.support.apache_kafka import MEASURED, ApacheKafka
from tests.support.librdkafka import create_topic
from tests.support.lines import run_line
from tests.support.node import BarnabasNode
from tests.support.s3_server import S3Server
from tests.support.tiering import (
    EARLIEST_LOCAL,
    LATEST,
    LATEST_TIERED,
    QUICK_TIERING,
    aiven_settings,
    offset_at,
)
from tests.support.wire import frame, receive

RECORD_BYTES = 1000
BATCH_RECORDS = 100
PROBES_PER_S = 1000
COLD_SEGMENTS = 8
COLD_SEGMENT_BYTES = 16 << 20
FETCH_BYTES = 1 << 20
PRODUCE_VERSION, FETCH_VERSION = 8, 11
DEADLINE_S = 120


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=DEADLINE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._buffer = memoryview(bytearray(2 * FETCH_BYTES))

    def _receive_exactly(self, size: int) -> memoryview:
        """Reuses one buffer. Allocating a megabyte for each response took longer than the server's work."""
        position = 0
        while position < size:
            count = self.socket.recv_into(self._buffer[position:size])
            assert count, "the connection was closed, or the response is too large"
            position += count
        return self._buffer[:size]

    def produce(self, request: bytes) -> None:
        self.socket.sendall(request)
        response = decode(ProduceResponse, PRODUCE_VERSION, receive(self.socket), 4)
        assert not response.responses[0].partition_responses[0].error_code, response

    def fetch(self, topic: str, offset: int) -> int:
        """Fetches until records come, and returns the offset after them."""
        partition = FetchRequest.FetchPartition(fetch_offset=offset, partition_max_bytes=FETCH_BYTES)
        topics = [FetchRequest.FetchTopic(topic=topic, partitions=[partition])]
        request = frame(FetchRequest(max_wait_ms=500, min_bytes=1, max_bytes=50 << 20, topics=topics), FETCH_VERSION)
        for _ in range(2 * DEADLINE_S):
            self.socket.sendall(request)
            response = self._receive_exactly(int.from_bytes(self._receive_exactly(4)))
            found = decode(FetchResponse, FETCH_VERSION, response, 4).responses[0].partitions[0]
            assert not found.error_code, found
            records, position, batch = memoryview(found.records or b""), 0, None
            # The last batch may be cut off.
            while (following := read_batch(records, position, len(records))) is not None:
                batch, position = following, position + following.size
            if batch is not None:
                return batch.last_offset + 1
        raise TimeoutError(f"no records of {topic} at {offset}")


def produce_request(topic: str, count: int) -> bytes:
    rng, now_ms = random.Random(0), time.time_ns() // 1_000_000
    records = [Record(number, now_ms, None, rng.randbytes(RECORD_BYTES // 2).hex().encode()) for number in range(count)]
    data = ProduceRequest.PartitionProduceData(index=0, records=build_batch(records))
    topics = [ProduceRequest.TopicProduceData(name=topic, partition_data=[data])]
    return frame(ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=topics), PRODUCE_VERSION)


class Benchmark:
    def __init__(self, server: BarnabasNode | ApacheKafka, options: argparse.Namespace) -> None:
        self.server = server
        self.options = options
        self.connection = Connection(server.port)
        self.samples: defaultdict[str, list[float]] = defaultdict(list)
        self.create("probes", {})

    def create(self, topic: str, config: Mapping[str, str]) -> None:
        create_topic(self.server.bootstrap, topic, config=config)
        self.wait_for(topic, LATEST, 0)

    def wait_for(self, topic: str, timestamp: int, offset: int) -> None:
        deadline = time.monotonic() + DEADLINE_S
        while offset_at(self.server.bootstrap, topic, timestamp) < offset:
            assert time.monotonic() < deadline, f"{topic} does not reach {offset}\n{self.server.log_text()[-2000:]}"
            time.sleep(0.05)

    def command(self, line: str) -> None:
        done = run_line(line, self.server.bootstrap)
        assert done.code == 0, done.errors

    def fill(self, topic: str, segments: int, segment_bytes: int) -> int:
        """Returns the number of records in the closed segments."""
        self.create(topic, {"segment.bytes": str(segment_bytes)})
        request = produce_request(topic, BATCH_RECORDS)
        self.connection.produce(request)
        [log] = (self.server.data / f"{topic}-0").glob("*.log")
        batches = segment_bytes // log.stat().st_size * segments
        for _ in range(batches):
            self.connection.produce(request)
        return batches * BATCH_RECORDS

    def copy(self, topic: str, records: int) -> None:
        self.command(f"topic alter {topic} -c remote.storage.enable=true")
        self.wait_for(topic, LATEST_TIERED, records - 1)

    def remove_local(self, topic: str, records: int) -> None:
        self.command(f"topic alter {topic} -c local.retention.bytes={1 << 20} -c local.retention.ms=1")
        self.wait_for(topic, EARLIEST_LOCAL, records)
        time.sleep(0.5)  # The files are deleted after a delay.

    def read(self, topic: str, records: int) -> None:
        offset = 0
        while offset < records:
            offset = self.connection.fetch(topic, offset)

    def processes(self) -> list[psutil.Process]:
        own = psutil.Process(self.server.pid)
        return [own, *own.children()]

    @contextmanager
    def cpu_per_gb(self, name: str, size: int) -> Iterator[None]:
        before_s = sum(cpu_clock_s(each.pid) for each in self.processes())
        yield
        self.samples[name].append((sum(cpu_clock_s(each.pid) for each in self.processes()) - before_s) / size * 1e9)

    def run_cpu_round(self, topic: str) -> None:
        records = self.fill(topic, self.options.segments, self.options.segment_mb << 20)
        size = self.options.segments * self.options.segment_mb << 20
        with self.cpu_per_gb("copy_cpu_s_per_gb", size):
            self.copy(topic, records)
        self.remove_local(topic, records)
        with self.cpu_per_gb("read_cpu_s_per_gb", size):
            self.read(topic, records)

    def run_cold_round(self, topic: str) -> None:
        records = self.fill(topic, COLD_SEGMENTS, COLD_SEGMENT_BYTES)
        self.copy(topic, records)
        self.remove_local(topic, records)
        rng = random.Random(topic)
        # Backwards, so that no read finds a segment that the previous one has prefetched.
        for segment in reversed(range(COLD_SEGMENTS)):
            offset = int(records * (segment + rng.random()) / COLD_SEGMENTS)
            started = time.perf_counter()
            self.connection.fetch(topic, offset)
            self.samples["cold_read_ms"].append((time.perf_counter() - started) * 1000)
            time.sleep(0.05)

    def run_produce_round(self, topic: str) -> None:
        records = self.fill(topic, self.options.segments, self.options.segment_mb << 20)
        time.sleep(1)  # Rolled segments are still being flushed.
        with self.probing("produce_idle_ms"):
            for _ in range(20):
                # The same polling as during the copy, because it delays the probes too.
                offset_at(self.server.bootstrap, topic, LATEST_TIERED)
                time.sleep(0.05)
        self.command(f"topic alter {topic} -c remote.storage.enable=true")
        self.wait_for(topic, LATEST_TIERED, 0)
        with self.probing("produce_copying_ms"):
            self.wait_for(topic, LATEST_TIERED, records - 1)

    @contextmanager
    def probing(self, name: str) -> Iterator[None]:
        connection, request, done = Connection(self.server.port), produce_request("probes", 1), threading.Event()

        def probe() -> None:
            while not done.wait(1 / PROBES_PER_S):
                started = time.perf_counter()
                connection.produce(request)
                self.samples[name].append((time.perf_counter() - started) * 1000)

        thread = threading.Thread(target=probe)
        thread.start()
        try:
            yield
        finally:
            done.set()
            thread.join()
            connection.socket.close()

    def run(self) -> dict[str, Any]:
        results: dict[str, Any] = {}
        for part in self.options.parts:
            for number in range(self.options.warm_up + self.options.rounds):
                if number == self.options.warm_up:
                    self.samples.clear()
                getattr(self, f"run_{part}_round")(f"{part}{number}")
                self.command(f"topic delete {part}{number} --yes")
                time.sleep(1)  # Its files and objects are deleted.
            for name, values in self.samples.items():
                results[name] = round(statistics.median(values), 3)
                if part == "produce":
                    results[f"{name}_p99"] = round(statistics.quantiles(values, n=100)[-1], 3)
                    results[f"{name}_count"] = len(values)
        for process in self.processes()[1:]:
            if "store-for-node" in process.cmdline():
                status = dict(line.split(":") for line in Path(f"/proc/{process.pid}/status").read_text().splitlines())
                results["io_process_peak_mb"] = round(int(status["VmHWM"].split()[0]) * 1024 / 1e6)
        return results


def measure(name: str, directory: Path, options: argparse.Namespace) -> dict[str, Any]:
    extra = {**INTERNAL_TOPICS, **dict(each.split("=", 1) for each in options.set)}
    s3 = S3Server(directory / "s3")
    server: BarnabasNode | ApacheKafka
    if name == "kafka":
        settings = {**aiven_settings(directory / "objects"), **extra}
        server = ApacheKafka(directory, properties=settings, heap="1g", jvm=MEASURED)
        server.format()
    elif name == "barnabas":
        server = BarnabasNode(directory, {**aiven_settings(directory / "objects"), **extra})
    else:
        s3.start()
        server = BarnabasNode(directory, {**QUICK_TIERING, **s3.node_settings(), **extra})
    try:
        server.start()
        if isinstance(server, ApacheKafka):
            server.await_broker()
        return Benchmark(server, options).run()
    finally:
        server.kill()
        s3.stop()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    servers, parts = ("barnabas", "kafka", "barnabas-s3"), ("cpu", "cold", "produce")
    parser.add_argument("--servers", nargs="+", choices=servers, default=servers[:2], help="barnabas-s3 needs MinIO")
    parser.add_argument("--parts", nargs="+", choices=parts, default=parts)
    parser.add_argument("--warm-up", type=int, default=2, help="the number of rounds that are not counted")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--segments", type=int, default=8)
    parser.add_argument("--segment-mb", type=int, default=64)
    parser.add_argument("--set", action="append", default=[], metavar="KEY=VALUE", help="a setting of the servers")
    options = parser.parse_args()
    for name in options.servers:
        with tempfile.TemporaryDirectory(prefix="bench-tiering-") as directory:
            print(json.dumps({"server": name, **measure(name, Path(directory), options)}), flush=True)  # noqa: T201


if __name__ == "__main__":
    main()
