"""Each state of disk and ZooKeeper has one outcome for a starting node."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.zookeeper.discovery.worlds import ME, empty, member, roster, running
from zookeeper.discovery.roster import MEMBERS_MAX, Presence, Roster, View
from zookeeper.discovery.starting import (
    UNNAMED_DELAYS,
    Decision,
    FoundCluster,
    JoinCluster,
    Refuse,
    StartingNode,
    Wait,
    decide,
)

THREE = roster(1, 2, 3)
GENERATED = roster(1001, 1002, 1003)
LEADER = running(2, leads=True)


def new(node_id: int | None, at: int | None = None) -> StartingNode:
    """`at` is the node whose address it advertises."""
    own = replace(member(at or node_id, "new"), is_generated=node_id is None)
    return StartingNode(Presence(ME, node_id, "new", None), own, Roster("fresh"))


def back(node_id: int, known: Roster = THREE) -> StartingNode:
    return StartingNode(Presence(ME, node_id, f"d{node_id}", "old"), member(node_id, f"d{node_id}"), known)


def told(decision: Decision) -> str:
    match decision:
        case FoundCluster():
            roster = decision.roster
            return f"found {roster.cluster_id} as {decision.node_id} over {roster.replaces} after {decision.delays}"
        case JoinCluster():
            return f"join {decision.roster.cluster_id} as {decision.node_id}"
        case Wait():
            return f"wait for {decision.reason}"
        case Refuse():
            return f"refuse after {decision.delays}: {decision.reason}"


KAFKA = "refuse after 0: it holds an Apache Kafka cluster. To keep its data: `barnabas migrate zookeeper`"
ROWS = {
    "the first node": (new(1), View(), "found fresh as 1 over None after 1"),
    "the first node, with id 0": (new(0), View(), "found fresh as 0 over None"),
    "the first node, without an id": (new(None), View(), "found fresh as 1001"),
    "an id above those of waiting nodes": (new(None), View(None, [empty(1001)]), "found fresh as 1002"),
    "two first nodes: the write decides": (new(1), View(None, [empty(2)]), "found fresh as 1"),
    "the loser of that write": (new(1), View(roster(2), [replace(empty(2), directory="d2")]), "wait for a leader"),
    "the answer to its write was lost": (
        new(1),
        View(Roster("fresh", voters={1: "new"})),
        "found fresh as 1 over None after 0",
    ),
    "the founder's session has expired": (new(1), View(roster(2)), "wait for a leader of cluster old (voters: 2)"),
    "the founder has crashed before it formatted": (new(2), View(roster(2)), "found fresh as 2 over old after 1"),
    "a further node": (new(4), View(THREE, [LEADER]), "join old as 4"),
    "a further node without an id": (new(None), View(GENERATED, [running(1002, leads=True)]), "join old as 1004"),
    "the leader may be dead": (new(4), View(THREE, [running(2, leads=True, answers=False)]), "wait for a leader"),
    "only a follower answers": (new(4), View(THREE, [running(2)]), "wait for a leader"),
    "a leader of another cluster": (new(4), View(THREE, [replace(LEADER, cluster_id="x")]), "wait for a leader"),
    "one voter has lost its disk": (new(1), View(THREE, [LEADER, running(3)]), "join old as 1"),
    "the same without an id": (new(None, at=1001), View(GENERATED, [running(1002, leads=True)]), "join old as 1001"),
    "the same at an IP address of a container": (
        new(None, at=1001)._replace(has_lasting_address=False),
        View(GENERATED, [running(1002, leads=True)]),
        "join old as 1004",
    ),
    "two voters have lost their disks": (new(1), View(THREE, [empty(2), running(3)]), "wait for a leader"),
    "two have, and the third is away": (new(1), View(THREE, [empty(2)]), "wait for a leader"),
    "all have": (new(1), View(THREE, [empty(2), empty(3)]), "found fresh as 1 over old after 1"),
    "all have, and a broker still runs": (
        new(1),
        View(THREE, [empty(2), empty(3), running(4)]),
        "wait for node 4 to stop",
    ),
    "all have, but a session with an old disk is left": (
        new(1),
        View(THREE, [empty(2), empty(3), running(3, answers=False)]),
        "wait for a leader",
    ),
    "all may have, and have no ids": (
        new(None),
        View(GENERATED, [empty(None, token="a"), empty(None, token="b")]),
        f"found fresh as 1004 over old after {UNNAMED_DELAYS}",
    ),
    "the founder does not show its new id yet": (
        new(None),
        View(roster(1001), [replace(empty(None), directory="d1001")]),
        "wait for a leader",
    ),
    "too few without ids": (new(None), View(GENERATED, [empty(None)]), "wait for a leader"),
    "no id stands in for a written one": (new(None), View(roster(1)), "wait for a leader"),
    "the voters are unknown": (new(1), View(roster()), "wait for a leader of cluster old (voters: unknown)"),
    "ZooKeeper is emptied, and a node has shown itself": (new(4), View(None, [running(2)]), "wait for nodes with data"),
    "Apache Kafka": (new(1), View(has_kafka=True, shown_id="theirs"), KAFKA),
    "Apache Kafka beside a roster": (new(4), View(THREE, [LEADER], has_kafka=True, shown_id="theirs"), KAFKA),
    "the bridge has lost its mark": (new(4), View(THREE, [LEADER], has_kafka=True, shown_id="old"), "join old as 4"),
    "the bridge of another cluster": (
        new(1),
        View(shown_id="theirs"),
        "refuse after 1: a bridge has registered cluster theirs",
    ),
    "the id is taken": (new(2), View(THREE, [LEADER]), "refuse after 0: another process is running as node 2"),
    "the id may be taken": (new(1), View(THREE, [running(1, answers=False), LEADER]), "wait for the session"),
    "two empty nodes with one id: one ends": (new(1), View(None, [empty(1, token="z")]), "refuse after 0: another"),
    "and the other waits for that": (new(1), View(None, [empty(1, token="a")]), "wait for the session"),
    "a restart": (back(1), View(THREE), "join old as 1"),
    "a restart after a kill": (back(1), View(THREE, [running(1, leads=True)]), "join old as 1"),
    "a restart, and ZooKeeper is emptied": (back(1), View(), "join old as 1"),
    "a restart beside an empty node with its id": (back(1), View(THREE, [empty(1, token="z")]), "join old as 1"),
    "an old disk beside the running new one": (back(1), View(THREE, [running(1, disk="e")]), "refuse after 0: another"),
    "a disk that the quorum has given up": (
        back(1),
        View(roster(3, abandoned=("d1", "d2"))),
        "refuse after 0: this disk was removed from the quorum",
    ),
    "two clusters with one chroot": (
        back(1),
        View(roster(1, cluster_id="x")),
        "refuse after 0: it belongs to cluster x",
    ),
    "a replaced cluster": (
        back(4),
        View(roster(1, cluster_id="x", replaces="old")),
        "refuse after 0: cluster x has replaced cluster old",
    ),
    "data, and Apache Kafka": (back(1), View(has_kafka=True, shown_id="theirs"), KAFKA),
    "data, and its own bridge": (back(1), View(shown_id="old"), "join old as 1"),
}


@pytest.mark.parametrize("name", ROWS)
def test_each_state_has_the_expected_outcome(name: str) -> None:
    own, view, expected = ROWS[name]
    assert told(decide(own, view)).startswith(expected)


def test_a_founder_is_the_only_voter_and_member() -> None:
    decision = decide(new(1), View(THREE, [empty(2), empty(3)]))
    assert isinstance(decision, FoundCluster)
    assert (decision.roster.voters, decision.roster.members) == ({1: "new"}, {1: new(1).member})


def test_a_restart_leaves_its_address_and_restores_the_others() -> None:
    own = back(1)._replace(member=member(9, "d1"))
    assert decide(own, View()) == JoinCluster(1, replace(THREE, members={**THREE.members, 1: member(9, "d1")}))


def test_a_full_roster_forgets_absent_nodes_without_a_vote() -> None:
    full = THREE
    for node_id in range(4, MEMBERS_MAX + 3):
        full = full.with_member(node_id, member(node_id, "d"), present=[4])
    assert len(full.members) == MEMBERS_MAX
    assert sorted(full.members)[:5] == [1, 2, 3, 4, 7]
