"""Decides whether a starting node founds a cluster, joins one, waits, or refuses to start.

The decision depends on the node's disk and on the contents of ZooKeeper. A node refuses to start if its id is in use.
It also refuses if the ZooKeeper path belongs to Apache Kafka or another cluster.

A node without `broker.id` is assigned an id above `reserved.broker.max.id`. If such a node loses its disk, it is
recognized by its advertised address, and gets the same id again. This does not work if that address has changed, or is
a container's IP address.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from msgspec.structs import replace

from config.zookeeper import MIGRATION
from zookeeper.discovery.roster import Member, Presence, Roster, View, lost_voters

OWN_CHROOT: Final = "give this cluster a chroot of its own: zookeeper.connect=HOST:PORT/NAME"
UNNAMED_DELAYS: Final = 6
"""If a voter of the old cluster is missing, a node waits this many times as long before it creates a new cluster.

Normally a node creates a new cluster once all voters of the old cluster have come back with empty disks. Suppose that
one voter is still missing, and a node without an id has appeared with an empty disk. That node may be the missing
voter. But it may also be an additional node, while the real voter is down and still has its data. The longer wait gives
the real voter time to appear.
"""


class StartingNode(NamedTuple):
    presence: Presence
    member: Member
    known: Roster
    """The cluster's id and member list, as stored on this node's disk.

    If the disk is empty, this field has a new cluster id and no members. The node uses that id if it creates a new
    cluster.
    """
    first_id: int = 1001
    """The lowest node id that may be assigned automatically."""
    has_lasting_address: bool = True
    """Whether `member.advertised` identifies this broker across restarts.

    A container's IP address does not, because containers swap addresses.
    """


class FoundCluster(NamedTuple):
    """The decision to found a new cluster.

    The node writes the member list to ZooKeeper, formats its disk as the only voter, and starts.
    """

    node_id: int
    roster: Roster
    delays: int = 1
    """How long the node waits before it founds the cluster, as a multiple of the normal wait.

    Other nodes may still have the data of an existing cluster, and the wait gives those nodes time to appear in
    ZooKeeper. The wait starts over if a poll of ZooKeeper leads to a different decision.
    """


class JoinCluster(NamedTuple):
    """The decision to join an existing cluster.

    The node writes the updated member list to ZooKeeper, formats its disk as a non-voter if the disk is empty, and
    starts.
    """

    node_id: int
    roster: Roster


class Wait(NamedTuple):
    reason: str


class Refuse(NamedTuple):
    reason: str
    delays: int = 0


type Decision = FoundCluster | JoinCluster | Wait | Refuse


def decide(own: StartingNode, view: View) -> Decision:
    own = own._replace(presence=with_assigned_id(own, view))
    if own.presence.cluster_id is not None:
        return _with_data(own, view)
    # A bridge's znodes look like Kafka's metadata if its marker has been removed.
    if view.has_kafka and not any(each.is_running and each.cluster_id == view.shown_id for each in view.others):
        return Refuse(why_not_beside(view))
    conflict = _check_duplicate_id(own, view)
    if conflict is not None:
        return conflict
    return _without_roster(own, view) if view.roster is None else _with_roster(own, view, view.roster)


def with_assigned_id(own: StartingNode, view: View) -> Presence:
    """Returns the node's announcement for ZooKeeper (`Presence`), with the automatically assigned node id filled in.

    A node without `broker.id` looks for its own entry in the cluster's member list, and takes the id from there. It
    searches first by its directory id, and then by its advertised address. If there is no entry, the id stays None.
    """
    if own.presence.node_id is not None or view.roster is None:
        return own.presence
    members = view.roster.members.items()
    fitting = [each for each, member in members if member.directory == own.member.directory] or [
        each
        for each, member in members
        if own.has_lasting_address and member.is_generated and member.advertised == own.member.advertised
    ]
    return replace(own.presence, node_id=max(fitting, default=None))


def why_not_beside(view: View) -> str:
    if view.has_kafka:
        return f"it holds an Apache Kafka cluster. To keep its data: {MIGRATION}. For a new cluster, {OWN_CHROOT}"
    return f"a bridge has registered cluster {view.shown_id} there: {OWN_CHROOT}"


def why_not_here(cluster_id: str, theirs: Roster) -> str:
    if theirs.replaces == cluster_id:
        start = (
            f"cluster {theirs.cluster_id} has replaced cluster {cluster_id} there, but this node's data belongs to "
            "the old cluster"
        )
    else:
        start = f"it belongs to cluster {theirs.cluster_id}, and this node's data to cluster {cluster_id}"
    return f"{start}. To keep the data, {OWN_CHROOT}. To join the other cluster, start with empty directories"


def why_abandoned() -> str:
    return (
        "this disk was removed from the quorum when the node restarted with an empty disk. Start with that newer "
        "disk, or with empty directories"
    )


def is_taken(view: View, cluster_id: str) -> bool:
    """Whether this ZooKeeper path is used by Apache Kafka or by a Barnabas cluster other than `cluster_id`.

    Normally the Barnabas member list in ZooKeeper shows who uses the path. Call this if there is no such list. This
    function looks at Kafka's znodes instead, such as /cluster/id.
    """
    return view.shown_id != cluster_id and (view.has_kafka or view.shown_id is not None)


def _with_data(own: StartingNode, view: View) -> Decision:
    cluster_id, roster = own.known.cluster_id, view.roster or own.known
    if view.roster is None and is_taken(view, cluster_id):
        return Refuse(why_not_beside(view))
    if roster.cluster_id != cluster_id:
        return Refuse(why_not_here(cluster_id, roster))
    if own.presence.directory in roster.abandoned:
        return Refuse(why_abandoned())
    return _check_duplicate_id(own, view) or _join_cluster(own, view, roster)


def _check_duplicate_id(own: StartingNode, view: View) -> Wait | Refuse | None:
    me = own.presence
    for other in view.others:
        # The same directory means this node's previous process, since two processes cannot lock it.
        if me.node_id is None or other.node_id != me.node_id or other.directory == me.directory:
            continue
        if _rank(other) > _rank(me) and me.token in other.seen:
            cure = "advertised.listeners" if own.member.is_generated else "broker.id"
            return Refuse(f"another process is running as node {me.node_id}: give each node its own {cure}")
        if _rank(other) > _rank(me) or me.cluster_id is None:
            return Wait(f"the session of another process with id {me.node_id} to expire")
    return None


def _rank(presence: Presence) -> tuple[bool, bool, str]:
    """Returns a sort key that decides between two processes with the same node id.

    The process with the higher key keeps the id.
    """
    return presence.is_running, presence.cluster_id is not None, presence.token


def _without_roster(own: StartingNode, view: View) -> Decision:
    if any(each.cluster_id is not None for each in view.others):
        return Wait("nodes with data to write their cluster to ZooKeeper again")
    if view.shown_id is not None:
        return Refuse(why_not_beside(view), delays=1)
    return _found_cluster(own, view, None)


def _with_roster(own: StartingNode, view: View, roster: Roster) -> Decision:
    me = own.presence
    if me.node_id is not None and roster.voters == {me.node_id: me.directory}:
        return FoundCluster(me.node_id, roster, delays=0)  # The response to its own write was lost.
    with_data = [each for each in view.others if each.cluster_id == roster.cluster_id]
    if any(each.leads and me.token in each.seen for each in with_data):
        return _join_cluster(own, view, roster)
    everyone = [me, *view.others]
    missing = roster.voters.keys() - lost_voters(roster.voters, everyone).keys()
    if not roster.voters or (missing and not _may_be_unnamed(missing, roster, everyone)):
        voters = ", ".join(map(str, sorted(roster.voters))) or "unknown"
        return Wait(f"a leader of cluster {roster.cluster_id} (voters: {voters})")
    if with_data:
        running = ", ".join(sorted({str(each.node_id) for each in with_data}))
        return Wait(
            f"node {running} to stop. All voters of cluster {roster.cluster_id} have lost their disks: restore the "
            "disks, or stop the other nodes to start a new cluster"
        )
    return _found_cluster(own, view, roster)._replace(delays=UNNAMED_DELAYS if missing else 1)


def _may_be_unnamed(voters: set[int], roster: Roster, everyone: list[Presence]) -> bool:
    """Whether all of `voters` may be running already, although ZooKeeper shows no nodes with their ids.

    A voter without `broker.id` has an automatically assigned id. After a restart with an empty disk, the voter may no
    longer know that id. The voter then appears in ZooKeeper as a node without an id.
    """
    # A node that has just got its id does not show it yet, but the roster has its directory.
    by_directory = {member.directory: each for each, member in roster.members.items()}
    present = [by_directory.get(each.directory, each.node_id) for each in everyone]
    generated = {each for each, member in roster.members.items() if member.is_generated}
    return voters <= generated - set(present) and present.count(None) >= len(voters)


def _found_cluster(own: StartingNode, view: View, old: Roster | None) -> FoundCluster:
    new = replace(own.known, replaces=old and old.cluster_id, highest_id=-1 if old is None else old.highest_id)
    node_id, roster = _join_cluster(own, view, new)
    return FoundCluster(node_id, replace(roster, voters={node_id: own.presence.directory}))


def _join_cluster(own: StartingNode, view: View, roster: Roster) -> JoinCluster:
    node_id = own.presence.node_id
    if node_id is None:
        node_id = max(own.first_id, roster.highest_id + 1, *(each + 1 for each in view.present if each is not None))
    return JoinCluster(node_id, roster.with_member(node_id, own.member, view.present))
