"""Decides a running node's next step, from its role in the quorum and the contents of ZooKeeper.

This module does no I/O. The next two paragraphs describe the unusual situations that it handles.

A second cluster appears. ZooKeeper loses its data while the running cluster cannot reach it. A node with an empty disk
then finds no cluster in ZooKeeper, and founds a second one. If the original cluster reconnects within ten minutes, the
second cluster's nodes stop, and keep their data. If it reconnects later, both clusters keep running.

Two of three voters come back with empty disks, so no leader can be elected. After 10 s, the third voter makes itself
the only voter. Its log may lack the latest metadata changes, which are then lost. A broker that has already applied
those changes stops. After a restart, that broker uses the remaining voter's metadata, and marks any topics that are
missing from it as stray.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple, TypeAlias

from msgspec.structs import replace

from zookeeper.discovery.roster import ABANDONED_MAX, Member, Presence, Roster, View, lost_voters
from zookeeper.discovery.starting import is_taken, why_abandoned, why_not_beside, why_not_here

LEADERLESS_S: Final = 10.0
"""How long a node waits for Raft to elect a leader, before it concludes that no election can succeed."""
YOUNG_MS: Final = 10 * 60_000
"""The age up to which a new cluster shuts down if an older cluster returns to the same ZooKeeper path.

Such a new cluster is a mistake: a node with an empty disk founded it while the older cluster could not reach ZooKeeper.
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

    `lost` is normally empty. If all other voters have lost their disks, it maps their node ids to their old directory
    ids. This node then makes itself the only voter.
    """

    roster: Roster
    lost: Mapping[int, str] = {}


class StandAside(NamedTuple):
    """The decision to write nothing to ZooKeeper. The node keeps running with its peers' last known addresses."""

    reason: str


class Stop(NamedTuple):
    reason: str


Step: TypeAlias = KeepRoster | StandAside | Stop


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

    This can happen while our cluster cannot reach ZooKeeper: a node with an empty disk may then found a new cluster by
    mistake.
    """
    ours = own.known
    is_mistake = own.was_listed and max(ours.founded_ms, own.now_ms - YOUNG_MS) < theirs.founded_ms
    if is_mistake and own.presence.leads:
        return KeepRoster(_update_roster(own, view, replace(_restore_roster(own), replaces=theirs.cluster_id)))
    reason = why_not_here(ours.cluster_id, theirs)
    may_return = is_mistake and own.leaderless_s < LEADERLESS_S
    return Stop(reason) if theirs.replaces == ours.cluster_id and not may_return else StandAside(reason)


def _lost_majority(own: NodeState, view: View, roster: Roster) -> dict[int, str]:
    """Returns the other voters if all of them have lost their disks, and this node is the only voter with data.

    The result maps their node ids to their old directory ids. In any other situation, the result is empty.

    The metadata log and ZooKeeper each have a list of the voters, and either list may be outdated. So all other voters
    in both lists must have lost their disks.
    """
    is_voter = own.voters.get(own.node_id) == own.presence.directory
    if not is_voter or own.leaderless_s < LEADERLESS_S or any(each.leads for each in view.others):
        return {}
    for voters in (roster.voters, own.voters):
        others = {each: directory for each, directory in voters.items() if directory != own.presence.directory}
        if lost_voters(others, view.others) != others:
            return {}
    return others
