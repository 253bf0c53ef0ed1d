"""What there is to do: changes to the nodes in ZooKeeper, and what tools want of the cluster by way of them.

`topics.py`, `configs.py`, `elections.py` and `brokers.py` find it out, as pure functions of the cluster and the nodes
as they are. Where both sides have changed, they say which one counts.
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
    """The cluster at one moment."""

    cluster_id: str
    brokers: Mapping[int, Node]
    controller: int | None
    """The leader of the quorum, which need not be a broker."""
    topics: Mapping[str, Topic]
    reassignments: Mapping[TopicPartition, Reassignment] = {}
    configs: Mapping[str, Config] = {}
    """What is set, by the path of the node that has it in ZooKeeper. What is not known is missing."""
    knows_quotas: bool = False
    """Whether `configs` has all quotas that there are."""


class CreateTopic(NamedTuple):
    name: str
    assignment: Sequence[Sequence[int]]
    """The replicas of each partition; none where the node makes no sense."""
    config: Config


class AddPartitions(NamedTuple):
    name: str
    total: int
    assignment: Sequence[Sequence[int]]
    """The replicas of those that are new."""


class DeleteTopic(NamedTuple):
    name: str
    id: Uuid


class Reassign(NamedTuple):
    replicas: Mapping[TopicPartition, Sequence[int]]


class Elect(NamedTuple):
    partitions: Sequence[TopicPartition]


class Alter(NamedTuple):
    """Settings of whatever has its own in the node `path`."""

    path: str
    changes: Config
    deletions: Sequence[str]


Operation = CreateTopic | AddPartitions | DeleteTopic | Reassign | Elect | Alter


class AdminRequest(NamedTuple):
    """What a tool wants of the cluster, and the changes to the nodes that tell the tool what came of it."""

    request: Operation
    if_done: Sequence[Change] = ()
    if_refused: Sequence[Change] = ()


@dataclass(slots=True)
class Plan:
    changes: list[Change] = field(default_factory=list)
    requests: list[AdminRequest] = field(default_factory=list)
