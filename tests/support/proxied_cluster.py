"""A cluster whose nodes are behind proxies (`node_proxies.py`): clients and brokers know no other way to a broker."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from tests.support.cluster import Cluster, ClusterNode
from tests.support.node_proxies import HOST, NodeProxies, NodeProxy


class GuardedCluster:
    def __init__(self, cluster: Cluster) -> None:
        """`cluster` is not started yet."""
        self.cluster = cluster
        self.proxies = NodeProxies()
        self._proxies: dict[int, NodeProxy] = {}
        for node in cluster.brokers:
            proxy = self._proxies[node.id] = self.proxies.proxy(node.port)
            node.extra["advertised.listeners"] = f"PLAINTEXT://{HOST}:{proxy.port}"

    @property
    def bootstrap(self) -> str:
        return ",".join(f"{HOST}:{proxy.port}" for proxy in self._proxies.values())

    def start(self) -> None:
        self.cluster.start()
        for proxy in self._proxies.values():
            proxy.open()

    def node_at(self, port: int) -> ClusterNode:
        """Returns the node that listens on this port, behind its proxy."""
        return next(node for node in self.cluster.brokers if node.port == port)

    def kill_node(self, node: ClusterNode) -> None:
        self._proxies[node.id].shut()  # first, so that a client that reconnects is refused
        node.kill()

    def start_node(self, node: ClusterNode) -> None:
        node.check_files()
        node.start()
        self._proxies[node.id].open()


@contextmanager
def guarded_cluster(cluster: Cluster) -> Iterator[GuardedCluster]:
    guarded = GuardedCluster(cluster)
    try:
        guarded.start()
        yield guarded
    finally:
        cluster.kill()
        guarded.proxies.close()
