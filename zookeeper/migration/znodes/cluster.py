"""The cluster-wide znodes: cluster id, controller epoch, live brokers, and the last block of producer ids.

    /cluster/id                    {"version":"1","id":"..."}
    /controller_epoch              5
    /controller                    {"version":2,"brokerid":1,"timestamp":"..."}     ephemeral
    /brokers/ids/1                 the broker's addresses                           ephemeral
    /latest_producer_id_block      {"version":1,"broker":1,"block_start":"1000","block_end":"1999"}
    /migration                     how far a migration by Kafka 3.4 to 3.9 has come

Counterpart: ClusterIdZNode, ControllerEpochZNode, ControllerZNode, BrokerIdsZNode, ProducerIdBlockZNode,
MigrationZNode.
"""

from __future__ import annotations

from typing import Final

from protocol.records.batch import NO_PRODUCER_ID
from zookeeper.migration.errors import MigrationError
from zookeeper.migration.tree import Tree
from zookeeper.migration.znodes.content import integer, read_object, text, unreadable, write_object

CLUSTER_ID: Final = "/cluster/id"
CONTROLLER: Final = "/controller"
CONTROLLER_EPOCH: Final = "/controller_epoch"
BROKERS: Final = "/brokers/ids"
PRODUCER_IDS: Final = "/latest_producer_id_block"
MIGRATION: Final = "/migration"
PRODUCER_IDS_AT_ONCE: Final = 1000


def read_cluster_id(tree: Tree) -> str:
    if CLUSTER_ID not in tree:
        raise MigrationError(
            "there is no cluster: /cluster/id is missing. Is the chroot right (HOST:PORT/CHROOT, as at the end of the "
            "brokers' zookeeper.connect)?"
        )
    return text(CLUSTER_ID, read_object(tree, CLUSTER_ID), "id")


def read_controller_epoch(tree: Tree) -> int:
    node = tree.get(CONTROLLER_EPOCH)
    try:
        return 0 if node is None else int(node.data)
    except ValueError:
        raise unreadable(CONTROLLER_EPOCH, "it is not a number") from None


def read_next_producer_id(tree: Tree) -> int:
    """Returns the first producer id of the next block, or NO_PRODUCER_ID if no block was ever allocated."""
    content = read_object(tree, PRODUCER_IDS)
    return integer(PRODUCER_IDS, content, "block_end") + 1 if content else NO_PRODUCER_ID


def producer_id_node(next_producer_id: int) -> bytes:
    """Returns the data for the znode /latest_producer_id_block. With this data, ZooKeeper-mode brokers allocate
    producer ids from `next_producer_id` on.
    """
    start = max(next_producer_id - PRODUCER_IDS_AT_ONCE, 0)
    end = next_producer_id - 1
    return write_object({"version": 1, "broker": 0, "block_start": str(start), "block_end": str(end)})
