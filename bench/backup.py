"""The cost of a backup for a running node: `python -m bench.backup [--s3] [PART ...]`.

Two nodes run side by side, one with a backup and one without, and the Java client measures them in turn.

    throughput   records of 100 bytes with acks=all to 10 partitions, as fast as one producer can
    latency      the 99th percentile from producer to consumer, at 1,000 records per second
    partitions   with 10,000 partitions: the CPU time of an idle node, and the longest loop iterations

A measurement lasts at least one backup interval, and the backup catches up before the other node's turn.
"""

from __future__ import annotations

import argparse
import os
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

from bench.client import Client
from bench.servers import cpu_clock_s
from bench.watched_turns import FILE
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from tests.support.librdkafka import create_topic
from tests.support.node import BarnabasNode
from tests.support.s3_server import S3Server
from tests.support.tiering import store_processes
from tests.support.waiting import wait_until
from tests.support.wire import ask
from tests.support.wire import produce as produce_record

RECORD_BYTES = 100
RECORDS_PER_S = 1000
INTERVAL_S = 5
PARTITIONS = 10_000


class WatchedNode(BarnabasNode):
    def command(self) -> list[str]:
        return ["bench.watched_turns" if word == "barnabas" else word for word in super().command()]


@contextmanager
def running(node: BarnabasNode, environ: Mapping[str, str]) -> Iterator[BarnabasNode]:
    node.directory.mkdir()
    try:
        yield node.start(environ)
    finally:
        node.kill()


def report(line: str) -> None:
    sys.stdout.write(f"{line}\n")
    sys.stdout.flush()


def wait_until_backed_up(node: BarnabasNode) -> None:
    now_ms = time.time_ns() // 1_000_000
    resource = DescribeConfigsRequest.DescribeConfigsResource(
        resource_type=4, resource_name="1", configuration_keys=["barnabas.backup.status.current.ms"]
    )

    def is_current() -> bool:
        response = ask(node.bootstrap, DescribeConfigsRequest(resources=[resource]), 4, DescribeConfigsResponse)
        return all(int(each.value or 0) > now_ms for each in response.results[0].configs)

    wait_until(is_current, "the backup is current")


def compare(
    name: str, nodes: Mapping[str, BarnabasNode], rounds: int, measure: Callable[[BarnabasNode], float]
) -> None:
    samples: defaultdict[str, list[float]] = defaultdict(list)
    for _ in range(rounds):
        for label, node in nodes.items():
            samples[label].append(measure(node))
    without, with_backup = (statistics.median(each) for each in samples.values())
    rounded = {label: [round(each, 2) for each in values] for label, values in samples.items()}
    report(
        f"{name}: {without:,.2f} without, {with_backup:,.2f} with backup, ratio {with_backup / without:.2f} {rounded}"
    )


def produce(directory: Path, url: str, environ: Mapping[str, str], options: argparse.Namespace) -> None:
    with ExitStack() as stack:
        client = stack.enter_context(closing(Client(directory)))
        nodes = {
            label: stack.enter_context(running(BarnabasNode(directory / label, settings), environ))
            for label, settings in (("without", {}), ("with", {"barnabas.backup.url": url}))
        }

        def throughput(node: BarnabasNode, records: int = options.records) -> float:
            result = client.do("produce", node.bootstrap, "load", records, RECORD_BYTES, 1, "acks=all")
            wait_until_backed_up(node)
            return records / result["seconds"]

        def latency(node: BarnabasNode, records: int = INTERVAL_S * RECORDS_PER_S) -> float:
            topic = f"latency-{time.time_ns()}"
            client.do("create", node.bootstrap, topic, 1, 1)
            return client.do("latency", node.bootstrap, topic, records, RECORDS_PER_S)["p99_ms"]

        for node in nodes.values():
            client.do("create", node.bootstrap, "load", 10, 1)
            latency(node, RECORDS_PER_S)
            throughput(node, options.records // 10)
        if "latency" in options.parts:
            compare("p99 in ms", nodes, options.rounds, latency)
        if "throughput" in options.parts:
            compare("records per second", nodes, options.rounds, throughput)
        (process,) = store_processes(nodes["with"].pid)
        report(f"I/O process: {cpu_clock_s(process.pid):.1f} CPU s, {process.memory_info().rss / 1e6:.0f} MB")


def partitions(directory: Path, url: str, environ: Mapping[str, str]) -> None:
    turns = directory / "turns"
    for label, settings in (("without", {}), ("with", {"barnabas.backup.url": url})):
        with running(WatchedNode(directory / f"many-{label}", settings), {**environ, FILE: str(turns)}) as node:
            for number in range(10):
                create_topic(node.bootstrap, f"many-{number}", partitions=PARTITIONS // 10)
            wait_until(lambda: len(os.listdir(node.data)) > PARTITIONS, "all logs exist")
            time.sleep(INTERVAL_S)
            wait_until_backed_up(node)
            before_s = cpu_clock_s(node.pid)
            time.sleep(3 * INTERVAL_S)
            report(f"idle {label} backup: {(cpu_clock_s(node.pid) - before_s) / (3 * INTERVAL_S):.2%} of a core")
            turns.write_text("")
            for number in range(3):
                assert produce_record(node.bootstrap, "many-0", b"%d" % number) == 0
                time.sleep(INTERVAL_S)
            noted = [line.split(None, 1)[1] for line in turns.read_text().splitlines()]
            for line in sorted(noted, key=lambda line: -float(line.split()[0]))[:4]:
                report(f"    loop iteration in ms: {line}")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.backup", description=__doc__)
    parser.add_argument("parts", nargs="*", default=["throughput", "latency", "partitions"])
    parser.add_argument("--s3", action="store_true", help="use MinIO on this machine instead of a folder")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--records", type=int, default=6_000_000, help="per round of the throughput")
    options = parser.parse_args()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        server = stack.enter_context(S3Server(directory / "minio")) if options.s3 else None

        def url(name: str) -> str:
            (directory / name).mkdir()
            return (directory / name).as_uri() if server is None else server.url(name)

        environ = {} if server is None else server.environ
        if {"throughput", "latency"} & set(options.parts):
            produce(directory, url("produce"), environ, options)
        if "partitions" in options.parts:
            partitions(directory, url("partitions"), environ)


if __name__ == "__main__":
    main()
