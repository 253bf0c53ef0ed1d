"""The znodes by which nodes find one another, below the chroot:

    /barnabas/cluster        the Roster; it changes only by conditional writes
    /barnabas/nodes/TOKEN    the Presence of one process; ephemeral

The roster lists the cluster's id, voters and members. A presence announces one live process. Cluster and directory ids
are strings, as in meta.properties.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from client.addresses import Address

NODES: Final = "/barnabas/nodes"
MEMBERS_MAX: Final = 256
"""The size limit of the cluster's member list in ZooKeeper.

Above this size, members that are neither running nor voters are dropped from the list. They add themselves again when
they start.
"""
ABANDONED_MAX: Final = 64


class Member(Struct, frozen=True):
    directory: str
    """The id of the node's metadata log directory."""
    controller: Address
    advertised: Address
    """The advertised address of the node's inter-broker listener."""
    direct: Address
    """An alternative address of the node's inter-broker listener, for when `advertised` is unreachable. It combines the
    controller listener's host with the inter-broker port."""
    is_generated: bool = False
    """Whether the node's id was assigned through ZooKeeper, rather than set in its configuration."""


class Roster(Struct, frozen=True):
    cluster_id: str
    founded_ms: int = 0
    replaces: str | None = None
    """The id of the cluster that used this ZooKeeper path before this one, if any."""
    voters: Mapping[int, str] = {}
    """The directory id of each voter, by node id, as the leader last wrote them. Empty while unknown."""
    members: Mapping[int, Member] = {}
    abandoned: tuple[str, ...] = ()
    """The directory ids of voters that were declared lost and removed from the quorum by force.

    A node with such a directory refuses to run.
    """
    highest_id: int = -1

    def with_member(self, node_id: int, member: Member, present: Collection[int | None] = ()) -> Roster:
        members = {**self.members, node_id: member}
        absent = sorted(members.keys() - {node_id, *present, *self.voters})
        for each in absent[: max(0, len(members) - MEMBERS_MAX)]:
            del members[each]
        return replace(self, members=members, highest_id=max(self.highest_id, node_id))


class Presence(Struct, frozen=True):
    token: str
    """A random id that identifies this process."""
    node_id: int | None
    """The node's id, or None until one has been assigned through ZooKeeper."""
    directory: str
    """The id of the node's metadata log directory. An empty disk gets this id when it is formatted."""
    cluster_id: str | None
    """The id of the cluster that the node's data belongs to; None if its disk is empty."""
    is_running: bool = False
    leads: bool = False
    seen: tuple[str, ...] = ()
    """The tokens (random ids) of the other starting processes that this process has seen in ZooKeeper.

    This serves as a liveness check. A killed process's ephemeral znode remains for a while, so a znode does not prove
    that its process is alive. Process A knows that process B is alive only once A's token appears in B's `seen`.
    """


class View(NamedTuple):
    """What one poll found in ZooKeeper: the cluster's roster, the other processes, and signs of Apache Kafka."""

    roster: Roster | None = None
    others: Sequence[Presence] = ()
    has_kafka: bool = False
    """Whether Apache Kafka has brokers or metadata in this ZooKeeper path."""
    shown_id: str | None = None
    """The cluster id in /cluster/id, written by Apache Kafka or by a bridge."""

    @property
    def waiting(self) -> tuple[str, ...]:
        return tuple(sorted(each.token for each in self.others if not each.is_running))

    @property
    def present(self) -> set[int | None]:
        return {each.node_id for each in self.others}


def lost_voters(voters: Mapping[int, str], present: Sequence[Presence]) -> dict[int, str]:
    """Returns the voters that have lost their disks, as directory ids by node id.

    A voter has lost its disk if a running process has its node id, but none has its directory id. A voter that is not
    running is not included, since it may still have its disk.
    """
    ids, directories = {each.node_id for each in present}, {each.directory for each in present}
    return {voter: directory for voter, directory in voters.items() if voter in ids and directory not in directories}
