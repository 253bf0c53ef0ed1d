"""Starts the nodes of one server on their disks."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Final, NamedTuple

from confluent_kafka.admin import AdminClient

from bench.client import Client
from bench.clusters import Cluster
from bench.pages import ROOT
from bench.peers import program_of
from bench.servers import LASTING_COMPILERS
from bench.synced_writes.disks import CLOUD, PLAIN, VOLUMES, Volume, Writes, count_writes, mounted_volume
from tests.support.apache_kafka import MEASURED
from tests.support.cluster import COMBINED, running_cluster
from tests.support.waiting import DEADLINE_S, wait_until

JVM: Final = ("-Xms1g", "-Xmx1g", *MEASURED, LASTING_COMPILERS)


class Setup(NamedTuple):
    disk: str = CLOUD
    nodes: int = 1
    flush_setting: tuple[str, str] = ("log.flush.interval.messages", "1")
    """Only Barnabas gets it. Apache Kafka keeps its default, and does not sync."""


class Deployment:
    """The running nodes of one server."""

    def __init__(self, cluster: Cluster, volumes: list[Volume], client: Client) -> None:
        self.cluster = cluster
        self.volumes = volumes
        self._client = client
        self._topics: set[str] = set()

    def ensure_topic(self, partitions: int) -> str:
        """Rows share their topics, because deleting one would cause disk writes during a later row."""
        name = f"records-{partitions}"
        if name not in self._topics:
            self._client.do("create", self.cluster.bootstrap, name, partitions, self.cluster.replicas)
            self._topics.add(name)
        return name

    def run_java(self, load: str, partitions: int, seconds: float, *arguments: object) -> dict[str, float]:
        """Runs a load of SustainedLoad.java."""
        topic = self.ensure_topic(partitions)
        return dict(self._client.do("sustain", self.cluster.bootstrap, load, topic, seconds, *arguments))

    def count_writes(self) -> Writes | None:
        """Returns the sum over the nodes' devices, or None if it is unknown."""
        by_device = {node.data.stat().st_dev: node.data for node in self.cluster.nodes.values()}
        operations = size = 0
        for folder in by_device.values():
            writes = count_writes(folder)
            if writes is None:
                return None
            operations += writes.operations
            size += writes.bytes
        return Writes(operations, size)


@contextmanager
def deployed(setup: Setup, checkout: Path | None, directory: Path, client: Client) -> Iterator[Deployment]:
    """Without a checkout, the server is Apache Kafka. Each node gets a volume of its own."""
    in_sync = str(min(setup.nodes, 2))
    properties = {
        "offsets.topic.replication.factor": str(setup.nodes),
        "transaction.state.log.replication.factor": str(setup.nodes),
        "transaction.state.log.min.isr": in_sync,
        "min.insync.replicas": in_sync,
    }
    if checkout is not None:
        properties.update([setup.flush_setting])
    name = "kafka" if checkout is None else "barnabas"
    roles = (COMBINED,) * setup.nodes
    cluster = Cluster(name, directory, jvm=JVM, properties=properties, roles=roles, checkout=checkout or ROOT)
    with ExitStack() as stack:
        volumes = []
        for node in cluster.nodes.values():
            if checkout is not None:
                node.storage_tool = program_of(checkout)
                node.has_default_syncs = True
            if setup.disk != PLAIN:
                volumes.append(stack.enter_context(mounted_volume(node.disk, VOLUMES[setup.disk])))
        stack.enter_context(running_cluster(cluster))
        _await_brokers(cluster)
        yield Deployment(cluster, volumes, client)


def _await_brokers(cluster: Cluster) -> None:
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    wait_until(lambda: len(admin.list_topics(timeout=DEADLINE_S).brokers) == cluster.replicas, "all brokers serve")
