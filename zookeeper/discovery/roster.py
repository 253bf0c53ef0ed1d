"""The znodes by which nodes find one another, below the chroot:

    /barnabas/cluster        the Roster; it changes only by conditional writes
    /barnabas/nodes/TOKEN    the Presence of one process; ephemeral

Ids of clusters and directories are texts, as in meta.properties.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Final, NamedTuple

from msgspec import Struct
from msgspec.structs import replace

from client.addresses import Address

NODES: Final = "/barnabas/nodes"
MEMBERS_MAX: Final = 256
"""Beyond this, the roster forgets absent nodes without a vote. They add themselves again when they start."""
ABANDONED_MAX: Final = 64


class Member(Struct, frozen=True):
    directory: str
    """The id of its metadata directory."""
    controller: Address
    advertised: Address
    """The address of its inter-broker listener."""
    direct: Address
    """The same listener at the controller's host, for tools that cannot follow `advertised`."""
    is_generated: bool = False
    """Whether its id came from the roster, and not from its settings."""


class Roster(Struct, frozen=True):
    cluster_id: str
    founded_ms: int = 0
    replaces: str | None = None
    """The cluster that previously used this ZooKeeper path."""
    voters: Mapping[int, str] = {}
    """The directory of each voter, as the leader last wrote them. Empty while unknown."""
    members: Mapping[int, Member] = {}
    abandoned: tuple[str, ...] = ()
    """Directories of voters that the quorum has given up without their majority."""
    highest_id: int = -1

    def with_member(self, node_id: int, member: Member, present: Collection[int | None] = ()) -> Roster:
        members = {**self.members, node_id: member}
        absent = sorted(members.keys() - {node_id, *present, *self.voters})
        for each in absent[: max(0, len(members) - MEMBERS_MAX)]:
            del members[each]
        return replace(self, members=members, highest_id=max(self.highest_id, node_id))


class Presence(Struct, frozen=True):
    token: str
    """Random for each process."""
    node_id: int | None
    """None until the roster has given it one."""
    directory: str
    """The id of its metadata directory. An empty disk gets this one when it is formatted."""
    cluster_id: str | None
    """None for an empty disk."""
    is_running: bool = False
    leads: bool = False
    seen: tuple[str, ...] = ()
    """The tokens of waiting processes. A presence outlives a killed process, so only this acknowledgement proves
    liveness."""


class View(NamedTuple):
    """The content of a ZooKeeper, without the presence of this process."""

    roster: Roster | None = None
    others: Sequence[Presence] = ()
    has_kafka: bool = False
    """Whether Apache Kafka has brokers or metadata there."""
    shown_id: str | None = None
    """The cluster in /cluster/id: that of Apache Kafka, or of a bridge."""

    @property
    def waiting(self) -> tuple[str, ...]:
        return tuple(sorted(each.token for each in self.others if not each.is_running))

    @property
    def present(self) -> set[int | None]:
        return {each.node_id for each in self.others}


def lost_voters(voters: Mapping[int, str], present: Sequence[Presence]) -> dict[int, str]:
    """Returns the voters that have come back with another disk. An absent voter may still have its own."""
    ids, directories = {each.node_id for each in present}, {each.directory for each in present}
    return {voter: directory for voter, directory in voters.items() if voter in ids and directory not in directories}
