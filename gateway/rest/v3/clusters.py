"""The API v3 calls that describe the cluster and its brokers."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from gateway.rest.callers import Call
from gateway.rest.v3.resources import Cluster, Handler, Resource, listed, one_of


def clusters(call: Call) -> Resource:
    cluster = Cluster(call)
    return cluster.listing("Cluster", [_cluster(call, cluster)])


def _cluster(call: Call, cluster: Cluster) -> Resource:
    controller = call.client.retry(call.client.fresh_view).controller_id
    return cluster.resource(
        "Cluster",
        (),
        controller=cluster.link("brokers", controller) if controller >= 0 else None,
        acls=cluster.link("acls"),
        brokers=cluster.link("brokers"),
        broker_configs=cluster.link("broker-configs"),
        consumer_groups=cluster.link("consumer-groups"),
        topics=cluster.link("topics"),
        partition_reassignments=cluster.link("topics", "-", "partitions", "-", "reassignment"),
    )


def brokers(call: Call, cluster: Cluster) -> Iterator[Resource]:
    for _, node in sorted(call.client.retry(call.client.fresh_view).nodes.items()):
        path = ("brokers", node.id)
        yield cluster.resource(
            "Broker",
            path,
            broker_id=node.id,
            host=node.address.host,
            port=node.address.port,
            rack=node.rack,
            configs=cluster.link(*path, "configs"),
            partition_replicas=cluster.link(*path, "partition-replicas"),
        )


broker: Final = one_of(brokers, broker_id="broker")

CALLS: Final[tuple[tuple[str, str, Handler], ...]] = (
    ("GET", "", _cluster),
    ("GET", "/brokers", listed("Broker", brokers)),
    ("GET", "/brokers/{broker}", broker),
)
