"""A consumer group of a thousand members with the consumer protocol, on three nodes, beside Apache Kafka.

    python -m bench.groups [--members N] [--rounds N] [--only barnabas] [--rows ROW] [--protocol streams] [--growth]

In each round a tenth of the members restart in half a second, so ten rounds are a rolling restart of all. In the
rounds of the second row, the coordinator's node is killed just before. The topic has two partitions for each member.
Members commit every five seconds, and are judged as in the simulator: two owners or a lost offset end the run.
On both sides members send a heartbeat each second instead of every five, and `broker.session.timeout.ms` is 3,000
instead of 9,000. The protocol's timers make a stable assignment take at least two seconds.

With `--protocol streams` it is a streams group, with a stateful task for each partition and one standby copy. In the
row "application starts", all members of a new group join in half a second, and the broker creates their changelog.
With `--growth` both sides are Barnabas, and the second one has a tenth of the members and partitions.

    stable   seconds until all members are in one epoch and read equal shares of all partitions
    pause    the longest time, in seconds, from the stop of a member until its successor could read
    wait     the longest time, in seconds, that a member waited for a good answer to a heartbeat
    CPU      seconds of CPU time that the living nodes took until the group was stable
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import resource
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from confluent_kafka.cimpl import NewTopic

from bench.clusters import SERVERS, Cluster, Node
from bench.pages import ROOT
from bench.results import median_and_spread
from bench.servers import cpu_clock_s, wait_until_answering
from protocol.coordinator.partitioning import GROUP_METADATA_TOPIC
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support import wire
from tests.support.group_members import Group
from tests.support.librdkafka import admin, cluster_of
from tests.support.streams_members import StreamsGroup
from tests.support.waiting import DEADLINE_S, wait_until

TOPIC: Final = "orders"
COMMIT_INTERVAL_S: Final = 5.0
RESTARTS_S: Final = 0.5
WARM_UP_ROUNDS: Final = 10
PROPERTIES: Final = {
    "group.consumer.min.heartbeat.interval.ms": "1000",
    "group.consumer.heartbeat.interval.ms": "1000",
    "group.streams.min.heartbeat.interval.ms": "1000",
    "group.streams.heartbeat.interval.ms": "1000",
    "group.streams.num.standby.replicas": "1",
    "offsets.topic.num.partitions": "1",
    "auto.leader.rebalance.enable": "false",
    # Apache Kafka notices a death only by this timeout. Its default of nine seconds would make the run twice as long.
    "broker.session.timeout.ms": "3000",
    "broker.heartbeat.interval.ms": "500",
}


class Figures(NamedTuple):
    stable: float
    pause: float
    wait: float
    CPU: float


async def restart_members(cluster: Cluster, group: Group) -> Figures:
    pids = [node.pid for node in cluster.nodes.values() if node.is_running]
    group.longest_pause_s = group.longest_wait_s = 0.0
    began_s, cpu_s = time.monotonic(), sum(map(cpu_clock_s, pids))
    oldest = group.members[: len(group.members) // 10]
    async with asyncio.TaskGroup() as restarts:
        for number, member in enumerate(oldest):
            await asyncio.sleep(began_s + RESTARTS_S * number / len(oldest) - time.monotonic())
            restarts.create_task(group.restart(member))
    await group.until_stable()
    cpu_s = sum(map(cpu_clock_s, pids)) - cpu_s
    return Figures(time.monotonic() - began_s, group.longest_pause_s, group.longest_wait_s, cpu_s)


async def start_application(cluster: Cluster, running: Group) -> Figures:
    """Starts a group like the running one beside it, and ends it again."""
    group = type(running)(cluster.bootstrap, TOPIC, running.partitions, COMMIT_INTERVAL_S)
    group.id = f"application-{running.rng.getrandbits(32)}"
    pids = [node.pid for node in cluster.nodes.values()]
    began_s, cpu_s = time.monotonic(), sum(map(cpu_clock_s, pids))
    try:
        for number in range(len(running.members)):
            await asyncio.sleep(began_s + RESTARTS_S * number / len(running.members) - time.monotonic())
            group.add()
        await group.until_stable()
    finally:
        group.close()
    cpu_s = sum(map(cpu_clock_s, pids)) - cpu_s
    return Figures(time.monotonic() - began_s, group.longest_pause_s, group.longest_wait_s, cpu_s)


async def kill_coordinator(cluster: Cluster, group: Group) -> Figures:
    node = await asyncio.to_thread(coordinator_in_sync, cluster)
    node.kill()
    figures = await restart_members(cluster, group)
    node.launch()
    await asyncio.to_thread(wait_until_answering, node.bootstrap)
    await asyncio.to_thread(coordinator_in_sync, cluster)
    return figures


def coordinator_in_sync(cluster: Cluster) -> Node:
    """Waits until every node sees all replicas of the offsets in sync, and returns their leader."""
    request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=GROUP_METADATA_TOPIC)])

    def leader() -> Node | None:
        answers = [wire.ask(node.bootstrap, request, 9, MetadataResponse) for node in cluster.nodes.values()]
        views = [partition for answer in answers for partition in answer.topics[0].partitions]
        is_whole = [len(each.isr_nodes) for each in views] == [cluster.replicas] * cluster.replicas
        return cluster.nodes[views[0].leader_id] if is_whole else None

    return wait_until(leader, "the offsets are in sync", 120)


ROWS: Final[dict[str, Callable[[Cluster, Group], Awaitable[Figures]]]] = {
    "members restart": restart_members,
    "coordinator killed": kill_coordinator,
    "application starts": start_application,
}
GROUPS: Final = {"consumer": Group, "streams": StreamsGroup}
USUAL_ROWS: Final = {
    "consumer": ["members restart", "coordinator killed"],
    "streams": ["members restart", "application starts"],
}


async def measure(
    cluster: Cluster, protocol: str, members: int, rounds: int, rows: Sequence[str]
) -> dict[str, list[Figures]]:
    group = GROUPS[protocol](cluster.bootstrap, TOPIC, 2 * members, COMMIT_INTERVAL_S)
    measured: dict[str, list[Figures]] = {row: [] for row in rows}
    try:
        for _ in range(members):
            group.add()
            await asyncio.sleep(COMMIT_INTERVAL_S / members)
        await group.until_stable()
        for _ in range(min(WARM_UP_ROUNDS, rounds)):
            await restart_members(cluster, group)
        for row in rows:
            for _ in range(rounds):
                gc.collect()
                measured[row].append(await ROWS[row](cluster, group))
                sys.stderr.write(f"{cluster.name}, {row}: {' '.join(f'{each:.3f}' for each in measured[row][-1])}\n")
    finally:
        group.close()
    return measured


def create_topics(cluster: Cluster, partitions: int) -> None:
    """Nodes 1 and 2 coordinate in turn. Node 3 has the topic, so that a kill moves nothing but the group."""
    client = admin(cluster.bootstrap)
    wait_until(lambda: len(cluster_of(client).brokers) == cluster.replicas, "all brokers are alive")
    topics = [
        NewTopic(GROUP_METADATA_TOPIC, 1, replica_assignment=[[1, 2, 3]], config={"cleanup.policy": "compact"}),
        NewTopic(TOPIC, partitions, replica_assignment=[[3]] * partitions),
    ]
    for created in client.create_topics(topics).values():
        created.result(DEADLINE_S)


def measure_on(
    name: str, protocol: str, members: int, rounds: int, rows: Sequence[str], checkout: Path = ROOT
) -> dict[str, list[Figures]]:
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    with tempfile.TemporaryDirectory(prefix="barnabas-bench-") as directory:
        cluster = Cluster(name, Path(directory), properties=PROPERTIES, checkout=checkout)
        gc.disable()  # A collection would count as a wait of the members.
        try:
            cluster.start()
            create_topics(cluster, 2 * members)
            return asyncio.run(measure(cluster, protocol, members, rounds, rows))
        finally:
            gc.enable()
            cluster.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--members", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--only", choices=SERVERS)
    parser.add_argument("--rows", nargs="+", choices=ROWS)
    parser.add_argument("--protocol", choices=GROUPS, default="consumer")
    parser.add_argument("--growth", action="store_true", help="Barnabas beside itself at a tenth of the size")
    options = parser.parse_args()
    options.rows = options.rows or USUAL_ROWS[options.protocol]
    names = [options.only] if options.only else list(SERVERS)
    runs = [(name, options.members) for name in names]
    if options.growth:
        runs = [(names[0], options.members), (names[0], options.members // 10)]
    sides = [measure_on(name, options.protocol, members, options.rounds, options.rows) for name, members in runs]
    sys.stdout.write(f"| row | figure | {' | '.join(f'{name}, {members}' for name, members in runs)} | ratio |\n")
    for row in options.rows:
        for figure in Figures._fields:
            values = [[getattr(each, figure) for each in side[row]] for side in sides]
            ratio = statistics.median(values[0]) / statistics.median(values[-1])
            sys.stdout.write(f"| {row} | {figure} | {' | '.join(map(median_and_spread, values))} | {ratio:.2f} |\n")


if __name__ == "__main__":
    main()
