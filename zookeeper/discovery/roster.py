"""The znodes that let nodes find one another. Their paths are relative to the ZooKeeper chroot:

    /barnabas/cluster        the Roster; it changes only by conditional writes
    /barnabas/nodes/TOKEN    the Presence of one process; ephemeral

The `Roster` lists the cluster's id, voters and members. A `Presence` announces one live process, and TOKEN is that
process's random id. Cluster and directory ids are strings, as in meta.properties.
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

If the list grows longer, members that are neither running nor voters are dropped. A dropped member adds itself again
when it starts.
"""
ABANDONED_MAX: Final = 64


class Member(Struct, frozen=True):
    directory: str
    """The id of the node's metadata log directory."""
    controller: Address
    advertised: Address
    """The advertised address of the node's inter-broker listener."""
    direct: Address
    """A fallback address of the node's inter-broker listener, used if `advertised` is unreachable.

    It has the host of the controller listener, and the port of the inter-broker listener.
    """
    is_generated: bool = False
    """Whether the node got its id through ZooKeeper, rather than from the node's configuration."""


class Roster(Struct, frozen=True):
    cluster_id: str
    founded_ms: int = 0
    replaces: str | None = None
    """The id of the cluster that used this ZooKeeper path before the current cluster, if any."""
    voters: Mapping[int, str] = {}
    """The directory id of each voter, by node id, as the quorum leader last wrote them to ZooKeeper.

    Empty while the voters are unknown.
    """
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
    """The id of the node's metadata log directory. If the disk is still empty, the directory will get this id when it
    is formatted.
    """
    cluster_id: str | None
    """The id of the cluster that the node's data belongs to; None if its disk is empty."""
    is_running: bool = False
    leads: bool = False
    seen: tuple[str, ...] = ()
    """The tokens of the other starting processes that this process has seen in ZooKeeper.

    A token is a random id that a process chooses when it starts. Processes use this field to prove to each other that
    they are alive. A znode alone is no proof, because it outlives a killed process for a while. But if process A finds
    its own token in the `seen` of process B, then B was still alive after A had started.
    """


class View(NamedTuple):
    """What one poll found in ZooKeeper: the cluster's member list, the other live Barnabas processes, and Apache
    Kafka's znodes.
    """

    roster: Roster | None = None
    others: Sequence[Presence] = ()
    has_kafka: bool = False
    """Whether Apache Kafka has brokers or metadata in this ZooKeeper path."""
    shown_id: str | None = None
    """The cluster id in /cluster/id.

    It was written either by Apache Kafka, or by Barnabas's ZooKeeper bridge, which mirrors the cluster's metadata for
    old tools.
    """

    @property
    def waiting(self) -> tuple[str, ...]:
        return tuple(sorted(each.token for each in self.others if not each.is_running))

    @property
    def present(self) -> set[int | None]:
        return {each.node_id for each in self.others}


def lost_voters(voters: Mapping[int, str], present: Sequence[Presence]) -> dict[int, str]:
    """Returns the voters that have lost their disks, as a map from node id to the lost directory id.

    A voter's disk counts as lost if the node is running again with a different directory id. A voter that is not
    running may still have its disk, so such a voter is not included.
    """
    ids, directories = {each.node_id for each in present}, {each.directory for each in present}
    return {voter: directory for voter, directory in voters.items() if voter in ids and directory not in directories}
