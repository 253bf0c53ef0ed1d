"""A cluster whose nodes are behind proxies (`node_proxies.py`): clients and brokers know no other way to a broker."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.cluster import Cluster, ClusterNode
from tests.support.node_proxies import HOST, Door, Doors


class GuardedCluster:
    def __init__(self, cluster: Cluster) -> None:
        """`cluster` is not started yet."""
        self.cluster = cluster
        self.doors = Doors()
        self._doors: dict[int, Door] = {}
        for node in cluster.brokers:
            door = self._doors[node.id] = self.doors.door(node.port)
            node.extra["advertised.listeners"] = f"PLAINTEXT://{HOST}:{door.port}"

    @property
    def bootstrap(self) -> str:
        return ",".join(f"{HOST}:{door.port}" for door in self._doors.values())

    def start(self) -> None:
        self.cluster.start()
        for door in self._doors.values():
            door.open()

    def node_at(self, port: int) -> ClusterNode:
        """The node that listens on the port behind its door."""
        return next(node for node in self.cluster.brokers if node.port == port)

    def kill_node(self, node: ClusterNode) -> None:
        self._doors[node.id].shut()  # before its connections break: whoever tries it then must be refused
        node.kill()

    def start_node(self, node: ClusterNode) -> None:
        node.check_files()
        node.start()
        self._doors[node.id].open()


@contextmanager
def guarded_cluster(cluster: Cluster) -> Iterator[GuardedCluster]:
    guarded = GuardedCluster(cluster)
    try:
        guarded.start()
        yield guarded
    finally:
        cluster.kill()
        guarded.doors.close()
