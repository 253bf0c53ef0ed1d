"""Each broker's own view of a topic. A broker answers from its own metadata, which is stale if it lags or hung for a
while. So a test asks all brokers, or the one that it uses next."""

from __future__ import annotations

from collections.abc import Iterable

from protocol.messages.metadata import MetadataRequest, MetadataResponse
from tests.support import wire
from tests.support.cluster import Cluster, ClusterNode
from tests.support.waiting import wait_until

NO_LEADER = -1


def brokers_at(node: ClusterNode) -> dict[int, int]:
    """Returns the ports of all live brokers, according to this broker."""
    brokers = wire.ask(node.bootstrap, MetadataRequest(topics=[]), 9, MetadataResponse).brokers
    return {broker.node_id: broker.port for broker in brokers}


def partitions_at(node: ClusterNode, topic: str) -> list[MetadataResponse.MetadataResponsePartition]:
    """Returns the partitions according to this broker; none if it does not know the topic."""
    asked = [MetadataRequest.MetadataRequestTopic(name=topic)]
    request = MetadataRequest(topics=asked, allow_auto_topic_creation=False)
    [described] = wire.ask(node.bootstrap, request, 9, MetadataResponse).topics
    return sorted(described.partitions, key=lambda partition: partition.partition_index)


def in_sync(nodes: Iterable[ClusterNode], topic: str) -> list[set[int]]:
    """The in-sync replicas of each partition, where these brokers all say the same; nothing while they do not."""
    first, *others = ([set(each.isr_nodes) for each in partitions_at(node, topic)] for node in nodes)
    return first if all(other == first for other in others) else []


def leader_of(cluster: Cluster, topic: str, partition: int = 0) -> ClusterNode:
    """Returns the leader once all running brokers agree on it."""

    def agreed() -> ClusterNode | None:
        views = [partitions_at(node, topic) for node in cluster.running_brokers]
        leaders = {view[partition].leader_id if partition < len(view) else NO_LEADER for view in views}
        return cluster.nodes.get(leaders.pop()) if len(leaders) == 1 else None

    return wait_until(agreed, f"all know the leader of {topic}-{partition}")
