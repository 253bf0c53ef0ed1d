"""What the scrubber costs: `python -m bench.scrub` prints the CPU time of a pass, and the latency of writes.

One node has a topic with batches of one size. The latency is that of single records, one per millisecond, in rounds
that alternate between no pass and one at the default rate.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path
from typing import Final

from confluent_kafka import Producer

from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.segment import LOG, file_name
from tests.support.kafka_commands import Commands
from tests.support.node import BarnabasNode, running_node

OVERHEAD_BYTES: Final = 70
SEGMENT_BYTES: Final = 250_000_000
ROUND_S: Final = 6.0


def cpu_s(node: BarnabasNode) -> float:
    assert node.process is not None
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def write_segments(folder: Path, batch_bytes: int, count: int) -> None:
    """A client would take minutes for so many small batches."""
    record = Record(0, int(time.time() * 1000), None, os.urandom(batch_bytes - OVERHEAD_BYTES))
    rest, batches = build_batch([record], partition_leader_epoch=0)[8:], SEGMENT_BYTES // batch_bytes
    for path in folder.glob("*index"):
        path.unlink()
    for base_offset in range(0, count * batches, batches):
        with (folder / file_name(base_offset, LOG)).open("wb") as file:
            file.writelines(offset.to_bytes(8) + rest for offset in range(base_offset, base_offset + batches))
            os.fsync(file.fileno())


def p99_ms(producer: Producer) -> float:
    latencies, end_s = [], time.perf_counter() + ROUND_S
    while (begun_s := time.perf_counter()) < end_s:
        producer.produce("writes", b"x" * 100)
        producer.flush()
        latencies.append(time.perf_counter() - begun_s)
        time.sleep(0.001)
    return statistics.quantiles(latencies, n=100)[-1] * 1000


def compare_latency(node: BarnabasNode, rounds: int) -> None:
    producer = Producer({"bootstrap.servers": node.bootstrap, "linger.ms": 0})
    found: dict[int, list[float]] = {-1: [], 1: []}
    for interval_ms in list(found) * rounds:
        Commands(node.bootstrap).text(f"config set cluster barnabas.scrub.interval.ms={interval_ms}")
        p99_ms(producer)  # The setting takes effect meanwhile.
        found[interval_ms].append(round(p99_ms(producer), 2))
    sys.stdout.write(f"99th percentile of writes, ms: {found[-1]} without a pass, {found[1]} during one\n")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.scrub", description=__doc__)
    parser.add_argument("--segments", type=int, default=4, help="of 250 MB each")
    parser.add_argument("--rounds", type=int, default=4, help="of the latency")
    options = parser.parse_args()
    for batch_bytes in (200, 16_000, 600_000):
        with tempfile.TemporaryDirectory() as folder, running_node(Path(folder)) as node:
            Commands(node.bootstrap).text("topic create old writes")
            node.stop()
            write_segments(node.data / "old-0", batch_bytes, options.segments)
            node.deadline_s = 600
            node.start()
            costs = []
            for _ in range(3):
                before_s = cpu_s(node)
                [row] = Commands(node.bootstrap).rows("cluster scrub --json")
                costs.append(round((cpu_s(node) - before_s) * 1e9 / row["read_bytes"], 2))
            sys.stdout.write(f"batches of {batch_bytes} bytes: {costs} s of CPU time per GB\n")
            if batch_bytes == 200:
                compare_latency(node, options.rounds)


if __name__ == "__main__":
    main()
