"""Decides a running node's next step, based on the node's role in the quorum and the contents of ZooKeeper. Does no
I/O.

The decisions cover two unusual situations.

In the first situation, ZooKeeper loses its data while the running cluster cannot reach it. A node with an empty disk
then sees no cluster in ZooKeeper, and creates a second cluster. If the original cluster reconnects within ten minutes,
the second cluster's nodes stop, and keep their data. If it reconnects later, both clusters keep running.

In the second situation, two of three voters come back with empty disks, so no leader can be elected. After 10 s, the
third voter makes itself the only voter. Any metadata changes that are missing from this voter's log are lost. If a
broker has already applied a lost change, the broker stops. After a restart, the broker uses the remaining voter's
metadata. If a topic is not in this metadata, the broker marks that topic's logs as stray.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from zookeeper.discovery.roster import ABANDONED_MAX, Member, Presence, Roster, View, lost_voters
from zookeeper.discovery.starting import is_taken, why_abandoned, why_not_beside, why_not_here

LEADERLESS_S: Final = 10.0
"""How long a node waits for Raft to elect a leader, before it concludes that no election can succeed."""
YOUNG_MS: Final = 10 * 60_000
"""The age up to which a mistakenly created cluster gives way to the original cluster.

Suppose that ZooKeeper loses its data while a cluster cannot reach it. A node with an empty disk then creates a second
cluster at the same ZooKeeper path. If the original cluster reconnects before the second cluster reaches this age, the
second cluster stops.
"""


class NodeState(NamedTuple):
    node_id: int
    presence: Presence
    member: Member
    known: Roster
    """The last known member list of this node's own cluster."""
    voters: Mapping[int, str]
    """The directory id of each voter, by node id, according to this node's metadata log."""
    highest_id: int
    """The highest broker id in this node's metadata."""
    leaderless_s: float
    was_listed: bool
    """Whether this process has ever found its own cluster's member list in ZooKeeper."""
    now_ms: int


class KeepRoster(NamedTuple):
    """The decision to store the member list `roster` in ZooKeeper, unless ZooKeeper already has that list.

    `lost` is normally empty. If all other voters have lost their disks, `lost` maps their node ids to their old
    directory ids. This node then makes itself the only voter.
    """

    roster: Roster
    lost: Mapping[int, str] = {}


class StandAside(NamedTuple):
    """The decision to write nothing to ZooKeeper, because another cluster uses the same ZooKeeper path.

    The node keeps running with the last known addresses of its peers.
    """

    reason: str


class Stop(NamedTuple):
    reason: str


type Step = KeepRoster | StandAside | Stop


def next_action(own: NodeState, view: View) -> Step:
    cluster_id, roster = own.known.cluster_id, view.roster
    if roster is None:
        return (
            StandAside(why_not_beside(view))
            if is_taken(view, cluster_id)
            else KeepRoster(_update_roster(own, view, _restore_roster(own)))
        )
    if roster.cluster_id != cluster_id:
        return _beside_other(own, view, roster)
    if own.presence.directory in roster.abandoned:
        return Stop(why_abandoned())
    roster = _update_roster(own, view, roster)
    lost = _lost_majority(own, view, roster)
    abandoned = tuple(dict.fromkeys([*roster.abandoned, *lost.values()]))[-ABANDONED_MAX:]
    return KeepRoster(replace(roster, abandoned=abandoned), lost)


def _restore_roster(own: NodeState) -> Roster:
    return replace(own.known, voters=own.voters or own.known.voters)


def _update_roster(own: NodeState, view: View, roster: Roster) -> Roster:
    if own.voters and (own.presence.leads or not roster.voters):
        roster = replace(roster, voters=own.voters)
    roster = replace(roster, highest_id=max(roster.highest_id, own.highest_id))
    return roster.with_member(own.node_id, own.member, view.present)


def _beside_other(own: NodeState, view: View, theirs: Roster) -> Step:
    """Decides what a running node does if ZooKeeper holds the member list of a different cluster.

    For example, ZooKeeper loses its data while this node's cluster cannot reach it. A node with an empty disk then sees
    no cluster in ZooKeeper, and creates a new cluster by mistake.
    """
    ours = own.known
    is_mistake = own.was_listed and max(ours.founded_ms, own.now_ms - YOUNG_MS) < theirs.founded_ms
    if is_mistake and own.presence.leads:
        return KeepRoster(_update_roster(own, view, replace(_restore_roster(own), replaces=theirs.cluster_id)))
    reason = why_not_here(ours.cluster_id, theirs)
    may_return = is_mistake and own.leaderless_s < LEADERLESS_S
    return Stop(reason) if theirs.replaces == ours.cluster_id and not may_return else StandAside(reason)


def _lost_majority(own: NodeState, view: View, roster: Roster) -> dict[int, str]:
    """Checks whether this node is the only voter that still has its data.

    If so, returns the old directory ids of the other voters, by node id. Otherwise returns an empty dict. The result is
    also empty unless the quorum has been without a leader for at least `LEADERLESS_S`.

    The metadata log and ZooKeeper each have a list of the voters. Either list may be outdated, so the check must
    succeed for both lists.
    """
    is_voter = own.voters.get(own.node_id) == own.presence.directory
    if not is_voter or own.leaderless_s < LEADERLESS_S or any(each.leads for each in view.others):
        return {}
    for voters in (roster.voters, own.voters):
        others = {each: directory for each, directory in voters.items() if directory != own.presence.directory}
        if lost_voters(others, view.others) != others:
            return {}
    return others
