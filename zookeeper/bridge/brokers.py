"""The znodes in which the ZooKeeper bridge publishes the cluster id, the live brokers and the controller.

    /cluster/id         {"version":"1","id":"..."}
    /brokers/ids/1      {"listener_security_protocol_map":{"PLAINTEXT":"PLAINTEXT"},"endpoints":["PLAINTEXT://host:9092"],
                         "jmx_port":-1,"host":"host","timestamp":"...","port":9092,"version":4}
    /controller         {"version":1,"brokerid":1,"timestamp":"..."}
    /controller_epoch   a counter that rises whenever a bridge becomes active

The broker and controller znodes are ephemeral, as Kafka's were. So they disappear when the bridge stops, and no tool
reads an outdated list. /controller names the quorum leader if that node is also a broker. Otherwise /controller names a
live broker, and keeps naming the same broker for as long as possible.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final

from client.client import Node
from zookeeper.bridge.plan import Snapshot
from zookeeper.bridge.tree import BRIDGE, SEEN, Tree, content, remove_recursively, write_if_changed
from zookeeper.migration.kazoo_client import Change
from zookeeper.migration.znodes.cluster import BROKERS, CLUSTER_ID, CONTROLLER
from zookeeper.migration.znodes.content import write_object

PLAINTEXT: Final = "PLAINTEXT"
FOLDERS: Final = (
    "/barnabas",
    BRIDGE,
    SEEN,
    "/admin",
    "/admin/delete_topics",
    "/brokers",
    BROKERS,
    "/brokers/seqid",
    "/brokers/topics",
    "/cluster",
    "/config",
    "/config/brokers",
    "/config/changes",
    "/config/clients",
    "/config/ips",
    "/config/topics",
    "/config/users",
    "/consumers",
    "/isr_change_notification",
    "/latest_producer_id_block",
    "/log_dir_event_notification",
)
"""The znodes that Kafka's tools and the bridge expect to exist."""


def why_not_here(cluster_id: str, tree: Tree, session: int) -> str | None:
    """Returns why the bridge must not write to this ZooKeeper, or None if it may.

    The caller must first read these znodes into `tree`, if they exist: the cluster id, the brokers, the controller, the
    topics, and the bridge's marker.
    """
    found = content(node.data).get("id") if (node := tree.get(CLUSTER_ID)) else None
    if found is not None and found != cluster_id:
        return f"it belongs to another cluster: {found}, but the brokers belong to {cluster_id}"
    for name in tree.children(BROKERS):
        if _is_foreign(tree, f"{BROKERS}/{name}", session):
            return f"broker {name} of Apache Kafka is registered there"
    if _is_foreign(tree, CONTROLLER, session):
        return "a controller of Apache Kafka is registered there"
    if BRIDGE not in tree and (found is not None or [*tree.children("/brokers/topics")]):
        return "it has cluster metadata that was not written by a bridge"
    return None


def _is_foreign(tree: Tree, path: str, session: int) -> bool:
    node = tree.get(path)
    return node is not None and node.owner != session


def plan_brokers(cluster: Snapshot, tree: Tree, protocol: str, now_ms: int) -> Iterator[Change]:
    """Yields the changes that bring the znodes of the cluster id, the brokers and the controller up to date.

    Each broker's znode lists the address at which the bridge itself reaches that broker. `protocol` is the security
    protocol of these addresses.
    """
    yield from write_if_changed(tree, CLUSTER_ID, write_object({"version": "1", "id": cluster.cluster_id}))
    for name in [*tree.children(BROKERS)]:
        if not name.isdecimal() or int(name) not in cluster.brokers:
            yield from remove_recursively(tree, f"{BROKERS}/{name}")
    for number, broker in cluster.brokers.items():
        yield from _write_with_timestamp(tree, f"{BROKERS}/{number}", _registration(broker, protocol), now_ms)
    controller = _controller(cluster, tree)
    if controller is None:
        yield from remove_recursively(tree, CONTROLLER)
    else:
        yield from _write_with_timestamp(tree, CONTROLLER, {"version": 1, "brokerid": controller}, now_ms)


def _controller(cluster: Snapshot, tree: Tree) -> int | None:
    """Returns the id of the broker to publish in /controller, or None if there is no broker.

    This is the quorum leader, if the leader is also a broker. Otherwise the broker that /controller already names is
    kept if possible. Failing that, the broker with the lowest id is chosen.
    """
    if cluster.controller in cluster.brokers:
        return cluster.controller
    node = tree.get(CONTROLLER)
    there = None if node is None else content(node.data).get("brokerid")
    return there if there in cluster.brokers else min(cluster.brokers, default=None)


def _registration(broker: Node, protocol: str) -> dict[str, Any]:
    host, port = broker.address
    is_open = protocol == PLAINTEXT  # Tools use host and port only with plaintext.
    return {
        "listener_security_protocol_map": {protocol: protocol},
        "endpoints": [f"{protocol}://{broker.address}"],
        "jmx_port": -1,
        **({} if broker.rack is None else {"rack": broker.rack}),
        "host": host if is_open else None,
        "port": port if is_open else -1,
        "version": 4,
    }


def _write_with_timestamp(tree: Tree, path: str, value: dict[str, Any], now_ms: int) -> Iterator[Change]:
    """Yields a change that writes `value` with the current timestamp to an ephemeral znode.

    Yields nothing if the znode already has this value, whatever its timestamp.
    """
    node = tree.get(path)
    if node is None or {**content(node.data), "timestamp": None} != {**value, "timestamp": None}:
        data = write_object({**value, "timestamp": str(now_ms)})
        yield from write_if_changed(tree, path, data, is_ephemeral=True)
