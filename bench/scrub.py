"""What the scrubber costs: `python -m bench.scrub` prints the CPU time of a pass, and the latency of writes.

One node has a topic with batches of one size. The latency is that of single records, one per millisecond, in rounds
that alternate between no pass and one at the default rate.

`--comparison` measures what comparing replicas adds. Two clusters of three nodes have the same segments on each node,
as three replicas in one and as single replicas in the other, and take turns at `cluster scrub`. The bytes are all that
the nodes write to sockets and files meanwhile, less that of the cluster with single replicas.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Final

from confluent_kafka import Producer

from protocol.records.builder import build_batch
from protocol.records.record import Record
from storage.segment import LOG, file_name
from tests.support.cluster import Cluster, ClusterNode, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.node import BarnabasNode, running_node
from tests.support.waiting import wait_until

OVERHEAD_BYTES: Final = 70
SEGMENT_BYTES: Final = 250_000_000
ROUND_S: Final = 6.0
COMPARED: Final = {
    "batches of 200 bytes": (200, 1, 1),
    "batches of 16,000 bytes": (16_000, 1, 1),
    "aged: batches of 200 bytes, in 100 partitions with 10 times as many segments": (200, 100, 10),
}
"""The bytes of a batch, the partitions, and the factor for the number of segments."""


def cpu_s(node: BarnabasNode | ClusterNode) -> float:
    assert node.process is not None
    fields = Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def written_bytes(node: ClusterNode) -> int:
    assert node.process is not None
    return int(Path(f"/proc/{node.process.pid}/io").read_text().partition("wchar:")[2].split()[0])


def write_segments(folder: Path, batch_bytes: int, count: int, segment_bytes: int = SEGMENT_BYTES) -> None:
    """A client would take minutes for so many small batches."""
    record = Record(0, int(time.time() * 1000), None, os.urandom(batch_bytes - OVERHEAD_BYTES))
    rest, batches = build_batch([record], partition_leader_epoch=0)[8:], segment_bytes // batch_bytes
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


def fill_cluster(cluster: Cluster, source: Path, partitions: int, *, is_replicated: bool) -> None:
    """Gives each node so many partitions with the segments of `source`."""
    assignment = ",".join((["1:2:3"] if is_replicated else ["1", "2", "3"]) * partitions)
    Commands(cluster.bootstrap).text(f"kafka-topics --create --topic old --replica-assignment {assignment}")
    wait_until(lambda: all(len(list(each.data.glob("old-*"))) == partitions for each in cluster.brokers))
    for node in cluster.brokers:
        node.stop()
    for node in cluster.brokers:
        node.deadline_s = 600
        for folder in node.data.glob("old-*"):
            for path in [*folder.glob("*index"), *folder.glob("*.log")]:
                path.unlink()
            for path in source.iterdir():
                (folder / path.name).hardlink_to(path)
    cluster.spawn()
    for node in cluster.brokers:
        node.await_ready()
    commands = Commands(cluster.bootstrap)
    wait_until(lambda: not commands.run("cluster health").code)
    time.sleep(ROUND_S)  # The followers learn the high watermarks, and their last batches are compared.


def measure_scrub(cluster: Cluster) -> tuple[float, float, float]:
    """Returns the CPU seconds per GB, and the written and the compared bytes as shares of those that were read."""
    before = [sum(map(each, cluster.brokers)) for each in (cpu_s, written_bytes)]
    rows = Commands(cluster.bootstrap).rows("cluster scrub --json")
    used_s, written = (sum(map(each, cluster.brokers)) for each in (cpu_s, written_bytes))
    read = sum(row["read_bytes"] for row in rows)
    compared = sum(row["compared_bytes"] for row in rows)
    return (used_s - before[0]) * 1e9 / read, (written - before[1]) / read, compared / read


def measure_comparison(segments: int, rounds: int) -> None:
    for name, (batch_bytes, partitions, factor) in COMPARED.items():
        with ExitStack() as stack:
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            (source := folder / "segments").mkdir()
            write_segments(source, batch_bytes, segments * factor, SEGMENT_BYTES // partitions // factor)
            clusters = [stack.enter_context(running_cluster(Cluster(folder / each))) for each in ("single", "three")]
            for cluster in clusters:
                fill_cluster(cluster, source, partitions, is_replicated=cluster is clusters[1])
            results = [[measure_scrub(each) for each in clusters] for _ in range(rounds)]
        single, replicated = (
            [statistics.median(values) for values in zip(*each, strict=True)] for each in zip(*results, strict=True)
        )
        sys.stdout.write(
            f"{name}: {single[0]:.3f} s of CPU time per GB without the comparison, {replicated[0]:.3f} with it "
            f"({replicated[0] / single[0] - 1:+.0%}); {replicated[2]:.0%} compared; "
            f"{3 * (replicated[1] - single[1]):.4%} of one replica's bytes sent by all nodes\n"
        )


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.scrub", description=__doc__)
    parser.add_argument("--segments", type=int, default=4, help="of 250 MB each")
    parser.add_argument("--rounds", type=int, default=4, help="of the latency, or of the comparison")
    parser.add_argument("--comparison", action="store_true", help="measure the comparison of replicas instead")
    options = parser.parse_args()
    if options.comparison:
        measure_comparison(options.segments, options.rounds)
        return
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
