"""How long one turn of a node's event loop takes while thousands of topics are made, changed and deleted.

    python -m bench.turns [--topics N] [--partitions N] [--replicas N] [--told N] [--steps TEXT ...]

Three nodes, each broker and controller. Each step is one request to a broker that is not the active controller, or one
event, that concerns all topics; the last ones concern one topic that has as many partitions as all of them. For every
step and node, the output has the longest turns, in milliseconds of CPU time, and the functions that took most of it. No
client is served until a turn ends. Other load on the machine lengthens turns, but less than it would in wall-clock
time.

The nodes are `barnabas serve` on asyncio's own loop, which can be watched (`watched_turns.py`), and not on uvloop.
"""

from __future__ import annotations

import argparse
import os
import socket
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from confluent_kafka import Producer

from bench.cluster_scale import active_controller, leaders
from bench.clusters import Cluster, Node
from bench.watched_turns import FILE
from broker.environment.time_slicing import slices
from protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)
from protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsResponse
from protocol.messages.create_topics import CreateTopicsRequest, CreateTopicsResponse
from protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicsResponse
from protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResponse
from protocol.messages.describe_groups import DescribeGroupsRequest, DescribeGroupsResponse
from protocol.messages.describe_log_dirs import DescribeLogDirsRequest, DescribeLogDirsResponse
from protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from protocol.messages.find_coordinator import FindCoordinatorRequest, FindCoordinatorResponse
from protocol.messages.incremental_alter_configs import (
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from protocol.messages.list_groups import ListGroupsRequest, ListGroupsResponse
from protocol.messages.list_offsets import ListOffsetsRequest, ListOffsetsResponse
from protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)
from protocol.messages.metadata import MetadataRequest, MetadataResponse
from protocol.messages.offset_commit import OffsetCommitRequest, OffsetCommitResponse
from tests.support import wire

NODES: Final = 3
TIMEOUT_S: Final = 600
TOPIC: Final = 2
BROKER: Final = 4
SEGMENTS: Final = 2000
GROUPS: Final = 300
POSITIONS: Final = 300
"""How many each group commits."""


MANY_GROUPS: Final = 5000
WIDE: Final = "wide"
"""The name of the topic with very many partitions."""
CREATED_AT_ONCE: Final = 9_999
"""A request may make 10,000 metadata records, and the topic itself is one of them."""
LOOK_S: Final = 0.2
OVERRIDES: Final = ("request.timeout.ms=600000", "metadata.log.max.record.bytes.between.snapshots=1000000")

ask = partial(wire.ask, timeout_s=TIMEOUT_S)


def until(is_so: Callable[[], bool], what: str) -> None:
    """Polls rarely, because the watched nodes have to respond."""
    end_s = time.monotonic() + TIMEOUT_S
    while not is_so():
        assert time.monotonic() < end_s, f"not in time: {what}"
        time.sleep(LOOK_S)


class Turn(NamedTuple):
    ended_s: float
    took_ms: float
    functions: str


def turns(path: Path) -> Iterator[Turn]:
    for line in path.read_text().splitlines():
        ended, took, functions = line.split(" ", 2)
        yield Turn(float(ended), float(took), functions)


def check(results: Sequence[Any]) -> None:
    refused = [result for result in results if result.error_code]
    assert not refused, refused[0]


class Bench:
    def __init__(self, cluster: Cluster, topics: int, partitions: int, replicas: int = NODES) -> None:
        self.cluster = cluster
        controller = active_controller(cluster.nodes[1])
        self.node = next(node for node in cluster.nodes.values() if node.id != controller)
        self.names = [f"t{number:05}" for number in range(topics)]
        self.partitions = partitions
        self.replicas = replicas

    def create(self) -> None:
        cls = CreateTopicsRequest
        topics = [
            cls.CreatableTopic(name=name, num_partitions=1, replication_factor=self.replicas) for name in self.names
        ]
        answer = ask(self.node.bootstrap, cls(topics=topics, timeout_ms=TIMEOUT_S * 1000), 7, CreateTopicsResponse)
        check(answer.topics)
        until(lambda: leaders(self.node, in_sync=self.replicas) is not None, "all are in sync")

    def add_partitions(self) -> None:
        cls = CreatePartitionsRequest
        count = self.partitions // len(self.names)
        topics = [cls.CreatePartitionsTopic(name=name, count=count, assignments=None) for name in self.names]
        for some in slices(topics, CREATED_AT_ONCE // count):
            request = cls(topics=some, timeout_ms=TIMEOUT_S * 1000)
            check(ask(self.node.bootstrap, request, 3, CreatePartitionsResponse).results)
        until(
            lambda: len(leaders(self.node, in_sync=self.replicas) or ()) >= count * len(self.names), "all are in sync"
        )

    def configure(self) -> None:
        self._alter(TOPIC, self.names, {"retention.ms": "100000000"})
        time.sleep(1)

    def _alter(self, kind: int, names: Sequence[str], values: Mapping[str, str]) -> None:
        cls = IncrementalAlterConfigsRequest
        configs = [cls.AlterableConfig(name=name, config_operation=0, value=value) for name, value in values.items()]
        resources = [
            cls.AlterConfigsResource(resource_type=kind, resource_name=name, configs=configs) for name in names
        ]
        answer = ask(self.node.bootstrap, cls(resources=resources), 1, IncrementalAlterConfigsResponse)
        check(answer.responses)

    def compact_all(self) -> None:
        """Makes the cleaner choose among all logs, once per second."""
        self._alter(BROKER, [""], {"log.cleaner.backoff.ms": "1000"})
        self._alter(TOPIC, self.names, {"cleanup.policy": "compact"})
        time.sleep(10)

    def compact_segments(self) -> None:
        """Makes the cleaner replace thousands of segments with one."""
        cls = CreateTopicsRequest
        small = {"cleanup.policy": "compact", "internal.segment.bytes": "200", "min.cleanable.dirty.ratio": "0.9999"}
        configs = [cls.CreatableTopicConfig(name=name, value=value) for name, value in small.items()]
        topic = cls.CreatableTopic(name="segments", num_partitions=1, replication_factor=1, configs=configs)
        check(
            ask(self.node.bootstrap, cls(topics=[topic], timeout_ms=TIMEOUT_S * 1000), 7, CreateTopicsResponse).topics
        )
        producer = Producer({"bootstrap.servers": self.node.bootstrap, "batch.num.messages": 1, "linger.ms": 0})
        for number in range(SEGMENTS):
            producer.produce("segments", b"x" * 100, b"%d" % (number % 100))
            producer.poll(0)
        assert producer.flush(TIMEOUT_S) == 0
        self._alter(BROKER, [""], {"log.cleaner.backoff.ms": "1000"})
        self._alter(TOPIC, ["segments"], {"internal.segment.bytes": "1000000", "min.cleanable.dirty.ratio": "0"})
        until(lambda: 0 < self._segments() < 10, "they are one")

    def _segments(self) -> int:
        return sum(len(list(node.data.glob("segments-0/*.log"))) for node in self.cluster.nodes.values())

    def describe_configs(self) -> None:
        cls = DescribeConfigsRequest
        resources = [cls.DescribeConfigsResource(resource_type=TOPIC, resource_name=name) for name in self.names]
        ask(self.node.bootstrap, cls(resources=resources), 4, DescribeConfigsResponse)

    def tell_all(self) -> None:
        for version in (9, 12, 13):
            ask(self.node.bootstrap, MetadataRequest(topics=None), version, MetadataResponse)

    def tell_each(self) -> None:
        topics = [MetadataRequest.MetadataRequestTopic(name=name) for name in self.names]
        ask(self.node.bootstrap, MetadataRequest(topics=topics), 12, MetadataResponse)

    def list_offsets(self) -> None:
        cls = ListOffsetsRequest
        partitions = [cls.ListOffsetsPartition(partition_index=each, timestamp=-1) for each in range(10)]
        topics = [cls.ListOffsetsTopic(name=name, partitions=partitions) for name in self.names]
        ask(self.node.bootstrap, cls(replica_id=-1, topics=topics), 5, ListOffsetsResponse)

    def commit_offsets(self) -> None:
        """Writes the offsets that coordinators load after a node has died."""
        find = FindCoordinatorRequest(coordinator_keys=[f"g{number:03}" for number in range(GROUPS)])

        def found() -> list[FindCoordinatorResponse.Coordinator]:
            return ask(self.node.bootstrap, find, 4, FindCoordinatorResponse).coordinators

        until(lambda: not any(each.error_code for each in found()), "all groups have a coordinator")
        cls = OffsetCommitRequest
        partitions = [cls.OffsetCommitRequestPartition()]
        topics = [cls.OffsetCommitRequestTopic(name=name, partitions=partitions) for name in self.names[:POSITIONS]]
        for each in found():
            request = cls(group_id=each.key, topics=topics)
            answer = ask(f"{each.host}:{each.port}", request, 8, OffsetCommitResponse)
            check([partition for topic in answer.topics for partition in topic.partitions])

    def list_groups(self) -> None:
        """Creates thousands of groups, and lists and describes them as monitoring tools do."""
        ids = [f"many{number:05}" for number in range(MANY_GROUPS)]
        cls = OffsetCommitRequest
        topic = cls.OffsetCommitRequestTopic(name=self.names[0], partitions=[cls.OffsetCommitRequestPartition()])
        places = ask(self.node.bootstrap, FindCoordinatorRequest(coordinator_keys=ids), 4, FindCoordinatorResponse)
        of_node: dict[str, list[str]] = {}
        for place in places.coordinators:
            assert not place.error_code, place
            of_node.setdefault(f"{place.host}:{place.port}", []).append(place.key)
        for bootstrap, of_it in of_node.items():
            host, port = bootstrap.split(":")
            with socket.create_connection((host, int(port)), timeout=TIMEOUT_S) as connection:
                for some in slices(of_it, 100):
                    connection.sendall(b"".join(wire.frame(cls(group_id=each, topics=[topic]), 8) for each in some))
                    for _ in some:
                        wire.receive(connection)
        for bootstrap, of_it in of_node.items():
            assert len(ask(bootstrap, ListGroupsRequest(), 5, ListGroupsResponse).groups) >= len(of_it)
            check(ask(bootstrap, DescribeGroupsRequest(groups=of_it), 5, DescribeGroupsResponse).groups)

    def describe_log_dirs(self) -> None:
        ask(self.node.bootstrap, DescribeLogDirsRequest(topics=None), 4, DescribeLogDirsResponse)

    def write_snapshots(self) -> None:
        """Fills the metadata log until all nodes have written a snapshot."""

        def newest() -> list[str]:
            found = [
                sorted(each.data.glob("__cluster_metadata-0/*.checkpoint")) for each in self.cluster.nodes.values()
            ]
            return [paths[-1].name for paths in found]

        before, number = newest(), 0
        while any(now == then for now, then in zip(newest(), before, strict=True)):
            number += 1
            assert number < 1000
            self._alter(TOPIC, self.names, {"retention.ms": str(100_000_000 + number)})

    def rest(self) -> None:
        time.sleep(12)

    def fail_over(self) -> None:
        self._victim = next(
            n for n in self.cluster.nodes.values() if n.id not in (self.node.id, active_controller(self.node))
        )
        self._victim.kill()

        def is_over() -> bool:
            found = leaders(self.node)
            return found is not None and self._victim.id not in found.values()

        until(is_over, "others lead")
        time.sleep(1)

    def return_(self) -> None:
        self._victim.launch()
        self._victim.await_ready()
        until(lambda: leaders(self.node, in_sync=self.replicas) is not None, "all are in sync again")

    def leave(self) -> None:
        """Stops a node cleanly, so that others take over its partitions first."""
        self._victim = next(
            n for n in self.cluster.nodes.values() if n.id not in (self.node.id, active_controller(self.node))
        )
        self._victim.stop()

    def elect(self) -> None:
        request = ElectLeadersRequest(election_type=0, topic_partitions=None, timeout_ms=TIMEOUT_S * 1000)
        ask(self.node.bootstrap, request, 2, ElectLeadersResponse)
        time.sleep(2)

    def delete(self) -> None:
        topics = [DeleteTopicsRequest.DeleteTopicState(name=name) for name in self.names]
        request = DeleteTopicsRequest(topics=topics, timeout_ms=TIMEOUT_S * 1000)
        answer = ask(self.node.bootstrap, request, 6, DeleteTopicsResponse)
        check(answer.responses)
        time.sleep(2)

    # One topic.

    def create_wide(self) -> None:
        count = min(self.partitions, CREATED_AT_ONCE)
        cls = CreateTopicsRequest
        topic = cls.CreatableTopic(name=WIDE, num_partitions=count, replication_factor=self.replicas)
        request = cls(topics=[topic], timeout_ms=TIMEOUT_S * 1000)
        check(ask(self.node.bootstrap, request, 7, CreateTopicsResponse).topics)
        self._until_wide(count)

    def widen(self) -> None:
        """Doubles the partitions, or raises them to the requested number if one request could not create all."""
        wanted = max(self.partitions, 2 * self._wide) if self._wide == self.partitions else self.partitions
        while self._wide < wanted:
            total = min(self._wide + CREATED_AT_ONCE, wanted)
            cls = CreatePartitionsRequest
            topic = cls.CreatePartitionsTopic(name=WIDE, count=total, assignments=None)
            request = cls(topics=[topic], timeout_ms=TIMEOUT_S * 1000)
            check(ask(self.node.bootstrap, request, 3, CreatePartitionsResponse).results)
            self._until_wide(total)

    def _until_wide(self, count: int) -> None:
        self._wide = count
        until(lambda: len(leaders(self.node, in_sync=self.replicas) or ()) >= count, "all are in sync")

    def tell_wide(self) -> None:
        request = MetadataRequest(topics=[MetadataRequest.MetadataRequestTopic(name=WIDE)])
        (topic,) = ask(self.node.bootstrap, request, 12, MetadataResponse).topics
        assert len(topic.partitions) == self._wide

    def reassign(self) -> None:
        """Removes one replica of each partition, and lists the reassignments in progress."""
        cls = AlterPartitionReassignmentsRequest
        count = min(self._wide, CREATED_AT_ONCE)
        pairs = [(1, 2), (2, 3), (3, 1)]
        partitions = [
            cls.ReassignablePartition(partition_index=each, replicas=list(pairs[each % NODES])) for each in range(count)
        ]
        request = cls(topics=[cls.ReassignableTopic(name=WIDE, partitions=partitions)], timeout_ms=TIMEOUT_S * 1000)
        answer = ask(self.node.bootstrap, request, 1, AlterPartitionReassignmentsResponse)
        assert not answer.error_code, answer.error_message
        check(answer.responses[0].partitions)
        asked = ListPartitionReassignmentsRequest(topics=None)
        ask(self.node.bootstrap, asked, 0, ListPartitionReassignmentsResponse)
        time.sleep(2)

    def delete_wide(self) -> None:
        request = DeleteTopicsRequest(
            topics=[DeleteTopicsRequest.DeleteTopicState(name=WIDE)], timeout_ms=TIMEOUT_S * 1000
        )
        check(ask(self.node.bootstrap, request, 6, DeleteTopicsResponse).responses)
        time.sleep(2)


STEPS: Final[dict[str, Callable[[Bench], None]]] = {
    "create topics": Bench.create,
    "add partitions": Bench.add_partitions,
    "configure topics": Bench.configure,
    "describe configurations": Bench.describe_configs,
    "tell of all topics": Bench.tell_all,
    "tell of topics by name": Bench.tell_each,
    "list offsets": Bench.list_offsets,
    "describe log directories": Bench.describe_log_dirs,
    "write snapshots": Bench.write_snapshots,
    "commit offsets": Bench.commit_offsets,
    "list and describe groups": Bench.list_groups,
    "nothing, 12 s": Bench.rest,
    "a node dies": Bench.fail_over,
    "it is back": Bench.return_,
    "elect preferred leaders": Bench.elect,
    "a node stops": Bench.leave,
    "it is back again": Bench.return_,
    "choose a log to compact": Bench.compact_all,
    "compact many segments": Bench.compact_segments,
    "delete topics": Bench.delete,
    "create one large topic": Bench.create_wide,
    "add partitions to it": Bench.widen,
    "tell of it": Bench.tell_wide,
    "reassign its partitions": Bench.reassign,
    "delete it": Bench.delete_wide,
}


def report(name: str, cluster: Cluster, controller: int, began_s: float, told: int) -> None:
    sys.stdout.write(f"{name} ({time.monotonic() - began_s:.1f} s)\n")
    for node in cluster.nodes.values():
        found = [turn for turn in turns(notes(cluster, node)) if turn.ended_s >= began_s]
        found.sort(key=lambda turn: -turn.took_ms)
        long = sum(turn.took_ms > 10 for turn in found)
        role = "controller" if node.id == controller else "broker"
        sys.stdout.write(f"    node {node.id} ({role}): {long} turns above 10 ms\n")
        for turn in found[:told]:
            sys.stdout.write(f"        {turn.took_ms:.1f} ms: {turn.functions}\n")
    sys.stdout.flush()


def notes(cluster: Cluster, node: Node) -> Path:
    return cluster.directory / f"turns{node.id}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--topics", type=int, default=1000)
    parser.add_argument("--partitions", type=int, default=10_000)
    parser.add_argument("--replicas", type=int, default=NODES, help="replication factor")
    parser.add_argument("--told", type=int, default=3, help="how many turns of each node are told")
    parser.add_argument("--steps", nargs="+", choices=STEPS, default=list(STEPS), metavar="TEXT", help=", ".join(STEPS))
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="barnabas-turns-") as directory:
        cluster = Cluster("barnabas", Path(directory))
        cluster.format()
        for node in cluster.nodes.values():
            node.module, node.flags = "bench.watched_turns", [f"--override={each}" for each in OVERRIDES]
            os.environ[FILE] = str(notes(cluster, node))
            node.launch()
        try:
            for node in cluster.nodes.values():
                node.await_ready()
            until(
                lambda: (
                    len(ask(cluster.nodes[1].bootstrap, MetadataRequest(topics=[]), 9, MetadataResponse).brokers) == 3
                ),
                "up",
            )
            bench = Bench(cluster, options.topics, options.partitions, options.replicas)
            for name in options.steps:
                controller, began_s = active_controller(bench.node), time.monotonic()
                STEPS[name](bench)
                report(name, cluster, controller, began_s, options.told)
        finally:
            cluster.kill()


if __name__ == "__main__":
    main()
