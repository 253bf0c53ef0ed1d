"""A quorum that chooses its voters, takes addresses from outside, and goes on with its last voter."""

from __future__ import annotations

import pytest

from raft.addresses import AddressBook
from raft.events import BootstrapServersChanged, SendRequest, VotersLost
from raft.membership import EPOCH_LEAP
from raft.voter_selection import REPLACE_AFTER_MS, SILENT_AFTER_MS, VoterChange, next_change
from raft.voters import Address, Node, ReplicaKey
from tests.support.raft_simulation import Simulation, key
from tests.unit.raft.test_quorum import Machine

SILENT, AWAY = SILENT_AFTER_MS + 1, REPLACE_AFTER_MS + 1


@pytest.mark.parametrize(
    ("silences", "ready", "expected"),
    [
        ([0], [], None),
        ([0], [key(2)], None),
        ([0], [key(3), key(2)], VoterChange(key(2), is_added=True)),
        ([0, 0], [key(3)], VoterChange(key(3), is_added=True)),
        ([0, SILENT], [key(3)], None),
        ([0, 0], [key(2, 1)], None),
        ([0, 0, 0], [key(4)], None),
        ([0, 0, 0], [key(3, 1)], None),
        ([0, 0, SILENT], [key(4)], None),
        ([0, 0, SILENT], [key(3, 1)], VoterChange(key(3), is_added=False)),
        ([0, 0, AWAY], [], None),
        ([0, 0, AWAY], [key(4)], VoterChange(key(3), is_added=False)),
        ([0, SILENT, AWAY], [key(4), key(3, 1)], None),
    ],
)
def test_the_next_change(silences: list[float], ready: list[ReplicaKey], expected: VoterChange | None) -> None:
    assert next_change({key(number): each for number, each in enumerate(silences, 1)}, ready) == expected


def test_an_address_from_outside_comes_first_and_then_both_take_turns() -> None:
    book, logged, outside = AddressBook(), Node(2, "old", 1), Node(2, "new", 2)
    assert book.resolve(logged) == logged
    book.replace({2: Address("new", 2)})
    tried = []
    for _ in range(3):
        tried.append(book.resolve(logged))
        book.on_failure(tried[-1])
    assert tried == [outside, logged, outside]
    book.replace({2: Address("newer", 3)})
    assert book.resolve(logged) == Node(2, "newer", 3)


def test_an_observer_looks_for_the_leader_at_new_bootstrap_servers() -> None:
    machine = Machine(voters=0, bootstrap_servers=())
    effects = machine.quorum.step(BootstrapServersChanged((Address("new", 2),)), machine.now)
    assert [(each.node.host, each.node.port) for each in effects if isinstance(each, SendRequest)] == [("new", 2)]


@pytest.mark.parametrize("lost", [[key(2)], [key(2), key(3, 1)], []])
def test_a_voter_goes_on_alone_only_without_all_others(lost: list[ReplicaKey]) -> None:
    machine = Machine()
    machine.quorum.step(VotersLost(frozenset(lost)), machine.now)
    assert (machine.quorum.epoch, machine.quorum.membership.voters.ids) == (0, [1, 2, 3])


def test_the_last_voter_keeps_its_log_and_commits_alone() -> None:
    simulation = Simulation(1)
    simulation.add_dynamic_quorum(3)
    simulation.start_all()
    written = simulation.wait_for_leader().append(3)
    simulation.run_for(2000)
    last, *others = simulation.nodes.values()
    for node in others:
        node.crash()
    simulation.run_for(4000)
    epoch = last.epoch
    last.step(VotersLost(frozenset({key(2), key(3)})))
    simulation.run_for(1000)
    assert last.quorum is not None and last.quorum.is_leader and last.quorum.is_only_voter
    assert last.epoch > epoch + EPOCH_LEAP and last.committed_offset > written + 3
