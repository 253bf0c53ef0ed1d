"""Measures how long clients stall when nodes die, hang or are partitioned, and does the same for Apache Kafka.

    python -m bench.stalls [--rows TEXT ...] [--servers NAME ...] [--jobs N] [--minutes N] [--resume] [--write] [--list]

With `--write`, each repeat is saved in bench/stalls.json at once, and bench/STALLS.md is rewritten. Measuring a row
again discards its earlier repeats. `--resume` keeps them, even those of other commits, and measures only the missing
ones, so that a long run can be split with `--minutes`. Rows with network partitions
or full disks need root, for network namespaces and mounts. So do those on generated hosts, and closed ports need nft.
"""

from __future__ import annotations

import argparse
import math
import shutil
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack, contextmanager
from pathlib import Path

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from bench.clusters import SERVERS, Cluster
from bench.stall_clients import (
    DEADLINE_S,
    JavaClient,
    LibrdkafkaClient,
    StallClient,
    count_records,
    measure_stalls,
    until,
)
from bench.stall_hosts import measure_on_hosts
from bench.stall_results import Repeat, StallResults, build_repeat
from bench.stall_rows import AnyRow, HostRow, Row, Situation, rows
from tests.support.kafka_peer import QUICK
from tests.support.netns import namespaces_available, network
from tests.support.small_disks import can_mount, small_disk

JVM = ("-Xms512m", "-Xmx512m", *QUICK)
"""A node of Apache Kafka is started for every repeat, and has next to nothing to do."""
SMALL_DISK_MB = 256


def say(text: str) -> None:
    sys.stderr.write(f"{time.strftime('%H:%M:%S')} {text}\n")


class Bench:
    """One cluster, and the clients that watch it."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self.cluster = cluster
        self.java = JavaClient(directory)
        self.clients: list[StallClient] = [self.java, LibrdkafkaClient()]
        self._admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
        self._number = 0

    def close(self) -> None:
        self.java.close()

    def _is_in_sync(self, topics: Sequence[str]) -> bool:
        """Whether all nodes are alive, and have all of the topics."""
        try:
            known = self._admin.list_topics(timeout=5)
        except KafkaException:
            return False
        everyone = set(self.cluster.nodes)
        return set(known.brokers) == everyone and all(
            topic in known.topics and [set(each.isrs) for each in known.topics[topic].partitions.values()] == [everyone]
            for topic in topics
        )

    def repeat(self, row: Row) -> Repeat:
        until(lambda: self._is_in_sync([]), "all nodes are alive")
        nodes, controller = self.cluster.nodes, self.java.controller(self.cluster.bootstrap)
        leader = row.leads(list(nodes), controller)
        self._number += 1
        topics = [f"stalls-{self._number}-{client.name}" for client in self.clients]
        placed = [leader, *(each for each in nodes if each != leader)]
        config = {"min.insync.replicas": "2"}
        made = self._admin.create_topics(
            [NewTopic(topic, num_partitions=1, replica_assignment=[placed], config=config) for topic in topics]
        )
        for future in made.values():
            future.result(DEADLINE_S)
        until(lambda: self._is_in_sync(topics), "the topics are there")
        for client, topic in zip(self.clients, topics, strict=True):
            client.begin(self.cluster.bootstrap, topic)
        situation = Situation(
            self.cluster,
            nodes[leader],
            nodes[controller],
            lambda: until(lambda: self._is_in_sync(topics), "all replicas are in sync"),
        )
        stalls = measure_stalls(self.clients, lambda: row.hurt(situation))
        for node in nodes.values():
            if not node.is_running:
                node.launch()
                node.await_ready()
        until(lambda: self._is_in_sync(topics), "all replicas are in sync again")
        ends = [client.end() for client in self.clients]
        counts = [count_records(self.cluster.bootstrap, topic, end) for topic, end in zip(topics, ends, strict=True)]
        for future in self._admin.delete_topics(topics).values():
            future.result(DEADLINE_S)
        return build_repeat(stalls, counts)


@contextmanager
def running(name: str, directory: Path, *, has_small_disks: bool) -> Iterator[Bench]:
    """With all nodes on hosts of their own, and this thread and its clients on another, where that may be."""
    with ExitStack() as stack:
        hosts = None
        if namespaces_available():
            hosts = stack.enter_context(network(3))
            stack.enter_context(hosts.inside())
        cluster = Cluster(name, directory, hosts, jvm=JVM)
        for node in cluster.nodes.values() if has_small_disks else ():
            stack.enter_context(small_disk(node.disk, SMALL_DISK_MB))
        stack.callback(cluster.kill)
        cluster.start()
        bench = Bench(cluster, directory)
        stack.callback(bench.close)
        yield bench


def gather(
    server: str, chosen: Sequence[AnyRow], results: StallResults, directory: Path, go_on: Callable[[], bool]
) -> None:
    def keep(row: AnyRow, repeat: Repeat) -> None:
        say(f"{row.name}, {server}: {repeat}")
        results.add(row.name, server, repeat)

    for has_small_disks in (False, True):
        own = [row for row in chosen if isinstance(row, Row) and row.needs_small_disks == has_small_disks]
        if results.next(own, server) is None or not go_on():
            continue
        with running(server, directory, has_small_disks=has_small_disks) as bench:
            while go_on() and (row := results.next(own, server)):
                keep(row, bench.repeat(row))
    on_hosts = [row for row in chosen if isinstance(row, HostRow)]
    while go_on() and (host_row := results.next(on_hosts, server)):
        keep(host_row, measure_on_hosts(host_row, server, directory / f"hosts{on_hosts.index(host_row)}", JVM))


def gather_all(
    servers: Sequence[str], shares: Sequence[Sequence[AnyRow]], results: StallResults, minutes: float
) -> None:
    """Measures each share of the rows on each server, all at once: a cluster mostly waits for a timeout."""
    directory = Path(tempfile.mkdtemp(prefix="barnabas-stalls-"))
    deadline, ended = time.monotonic() + 60 * minutes, threading.Event()

    def go_on() -> bool:
        return time.monotonic() < deadline and not ended.is_set()

    with ThreadPoolExecutor(len(servers) * len(shares)) as threads:
        jobs = [
            threads.submit(gather, server, share, results, directory / f"{server}{number}", go_on)
            for server in servers
            for number, share in enumerate(shares)
        ]
        try:
            for job in as_completed(jobs):
                job.result()
        except BaseException:
            ended.set()
            say(f"ending after the repeats that are under way; data and logs are left in {directory}")
            raise
    shutil.rmtree(directory)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rows", nargs="*", default=[], help="only rows whose name contains one of these texts")
    parser.add_argument("--servers", nargs="*", default=list(SERVERS), help="default: %(default)s")
    parser.add_argument("--jobs", type=int, default=1, help="how many clusters of each server run at once")
    parser.add_argument("--minutes", type=float, default=math.inf, help="begin no repeat later than that")
    parser.add_argument("--resume", action="store_true", help="measure only what is missing of the repeats")
    parser.add_argument("--write", action="store_true", help="keep what is measured")
    parser.add_argument("--list", action="store_true", help="print the names of the rows, and measure nothing")
    options = parser.parse_args()
    chosen = [row for row in rows() if not options.rows or any(text in row.name for text in options.rows)]
    if options.list:
        sys.stdout.writelines(f"{row.name}\n" for row in chosen)
        return 0
    if not namespaces_available():
        say("rows with cuts are left out: they need root and ip")
        chosen = [row for row in chosen if not row.needs_network]
    if not can_mount():
        say("rows with full disks are left out: they need root")
        chosen = [row for row in chosen if not row.needs_small_disks]
    results = StallResults(is_kept=options.write)
    if not options.resume:
        results.drop(chosen, options.servers)
    shares = [chosen[first :: options.jobs] for first in range(options.jobs)]
    gather_all(options.servers, shares, results, options.minutes)
    sys.stdout.write(results.page(chosen))
    return 0


if __name__ == "__main__":
    sys.exit(main())
