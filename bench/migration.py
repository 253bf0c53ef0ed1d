"""`barnabas migrate topics` beside MirrorMaker 2, on the same records, between two nodes of Barnabas.

    python -m bench.migration [--rows ROW ...] [--megabytes N] [--only barnabas]

Records have 1,000 random bytes, and come from an idempotent producer. Each row fills a new source, and each program
copies it into a new destination. The row `distant` needs root, and delays the source's packets.

    rate    MB of records per second, from the copier's first record until the destination has them all
    CPU     seconds of CPU time of the copier, including its start, and of the destination
    memory  the copier's peak resident memory
    link    the rate's share of the link, over the command's whole run
"""

from __future__ import annotations

import argparse
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import Final, NamedTuple

import psutil

from bench.distance.sites import apart, use_usual_tcp
from bench.servers import tree_cpu_s
from client.addresses import parse_addresses
from client.client import Client
from client.offsets import leaders, list_offsets
from client.topics import NewTopic, create_topic
from protocol.constants import LATEST
from protocol.messages.produce import ProduceRequest, ProduceResponse
from protocol.records.builder import build_batch
from protocol.records.record import Record
from tests.support.kafka_peer import EARLIER, kafka_libs
from tests.support.launcher import BARNABAS, ROOT
from tests.support.manual import blocks, properties
from tests.support.netns import network
from tests.support.node import BarnabasNode, running_node

TOPIC: Final = "orders"
RECORD_BYTES: Final = 1000
ROUND_TRIP_MS, LINK_MBIT = 50, 100
POLL_S: Final = 0.05
DEADLINE_S: Final = 3600


class Shape(NamedTuple):
    batch_records: int = 100
    partitions: int = 6
    size_factor: int = 1
    is_distant: bool = False


ROWS: Final = {
    "batches-of-100": Shape(),
    "batches-of-1": Shape(batch_records=1),
    "tenfold": Shape(size_factor=10),
    "2000-partitions": Shape(partitions=2000),
    "distant": Shape(is_distant=True),
}


class Result(NamedTuple):
    copying_s: float
    total_s: float
    copier_cpu_s: float
    node_cpu_s: float
    peak_bytes: int


def fill(bootstrap: str, shape: Shape, megabytes: int) -> int:
    """Returns the number of records."""
    rounds = max(megabytes * shape.size_factor * 10**6 // (RECORD_BYTES * shape.batch_records * shape.partitions), 1)
    now_ms = int(time.time() * 1000)
    records = [Record(each, now_ms, None, os.urandom(RECORD_BYTES)) for each in range(shape.batch_records)]
    with Client(parse_addresses(bootstrap)) as client:
        create_topic(client, NewTopic(TOPIC, shape.partitions, 1))
        list_offsets(client, dict.fromkeys(leaders(client, [TOPIC]), LATEST))
        for number in range(rounds):
            batch = build_batch(records, producer_id=1, producer_epoch=0, base_sequence=number * len(records))
            for first in range(0, shape.partitions, 100):
                numbers = range(first, min(first + 100, shape.partitions))
                parts = [ProduceRequest.PartitionProduceData(index=each, records=batch) for each in numbers]
                topic = ProduceRequest.TopicProduceData(name=TOPIC, partition_data=parts)
                request = ProduceRequest(acks=-1, timeout_ms=30_000, topic_data=[topic])
                (response,) = client.ask(request, ProduceResponse, newest=12).responses
                assert not any(each.error_code for each in response.partition_responses), response
    return rounds * len(records) * shape.partitions


def build_mirror_maker(folder: Path, old: str, new: str) -> list[str]:
    """Returns the command of MirrorMaker 2, with the manual's settings and the JVM options of Kafka's script."""
    (block,) = blocks("start/migrate", "From a managed cluster", "properties")
    settings = properties("\n".join(line.strip() for line in block.splitlines()))
    settings |= {key: "1" for key in settings if key.endswith("replication.factor")}
    settings |= {"old.bootstrap.servers": old, "new.bootstrap.servers": new, "old->new.topics": TOPIC}
    file = folder / "mirror.properties"
    file.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
    java = ["java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-cp", f"{kafka_libs(EARLIER)}/*"]
    return [*java, "org.apache.kafka.connect.mirror.MirrorMaker", str(file), "--clusters", "new"]


def count_records(client: Client) -> int:
    return sum(each.offset for each in list_offsets(client, dict.fromkeys(leaders(client, [TOPIC]), LATEST)).values())


def measure(command: Sequence[str], node: BarnabasNode, count: int, checkout: Path = ROOT) -> Result:
    node_cpu_s, began_s, first_s = tree_cpu_s([node.pid]), time.monotonic(), 0.0
    with (
        Client(parse_addresses(node.bootstrap)) as client,
        subprocess.Popen(command, cwd=checkout, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as copier,
        ThreadPoolExecutor(1) as pool,
    ):
        process, peak = psutil.Process(copier.pid), pool.submit(watch_memory, copier.pid)
        try:
            while True:
                has_ended = process.status() == psutil.STATUS_ZOMBIE
                before_s, copied = time.monotonic(), count_records(client)
                first_s = first_s if copied and first_s else before_s
                if copied >= count:
                    break
                assert not has_ended and before_s < began_s + DEADLINE_S, f"{copied} of {count} records were copied"
                time.sleep(POLL_S + min(time.monotonic() - before_s, 0.5))
            # An ended process keeps its CPU time until it is waited for.
            ended_s, cpu_s = time.monotonic(), sum(process.cpu_times()[:2])
        finally:
            process.kill()
    return Result(ended_s - first_s, ended_s - began_s, cpu_s, tree_cpu_s([node.pid]) - node_cpu_s, peak.result())


def watch_memory(pid: int) -> int:
    """Returns the peak resident bytes once the process has ended, when Linux no longer reports them."""
    peak_bytes = 0
    while found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text()):
        peak_bytes = int(found[1]) << 10
        time.sleep(POLL_S)
    return peak_bytes


def run_row(name: str, megabytes: int, programs: Sequence[str]) -> None:
    shape = ROWS[name]
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        if shape.is_distant:
            hosts = stack.enter_context(network(1))
            use_usual_tcp(hosts)
            stack.enter_context(hosts.inside(0))
            old = f"{hosts.address(1)}:9092"
            listeners = {"listeners": f"PLAINTEXT://{old},CONTROLLER://127.0.0.1:9093"}
            source = BarnabasNode(folder / "old", listeners)
            stack.callback(source.kill)
            with hosts.inside(1):
                source.spawn()
            count = fill(old, shape, megabytes)
            stack.enter_context(apart(hosts, 0, [1], ROUND_TRIP_MS, LINK_MBIT))
        else:
            old = stack.enter_context(running_node(folder / "old")).bootstrap
            count = fill(old, shape, megabytes)
        for program in programs:
            with running_node(folder / program) as node:
                own = [*BARNABAS, "migrate", "topics", TOPIC, "--from", old, "-b", node.bootstrap]
                command = own if program == "barnabas" else build_mirror_maker(folder, old, node.bootstrap)
                result = measure(command, node, count)
            size_mb = count * RECORD_BYTES / 1e6
            link = f"  link {8 * size_mb / result.total_s / LINK_MBIT:.0%}" if shape.is_distant else ""
            sys.stdout.write(
                f"{name:16} {program:12} {size_mb:6.0f} MB  rate {size_mb / result.copying_s:6.1f}  CPU "
                f"{result.copier_cpu_s:5.1f} + {result.node_cpu_s:5.1f}  "
                f"memory {result.peak_bytes / 1e6:4.0f} MB{link}\n"
            )
            sys.stdout.flush()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS), metavar="ROW", help=", ".join(ROWS))
    parser.add_argument("--megabytes", type=int, default=300, help="the size of the topic (default: 300)")
    parser.add_argument("--only", choices=("barnabas", "mirrormaker"), help="measure one of the two programs")
    options = parser.parse_args()
    for name in options.rows:
        run_row(name, options.megabytes, [options.only] if options.only else ["barnabas", "mirrormaker"])


if __name__ == "__main__":
    main()
