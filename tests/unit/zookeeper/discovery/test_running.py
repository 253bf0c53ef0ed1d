"""Each state of quorum and ZooKeeper has one outcome for a running node."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from tests.unit.zookeeper.discovery.worlds import empty, member, roster, running
from zookeeper.discovery.roster import View
from zookeeper.discovery.running import LEADERLESS_S, YOUNG_MS, KeepRoster, NodeState, StandAside, Step, next_action

THREE = roster(1, 2, 3, founded_ms=1000)
NOW_MS = 10 * YOUNG_MS
YOUNG = roster(4, cluster_id="x", founded_ms=NOW_MS - 1000)
IN_OUR_PLACE = replace(YOUNG, replaces="old")
BOTH_EMPTY = View(THREE, [empty(2), empty(3)])


def node(*, leads: bool = False, **changes: Any) -> NodeState:
    return NodeState(1, running(1, leads=leads), member(1, "d1"), THREE, THREE.voters, 3, 0.0, True, NOW_MS)._replace(
        **changes
    )


def alone(**changes: Any) -> NodeState:
    return node(leaderless_s=LEADERLESS_S, **changes)


def told(step: Step) -> str:
    if not isinstance(step, KeepRoster):
        return "aside" if isinstance(step, StandAside) else "stop"
    roster = step.roster
    assert set(step.lost.values()) == set(roster.abandoned)
    over = f" over {roster.replaces}" if roster.replaces else ""
    without = f" without {[*step.lost]}" if step.lost else ""
    return f"keep {roster.cluster_id} {[*roster.voters]}{over}{without}"


ROWS = {
    "all is well": (node(), View(THREE), "keep old [1, 2, 3]"),
    "the leader writes the voters": (node(leads=True, voters={1: "d1"}), View(THREE), "keep old [1]"),
    "a follower does not": (node(voters={1: "d1"}), View(THREE), "keep old [1, 2, 3]"),
    "ZooKeeper is emptied": (node(known=roster(1)), View(), "keep old [1, 2, 3]"),
    "the same before the log has come": (node(voters={}), View(), "keep old [1, 2, 3]"),
    "Apache Kafka has taken the place": (node(), View(has_kafka=True, shown_id="theirs"), "aside"),
    "an empty node has: the leader takes it back": (node(leads=True), View(YOUNG), "keep old [1, 2, 3] over x"),
    "a follower leaves that to the leader": (node(), View(IN_OUR_PLACE), "aside"),
    "the other cluster is no longer young": (node(leads=True, now_ms=NOW_MS + YOUNG_MS), View(YOUNG), "aside"),
    "the place was never ours": (node(leads=True, was_listed=False), View(YOUNG), "aside"),
    "an older cluster has the place": (node(leads=True), View(replace(YOUNG, founded_ms=1)), "aside"),
    "an older cluster has taken it back": (node(leads=True), View(replace(IN_OUR_PLACE, founded_ms=1)), "stop"),
    "the founder slept until it was replaced": (node(leads=True, was_listed=False), View(IN_OUR_PLACE), "stop"),
    "replaced long ago": (node(leads=True, now_ms=NOW_MS + YOUNG_MS), View(IN_OUR_PLACE), "stop"),
    "replaced, and no leader is left": (alone(), View(IN_OUR_PLACE), "stop"),
    "this disk was given up": (node(), View(roster(3, abandoned=("d1",))), "stop"),
    "both other voters have lost their disks": (alone(), BOTH_EMPTY, "keep old [1, 2, 3] without [2, 3]"),
    "they have formatted new ones": (
        alone(),
        View(THREE, [running(2, disk="e"), running(3, disk="e")]),
        "keep old [1, 2, 3] without [2, 3]",
    ),
    "Raft may still elect": (node(leaderless_s=LEADERLESS_S - 1), BOTH_EMPTY, "keep old [1, 2, 3]"),
    "one has, and the other is away": (alone(), View(THREE, [empty(2)]), "keep old [1, 2, 3]"),
    "one has, and the other is cut off": (alone(), View(THREE, [empty(2), running(3)]), "keep old [1, 2, 3]"),
    "empty nodes beside the real ones": (
        alone(),
        View(THREE, [empty(2), empty(3), running(3)]),
        "keep old [1, 2, 3]",
    ),
    "another node leads": (
        alone(),
        View(THREE, [empty(2), empty(3), running(4, leads=True)]),
        "keep old [1, 2, 3]",
    ),
    "the roster knows a newer voter": (alone(), View(roster(2, 3, 4), [empty(2), empty(3)]), "keep old [2, 3, 4]"),
    "the log knows a newer voter": (alone(voters=roster(1, 2, 4).voters), BOTH_EMPTY, "keep old [1, 2, 3]"),
    "this node has no vote": (alone(voters=roster(2, 3).voters), BOTH_EMPTY, "keep old [1, 2, 3]"),
}


@pytest.mark.parametrize("name", ROWS)
def test_each_state_has_the_expected_outcome(name: str) -> None:
    own, view, expected = ROWS[name]
    assert told(next_action(own, view)) == expected


def test_nothing_is_written_while_nothing_changes() -> None:
    assert next_action(node(leads=True), View(THREE)) == KeepRoster(THREE)


def test_no_id_of_a_registered_broker_is_given_out_again() -> None:
    step = next_action(node(highest_id=1007), View())
    assert isinstance(step, KeepRoster) and step.roster.highest_id == 1007
