"""What watching costs: `python -m bench.watch` prints the CPU time and memory of `doctor --watch` and of the nodes.

Three nodes have topics of ten partitions with three replicas. Each group has a member, and reads three topics. In each
round, every partition gets a record, every group commits (a tenth at half the speed), and the nodes take one sample.
Then the watcher checks without a pause. The CPU time of one sample and of one check, with all else that the nodes do
meanwhile, is divided by its default interval.
"""

from __future__ import annotations

import argparse
import signal
import struct
import sys
import tempfile
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

import psutil
from confluent_kafka import Producer

from admin.watch.tracker import CHECKS_PER_REBALANCE_READ
from bench.watch_node import WAITING
from client.client import Client
from client.groups import commit
from client.membership import JoinOptions, Membership
from client.partial_reader import PartialReader
from commands.connecting.connection import open_client
from protocol.ids import TopicPartition
from tests.support.cluster import Cluster, running_cluster
from tests.support.kafka_commands import Commands
from tests.support.launcher import ServerProcess
from tests.support.ports import free_ports
from tests.support.waiting import poll, wait_until
from tests.support.watcher import running_receiver, running_watcher

SAMPLE_INTERVAL_S: Final = 10
CHECK_INTERVAL_S: Final = 30
TOPIC_PARTITIONS: Final = 10
TOPICS_PER_GROUP: Final = 3
COMMITS: Final = 3500
"""So many fill the part of `__consumer_offsets` that a check may read."""
SESSION_MS: Final = 1_800_000
TIMEOUT_S: Final = 300


def cpu_s(processes: Iterable[ServerProcess]) -> float:
    return sum(sum(psutil.Process(each.pid).cpu_times()[:2]) for each in processes)


def memory_mb(processes: Iterable[ServerProcess]) -> float:
    return round(sum(psutil.Process(each.pid).memory_info().rss for each in processes) / 1e6, 1)


class Group:
    def __init__(self, client: Client, name: str, topics: list[str]) -> None:
        self._client = client
        self._name = name
        self._partitions = [TopicPartition(topic, number) for topic in topics for number in range(TOPIC_PARTITIONS)]
        names = b"".join(struct.pack(">h", len(each)) + each.encode() for each in topics)
        subscription = struct.pack(">hi", 0, len(topics)) + names + bytes(4)
        options = JoinOptions(name, None, "consumer", "range", subscription, SESSION_MS, SESSION_MS)
        self._member = member = Membership(options, client, client)
        client.retry(lambda: member.sync(dict.fromkeys(member.join(), b"")))

    def commit(self, offset: int) -> None:
        member = self._member.member_id, self._member.generation
        commit(self._client, self._name, dict.fromkeys(self._partitions, offset), member)


def measure_samples(cluster: Cluster, topics: list[str], groups: list[Group]) -> float:
    """Returns the nodes' CPU time for one sample."""
    nodes = cluster.brokers
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "linger.ms": 100})
    rounds = max(3, COMMITS // len(groups))
    spent_s = 0.0

    def await_samples(count: int) -> None:
        poll(lambda: min(each.log_text().count(WAITING) for each in nodes), lambda seen: seen > count, "a sample")

    await_samples(0)
    for done in range(rounds):
        for topic in topics:
            for number in range(TOPIC_PARTITIONS):
                producer.produce(topic, bytes(100), partition=number)
        assert producer.flush(TIMEOUT_S) == 0
        for index, group in enumerate(groups):
            group.commit(done if index % 10 else done // 2)
        before_s = cpu_s(nodes)
        for node in nodes:
            node.send(signal.SIGUSR2)
        await_samples(done + 1)
        spent_s += cpu_s(nodes) - before_s
    return spent_s / rounds


def measure_checks(cluster: Cluster, seconds: float) -> tuple[float, float]:
    """Prints the memory, and returns the CPU time of the watcher and of the nodes for one check."""
    options = ("-b", cluster.bootstrap, "--interval=100ms", "--ignore=disk-*")
    with (
        running_receiver() as receiver,
        running_watcher(cluster.directory, *options, "--ping", receiver.url) as watcher,
    ):

        def await_check() -> tuple[int, float, float]:
            """Waits for the end of a cycle, because one check in each costs more."""
            due = (receiver.pings // CHECKS_PER_REBALANCE_READ + 1) * CHECKS_PER_REBALANCE_READ
            wait_until(lambda: receiver.pings >= due, f"a check without problems: {watcher.log_text()}", TIMEOUT_S)
            return receiver.pings, cpu_s([watcher]), cpu_s(cluster.brokers)

        first = await_check()
        until_s = time.monotonic() + seconds
        while time.monotonic() < until_s:
            time.sleep(seconds / 6)
            checks, watcher_s, nodes_s = (now - then for now, then in zip(await_check(), first, strict=True))
            say(f"  after {checks} checks: watcher {memory_mb([watcher])} MB, nodes {memory_mb(cluster.brokers)} MB")
    return watcher_s / checks, nodes_s / checks


def measure(directory: Path, count: int, seconds: float) -> None:
    say(f"{count * TOPIC_PARTITIONS:,} partitions, {count:,} groups")
    cluster = Cluster(directory)
    cluster.defaults = {"group.initial.rebalance.delay.ms": "0", "default.replication.factor": "3"}
    for node in cluster.brokers:
        node.module = "bench.watch_node"
        node.extra["metrics.port"] = str(free_ports(1)[0])
    topics = [f"topic-{number}" for number in range(count)]
    with running_cluster(cluster), open_client(cluster.bootstrap) as client:
        for start in range(0, count, 100):
            Commands(cluster.bootstrap).text(
                f"topic create {' '.join(topics[start : start + 100])} -p {TOPIC_PARTITIONS}"
            )
        groups = [Group(client, f"group-{n}", (topics * 2)[n : n + TOPICS_PER_GROUP]) for n in range(count)]
        sample_s = measure_samples(cluster, topics, groups)
        assert sum(each.total.waited is not None for each in PartialReader(client).time_lags().values()) == count
        watcher_s, nodes_s = measure_checks(cluster, seconds)
    say(f"  a sample: {sample_s * 1000:.0f} ms in the nodes")
    say(f"  a check: {watcher_s * 1000:.0f} ms in the watcher, {nodes_s * 1000:.0f} ms in the nodes")
    say(f"  together: {sample_s / SAMPLE_INTERVAL_S + (watcher_s + nodes_s) / CHECK_INTERVAL_S:.2%} of a core")


def say(text: str) -> None:
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.watch", description=__doc__)
    parser.add_argument("--groups", type=int, nargs="+", default=[100, 1000], help="with ten partitions for each")
    parser.add_argument("--seconds", type=float, default=25, help="how long the watcher runs")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The nodes must end too.
    for count in options.groups:
        with tempfile.TemporaryDirectory() as folder:
            measure(Path(folder), count, options.seconds)


if __name__ == "__main__":
    main()
