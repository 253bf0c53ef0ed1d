"""A cluster whose metadata names a replica as eligible that has deleted its log, as commit e1f2ca8 left it.

Two topics moved from broker 2 to broker 3, and both brokers stopped. One topic was then reassigned to broker 2 again.
Node 1 is the controller, and a broker without replicas. To write the archive:

    .venv/bin/python -m tests.features.upgrades.stale_elr CHECKOUT
"""

from __future__ import annotations

import sys
import tarfile
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from client.addresses import parse_addresses
from client.client import Client
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsRequest as ReassignRequest
from protocol.messages.alter_partition_reassignments import AlterPartitionReassignmentsResponse
from protocol.messages.describe_topic_partitions import DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse
from tests.features.upgrades.make import without_owner
from tests.support.librdkafka import create_topic, produce
from tests.support.node import ROOT, NodeWithFile
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

ARCHIVE = Path(__file__).parent / "clusters/stale-elr-e1f2ca8.tar.xz"
REMOVED, ADDED_AGAIN = TOPICS = ("removed", "added-again")
VALUES = [b"one", b"two", b"three"]
STALE, HOLDER = 2, 3


class Cluster:
    def __init__(self, directory: Path, checkout: Path) -> None:
        controller, *ports = free_ports(4)
        self.bootstrap = f"127.0.0.1:{ports[0]}"
        self.nodes: dict[int, NodeWithFile] = {}
        for number, port in enumerate(ports, 1):
            file = directory / f"{number}.properties"
            file.write_text(
                f"node.id={number}\nprocess.roles=broker{',controller' * (number == 1)}\n"
                f"listeners=PLAINTEXT://127.0.0.1:{port}{f',CONTROLLER://127.0.0.1:{controller}' * (number == 1)}\n"
                f"controller.listener.names=CONTROLLER\ncontroller.quorum.voters=1@127.0.0.1:{controller}\n"
                f"log.dirs={directory}/data/{number}\nmin.insync.replicas=2\nlog.retention.ms=-1\nmetrics.port=-1\n"
                "offsets.topic.replication.factor=1\noffsets.topic.num.partitions=1\n"
            )
            self.nodes[number] = NodeWithFile(directory / f"node{number}", file)
            self.nodes[number].checkout = checkout

    def start(self, number: int) -> None:
        self.nodes[number].start({"CLUSTER_ID": "3Ctm6m4nRDyB6RY0SkyzLQ"})

    def reassign(self, topic: str, broker: int) -> None:
        """`barnabas cluster reassign` would refuse a broker that is down, but Kafka's tools do not."""
        partition = ReassignRequest.ReassignablePartition(partition_index=0, replicas=[broker])
        topics = [ReassignRequest.ReassignableTopic(name=topic, partitions=[partition])]
        with Client(parse_addresses(self.bootstrap)) as client:
            response = client.ask(ReassignRequest(topics=topics), AlterPartitionReassignmentsResponse)
        assert response.responses[0].partitions[0].error_code == 0

    def partition(self, topic: str) -> DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponsePartition:
        request = DescribeTopicPartitionsRequest(topics=[DescribeTopicPartitionsRequest.TopicRequest(name=topic)])
        with Client(parse_addresses(self.bootstrap)) as client:
            return client.ask(request, DescribeTopicPartitionsResponse).topics[0].partitions[0]

    def await_replicas(self, topic: str, replicas: list[int]) -> None:
        wait_until(lambda: self.partition(topic).replica_nodes == replicas, f"{topic} is on {replicas}")


@contextmanager
def cluster_in(directory: Path, checkout: Path = ROOT) -> Iterator[Cluster]:
    cluster = Cluster(directory, checkout)
    with ExitStack() as stack:
        for node in cluster.nodes.values():
            stack.callback(node.kill)
        yield cluster


def make(checkout: Path) -> None:
    with tempfile.TemporaryDirectory() as name, cluster_in(Path(name), checkout) as cluster:
        for number in cluster.nodes:
            cluster.start(number)
        for topic in TOPICS:
            create_topic(cluster.bootstrap, topic)
            cluster.reassign(topic, STALE)
            cluster.await_replicas(topic, [STALE])
            produce(cluster.bootstrap, topic, VALUES)
            cluster.reassign(topic, HOLDER)
            cluster.await_replicas(topic, [HOLDER])
        for number in (STALE, HOLDER):
            assert cluster.nodes[number].stop() == 0
        cluster.reassign(ADDED_AGAIN, STALE)
        cluster.await_replicas(ADDED_AGAIN, [STALE, HOLDER])
        for topic in TOPICS:
            assert STALE in (cluster.partition(topic).eligible_leader_replicas or ()), "this version is not affected"
        assert cluster.nodes[1].stop() == 0
        with tarfile.open(ARCHIVE, "w:xz", preset=9) as archive:
            archive.add(Path(name) / "data", "data", filter=without_owner)


if __name__ == "__main__":
    make(Path(sys.argv[1]).resolve())
