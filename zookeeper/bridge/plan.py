"""The result of planning one bridge iteration: the znodes to change, and the admin requests to send to the cluster on
behalf of old tools.

`topics.py`, `configs.py`, `elections.py` and `brokers.py` compute this plan as pure functions of the cluster's state
and the znodes. They also decide whether the cluster or ZooKeeper wins if both have changed.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from client.client import Node
from client.reassignments import Reassignment
from client.topics import Topic
from protocol.ids import TopicPartition, Uuid
from zookeeper.migration.kazoo_client import Change

Config = Mapping[str, str]


class Snapshot(NamedTuple):
    """The state of the cluster at one moment, for the bridge to copy into ZooKeeper."""

    cluster_id: str
    brokers: Mapping[int, Node]
    controller: int | None
    """The node id of the quorum's leader. That node need not be a broker."""
    topics: Mapping[str, Topic]
    reassignments: Mapping[TopicPartition, Reassignment] = {}
    configs: Mapping[str, Config] = {}
    """The dynamic settings and quotas, by the path of their znode.

    Resources whose settings have not been read are absent.
    """
    knows_quotas: bool = False
    """Whether the quotas have been read from the cluster, so that `configs` includes all of them."""


class CreateTopic(NamedTuple):
    name: str
    assignment: Sequence[Sequence[int]]
    """The replicas of each partition of the new topic. Empty if the topic's znode, which a ZooKeeper-based tool wrote,
    is invalid.
    """
    config: Config


class AddPartitions(NamedTuple):
    name: str
    total: int
    assignment: Sequence[Sequence[int]]
    """The replicas of the new partitions."""


class DeleteTopic(NamedTuple):
    name: str
    id: Uuid


class Reassign(NamedTuple):
    replicas: Mapping[TopicPartition, Sequence[int]]


class Elect(NamedTuple):
    partitions: Sequence[TopicPartition]


class Alter(NamedTuple):
    """A request to change the settings or quotas of the entity whose config znode is `path`."""

    path: str
    changes: Config
    deletions: Sequence[str]


Operation = CreateTopic | AddPartitions | DeleteTopic | Reassign | Elect | Alter


class AdminRequest(NamedTuple):
    """A request that an old tool has made through ZooKeeper, and that the bridge must send to the cluster.

    Afterwards the bridge tells the tool the outcome by changing znodes: it applies the changes in `if_done` on success,
    and those in `if_refused` on rejection.
    """

    request: Operation
    if_done: Sequence[Change] = ()
    if_refused: Sequence[Change] = ()


@dataclass(slots=True)
class Plan:
    changes: list[Change] = field(default_factory=list)
    requests: list[AdminRequest] = field(default_factory=list)
