"""Collects the state of a cluster for the rules in `client/availability/rules.py`.

Every command and HTTP route that says whether a node can stop goes through `collect`. Each caller passes a
`ClusterSource`, which only fetches the data. The commands fetch it with Kafka's admin API
(`client/availability/admin_source.py`). The `/can-stop` route uses its node's own metadata and connections
(`broker/web/can_stop.py`).

A node or a replica counts as available only if current data shows that it works. The metadata is not enough, because a
node stays in the ISRs for a while after it has died. So the check also watches which nodes are really running. That
takes one second, or up to five if a node is down. Apache Kafka has no counterpart.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence, Set
from typing import NamedTuple, Protocol

from client.availability.faulty_nodes import find_faulty_brokers, find_faulty_voters
from client.availability.rules import (
    UNKNOWN,
    Allowances,
    Liveness,
    LivenessMonitor,
    Obstacle,
    PartitionState,
    find_obstacles,
)
from client.log_dirs import Directory
from common.process_layout import folder_of
from protocol.extensions.node_health import HealthReport
from protocol.ids import TopicPartition
from protocol.messages.describe_quorum import DescribeQuorumResponse

IsCompanion = Callable[[int, int, Collection[str]], bool]
"""A function `(node, other, paths)` that says whether two nodes run in one system service, and so stop together.

`paths` are the log directories of `other`.
"""


class RegisteredBroker(NamedTuple):
    host: str | None
    is_serving: bool


class QuorumSource(Protocol):
    async def describe_quorum(self) -> DescribeQuorumResponse.PartitionData | None:
        """Returns the state of the controller quorum, or None for a cluster with ZooKeeper.

        On a timeout, each implementation raises its own type of error.
        """
        ...

    async def pause(self) -> None: ...


class ClusterSource(QuorumSource, Protocol):
    async def brokers(self) -> Mapping[int, RegisteredBroker]: ...

    async def directories(self, brokers: Set[int]) -> Mapping[int, Sequence[Directory]]:
        """Returns the log directories of the `brokers`, by broker id. Brokers that do not respond are left out.

        If a broker has a full or offline directory, each of its directories must come with its list of replicas. For
        any other broker, an implementation may leave these lists empty.
        """
        ...

    async def health(self, brokers: Set[int]) -> Mapping[int, HealthReport]:
        """Returns the health reports of `brokers`, by broker id. Brokers that do not respond are left out.

        The report is empty for Apache Kafka.
        """
        ...

    async def partitions(self) -> Sequence[PartitionState]:
        """Returns all partitions, from metadata that is at least as recent as the last `describe_quorum` result."""
        ...


class ClusterState(NamedTuple):
    stopping: frozenset[int]
    """The nodes that will stop: the ones that the user named, and any others that run in the same system service."""
    liveness: Liveness | None
    brokers: Mapping[int, RegisteredBroker]
    directories: Mapping[int, Sequence[Directory]]
    partitions: Sequence[PartitionState]
    health: Mapping[int, HealthReport] = {}
    """The health reports of the brokers that keep running."""

    def known_nodes(self) -> set[int]:
        known = set(self.brokers).union(*(each.replicas for each in self.partitions))
        return known if self.liveness is None else known | self.liveness.voters | self.liveness.observers

    def obstacles(self, allowances: Allowances) -> list[Obstacle]:
        down = {node: self._why_down(node) for node in self.known_nodes() - self.directories.keys()}
        down |= find_faulty_brokers(self.health)
        liveness = self.liveness
        if liveness is not None:
            liveness = liveness._replace(faulty=find_faulty_voters(self.health))
        found = find_obstacles(self.stopping, self._with_disks(), down, liveness, allowances)
        if hidden := self.hidden_topics():
            reason = (
                f"{len(hidden)} of the topics cannot be checked: this user lacks Describe, or they were just deleted"
            )
            found.append(Obstacle(UNKNOWN, reason))
        return found

    def hidden_topics(self) -> set[str]:
        """Returns the topics that the user has no permission to describe.

        They are recognized because they have replicas on disk, but are missing from the metadata.
        """
        stored = {name.topic for own in self.directories.values() for each in own for name in each.sizes}
        return stored - {each.topic for each in self.partitions}

    def _why_down(self, node: int) -> str:
        if node not in self.brokers:
            return "down or unregistered"
        if self.liveness is None or node not in self.liveness.running:
            return "down"
        return "does not respond" if self.brokers[node].is_serving else "starting or stopping"

    def _with_disks(self) -> Sequence[PartitionState]:
        """Returns the partitions' states, with disk problems added.

        If a replica is in a full or offline log directory, its broker is listed in the partition's `unwritable` field.
        The ISR does not reveal these problems, because it may still list such a replica.
        """
        unhealthy = {
            node: own for node, own in self.directories.items() if any(one.is_full or one.error for one in own)
        }
        if not unhealthy:
            return self.partitions
        found = []
        for each in self.partitions:
            name = TopicPartition(each.topic, each.partition)
            reasons = {node: _why_unwritable(name, unhealthy[node]) for node in each.replicas if node in unhealthy}
            found.append(each._replace(unwritable={node: reason for node, reason in reasons.items() if reason}))
        return found


async def observe_liveness(source: QuorumSource, expected: Collection[int] = ()) -> Liveness | None:
    """Returns the nodes that are running now, or None for a cluster with ZooKeeper.

    This takes about one second. It takes five seconds if a voter or an `expected` node is down.
    """
    monitor = LivenessMonitor()
    while (quorum := await source.describe_quorum()) is not None:
        if (liveness := monitor.observe(quorum, expected)) is not None:
            return liveness
        await source.pause()
    return None


async def collect(source: ClusterSource, nodes: Set[int], is_companion: IsCompanion) -> ClusterState:
    """Collects the cluster state that is needed to check whether the `nodes` can stop."""
    liveness = await observe_liveness(source, _serving(await source.brokers()) - nodes)
    brokers = await source.brokers()
    # The liveness of the stopping nodes was not awaited.
    running = _serving(brokers) if liveness is None else _serving(brokers) & (liveness.running | nodes)
    directories = await source.directories(running)
    companions = {
        other
        for other, own in directories.items()
        for node in nodes
        if _may_share_host(node, other, brokers) and is_companion(node, other, [each.path for each in own])
    }
    companions |= {
        other
        for other in brokers.keys() - directories.keys()
        for node in nodes & brokers.keys() & directories.keys()
        if _may_share_host(node, other, brokers) and _may_be_companion(node, other, directories[node], is_companion)
    }
    stopping = frozenset(nodes | companions)
    # A broker whose disk hangs has stopped fetching metadata, but can still say why.
    lagging = _serving(brokers) - running
    health = await source.health((directories.keys() | lagging) - stopping)
    directories = {node: own for node, own in directories.items() if node in health or node in stopping}
    return ClusterState(stopping, liveness, brokers, directories, await source.partitions(), health)


def _serving(brokers: Mapping[int, RegisteredBroker]) -> set[int]:
    return {node for node, each in brokers.items() if each.is_serving}


def _may_share_host(node: int, other: int, brokers: Mapping[int, RegisteredBroker]) -> bool:
    return len({brokers[each].host for each in (node, other) if each in brokers} - {None}) <= 1


def _may_be_companion(node: int, silent: int, own: Sequence[Directory], is_companion: IsCompanion) -> bool:
    """Whether the unresponsive broker `silent` might share a system service with `node`, and so stop with it.

    `silent` may just be restarting, and the quorum may still need its vote. So it matters whether stopping `node` also
    stops `silent`.

    `is_companion` needs the ids of the two nodes, and the log directories of one node. `silent` cannot be asked for its
    directories. So this function passes the directories of `node` (the argument `own`), and the result is only a guess.
    """
    return is_companion(silent, node, [each.path for each in own] or [folder_of(".", node)])


def _why_unwritable(name: TopicPartition, directories: Sequence[Directory]) -> str | None:
    """Returns why a broker cannot write to its replica of a partition: `disk full` or `log directory offline`.

    Returns None if the broker can write. `directories` are the broker's log directories.

    The replica may be missing from all `directories`, and the cause is then inferred:

    - If a directory is offline, the replica is assumed to be in it, because an offline directory lists no replicas.
    - Otherwise, the disk is assumed to have been too full to create the replica.
    """
    holding = [each for each in directories if name in each.sizes and not each.error]
    if any(not each.is_full for each in holding):
        return None
    return "disk full" if holding or not any(each.error for each in directories) else "log directory offline"
