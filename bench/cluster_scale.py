"""The cost of many idle partitions on three local nodes, at replication factor 3, beside Apache Kafka.

    python -m bench.cluster_scale [--partitions N ...] [--servers barnabas kafka] [--failovers N] [--idle SECONDS]

For each number of partitions, in topics of 100, it measures: the time until all have a leader and are in sync; each
node's idle CPU time and memory; and the time from kill -9 of one node (not the active controller) until other nodes
serve every partition that it led. The node is then restarted, and timed until all replicas are in sync. Both brokers
get the same properties, and defaults otherwise.
"""

from __future__ import annotations

import argparse
import os
import shutil
import statistics
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import psutil

from bench.clusters import Cluster, Node
from bench.results import commit, median_and_spread, server_title
from bench.servers import cpu_clock_s
from protocol.errors import ErrorCode
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.describe_quorum import DescribeQuorumRequest, DescribeQuorumResponse
from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support.apache_kafka import MEASURED
from tests.support.kafka_peer import VERSION
from tests.support.wire import ask

NODES = 3
PARTITIONS_OF_TOPIC = 100
TOPICS_AT_ONCE = 10
SETTLE_S = 10.0
DEADLINE_S = 600.0
POLL_S = 0.01
JVM = ("-Xms1g", "-Xmx1g", *MEASURED)
"""Apache Kafka's own default."""
SERVERS = ("barnabas", "kafka")

Partition = tuple[str, int]
Measured = dict[str, Any]


def say(text: str) -> None:
    sys.stderr.write(f"{time.strftime('%H:%M:%S')} {text}\n")


def until(is_so: Callable[[], bool], what: str) -> float:
    """Returns the seconds until the condition held."""
    started = time.monotonic()
    while not is_so():
        if time.monotonic() - started > DEADLINE_S:
            raise TimeoutError(f"not within {DEADLINE_S} s: {what}")
        time.sleep(POLL_S)
    return time.monotonic() - started


# Raw requests: with thousands of partitions, a client's own work would take longer than the measured operation.


def create(node: Node, partitions: int) -> None:
    names = [f"t{number}" for number in range(-(-partitions // PARTITIONS_OF_TOPIC))]
    sizes = {name: min(PARTITIONS_OF_TOPIC, partitions - n * PARTITIONS_OF_TOPIC) for n, name in enumerate(names)}
    for first in range(0, len(names), TOPICS_AT_ONCE):
        topics = [
            CreateTopicsRequest.CreatableTopic(name=name, num_partitions=sizes[name], replication_factor=NODES)
            for name in names[first : first + TOPICS_AT_ONCE]
        ]
        request = CreateTopicsRequest(topics=topics, timeout_ms=round(DEADLINE_S * 1000))
        answer = ask(node.bootstrap, request, 7, CreateTopicsResponse)
        for topic in answer.topics:
            assert topic.error_code == ErrorCode.NONE, topic


def leaders(node: Node, in_sync: int = 1) -> dict[Partition, int] | None:
    """Returns the node's view of each partition's leader, or None while one lacks a leader or in-sync replicas."""
    answer = ask(node.bootstrap, MetadataRequest(topics=None), 9, MetadataResponse)
    found: dict[Partition, int] = {}
    for topic in answer.topics:
        for partition in topic.partitions:
            if partition.leader_id < 0 or len(partition.isr_nodes) < in_sync:
                return None
            found[topic.name or "", partition.partition_index] = partition.leader_id
    return found


def answer_here(node: Node, partitions: Sequence[Partition]) -> list[Partition]:
    """Returns the partitions for which the node returns an offset, which only their leader does."""
    by_topic: defaultdict[str, list[int]] = defaultdict(list)
    for topic, partition in partitions:
        by_topic[topic].append(partition)
    cls = ListOffsetsRequest
    topics = [
        cls.ListOffsetsTopic(
            name=name, partitions=[cls.ListOffsetsPartition(partition_index=each, timestamp=-1) for each in indexes]
        )
        for name, indexes in by_topic.items()
    ]
    answer = ask(node.bootstrap, cls(replica_id=-1, topics=topics), 5, ListOffsetsResponse)
    return [
        (topic.name, partition.partition_index)
        for topic in answer.topics
        for partition in topic.partitions
        if partition.error_code == ErrorCode.NONE
    ]


def active_controller(node: Node) -> int:
    partition = DescribeQuorumRequest.PartitionData(partition_index=0)
    topic = DescribeQuorumRequest.TopicData(topic_name="__cluster_metadata", partitions=[partition])
    answer = ask(node.bootstrap, DescribeQuorumRequest(topics=[topic]), 1, DescribeQuorumResponse)
    return answer.topics[0].partitions[0].leader_id


# Measuring.


def measure(name: str, partitions: int, failovers: int, idle_s: float) -> Measured:
    directory = Path(tempfile.mkdtemp(prefix=f"scale-{name}-"))
    cluster = Cluster(name, directory, jvm=JVM)
    nodes = list(cluster.nodes.values())
    try:
        cluster.start()
        until(lambda: len(ask(nodes[0].bootstrap, MetadataRequest(topics=[]), 9, MetadataResponse).brokers) == 3, "up")
        started = time.monotonic()
        create(nodes[0], partitions)
        until(lambda: len(leaders(nodes[0], in_sync=NODES) or ()) >= partitions, "all are in sync")
        created_s = time.monotonic() - started
        say(f"{name}, {partitions:,} partitions: created in {created_s:.1f} s")
        time.sleep(SETTLE_S)
        before, started = [cpu_clock_s(node.pid) for node in nodes], time.monotonic()
        time.sleep(idle_s)
        took_s = time.monotonic() - started
        measured: Measured = {
            "created": created_s,
            "idle": [100 * (cpu_clock_s(node.pid) - one) / took_s for node, one in zip(nodes, before, strict=True)],
            "memory": [psutil.Process(node.pid).memory_info().rss / 1e6 for node in nodes],
            "failover": [],
            "return": [],
        }
        say(f"{name}, {partitions:,} partitions: {measured}")
        for _ in range(failovers):
            failover_s, return_s = fail_over(nodes, partitions)
            say(f"{name}, {partitions:,} partitions: failover {failover_s:.2f} s, back after {return_s:.1f} s")
            measured["failover"].append(failover_s)
            measured["return"].append(return_s)
        when = time.strftime("%Y-%m-%d", time.gmtime())
        return {**measured, "date": when, "commit": commit(), "kafka": VERSION, "load": round(os.getloadavg()[0], 1)}
    finally:
        cluster.kill()
        shutil.rmtree(directory, ignore_errors=True)


def fail_over(nodes: Sequence[Node], partitions: int) -> tuple[float, float]:
    """Seconds from the death of a node until others answer for all that it led, and from its start until all replicas
    are in sync."""
    controller = active_controller(nodes[0])
    victim = next(node for node in reversed(nodes) if node.id != controller)
    others = [node for node in nodes if node is not victim]
    known = leaders(others[0], in_sync=NODES)
    assert known is not None
    orphans = [partition for partition, leader in known.items() if leader == victim.id]
    assert len(orphans) > partitions / NODES / 2, "leaders are not spread"

    def is_over() -> bool:
        now = leaders(others[0])
        if now is None or victim.id in now.values():
            return False
        answered = [
            each
            for node in others
            for each in answer_here(node, [orphan for orphan in orphans if now[orphan] == node.id])
        ]
        return len(answered) == len(orphans)

    started = time.monotonic()
    victim.kill()
    until(is_over, "all are led by others")
    failover_s = time.monotonic() - started
    started = time.monotonic()
    victim.launch()
    victim.await_ready()
    until(lambda: leaders(others[0], in_sync=NODES) is not None, "all are in sync again")
    return_s = time.monotonic() - started
    spread(nodes, known)
    return failover_s, return_s


def spread(nodes: Sequence[Node], wanted: dict[Partition, int]) -> None:
    """Moves the leadership of every partition back to its preferred replica."""
    cls = ElectLeadersRequest
    ask(nodes[0].bootstrap, cls(election_type=0, topic_partitions=None, timeout_ms=60_000), 2, ElectLeadersResponse)
    until(lambda: leaders(nodes[0], in_sync=NODES) == wanted, "preferred replicas lead")


# Results.


def _line(partitions: int, server: str, found: Measured) -> str:
    columns = [
        f"{partitions:,}",
        server_title(server, [found]),
        f"{found['created']:.1f} s",
        f"{statistics.mean(found['idle']):.1f} %",
        f"{statistics.mean(found['memory']):.0f} MB",
        f"{median_and_spread(found['failover'])} s",
        f"{median_and_spread(found['return'])} s",
        f"{found['date']}, commit {found['commit']}, load {found['load']}",
    ]
    return f"| {' | '.join(columns)} |"


HEADER = "| partitions | server | created | idle | memory | failover | return | measured |"


def main(arguments: Sequence[str] | None = None) -> None:
    parser = argparse.ArgumentParser(description="What many partitions cost three nodes.")
    parser.add_argument("--partitions", type=int, nargs="+", default=[1000, 10_000])
    parser.add_argument("--servers", nargs="+", choices=list(SERVERS), default=list(SERVERS))
    parser.add_argument("--failovers", type=int, default=5)
    parser.add_argument("--idle", type=float, default=30.0, help="seconds; default: %(default)s")
    options = parser.parse_args(arguments)
    sys.stdout.write(HEADER + "\n")
    for partitions in options.partitions:
        for name in options.servers:
            found = measure(name, partitions, options.failovers, options.idle)
            sys.stdout.write(_line(partitions, name, found) + "\n")
            sys.stdout.flush()


if __name__ == "__main__":
    main()
