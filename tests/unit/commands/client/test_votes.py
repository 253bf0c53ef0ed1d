"""Which controller `barnabas cluster add-controller` means, and which votes the quorum cannot do without."""

from __future__ import annotations

import re

import pytest

from admin.node_file import VoterKey
from admin.votes import VoterStatus
from client.addresses import Address
from client.availability.rules import Liveness
from client.errors import ClientError
from commands.client.operations.add_controller import found
from tests.support.controller import uuid


def votes(*silent: int, voters: int = 3, observers: tuple[tuple[int, int], ...] = ()) -> VoterStatus:
    """Voter N votes with directory N. `observers` are pairs of node and directory."""
    seats = frozenset(VoterKey(node, uuid(directory)) for node, directory in observers)
    everyone = frozenset(range(1, voters + 1))
    return VoterStatus(
        {each: VoterKey(each, uuid(each)) for each in range(1, voters + 1)},
        seats,
        seats,
        Liveness(everyone, everyone - set(silent), frozenset(), everyone - set(silent)),
        {each: {"CONTROLLER": Address(f"host{each}", 9093)} for each in range(1, voters + 1)},
    )


@pytest.mark.parametrize(
    ("silent", "voters", "without", "may_go"),
    [
        ((), 3, 1, True),
        ((3,), 3, 3, True),
        ((3,), 3, 2, False),
        ((), 2, 1, True),
        ((), 1, 1, False),
        ((4, 5), 5, 4, True),
        ((4, 5), 5, 1, False),
    ],
)
def test_more_than_half_of_the_voters_that_are_left_have_to_run(
    silent: tuple[int, ...], voters: int, without: int, may_go: bool
) -> None:
    if may_go:
        votes(*silent, voters=voters).check_majority(without)
    else:
        with pytest.raises(ClientError, match=r"more than half have to|is the only voter"):
            votes(*silent, voters=voters).check_majority(without)


@pytest.mark.parametrize("wanted", [None, 3])
def test_the_controller_that_has_come_back_with_another_disk_is_found(wanted: int | None) -> None:
    controller = found(votes(3, observers=((3, 13), (4, 14))), wanted)
    assert controller == (3, uuid(13), {"CONTROLLER": Address("host3", 9093)})


@pytest.mark.parametrize(
    ("there", "wanted", "why"),
    [
        (votes(), None, "No controller has lost its vote"),
        (votes(3), None, "Controller 3 is down. If its disk is lost, format the new one"),
        (votes(3), 1, "No controller has lost its vote"),
        (votes(2, 3, voters=5, observers=((2, 12), (3, 13))), None, "Controllers 2, 3 have lost their disks: name one"),
        (votes(observers=((4, 14),)), 4, "run this on its host, with its own file as --command-config"),
    ],
)
def test_an_unknown_controller_is_reported_with_advice(there: VoterStatus, wanted: int | None, why: str) -> None:
    with pytest.raises(ClientError, match=re.escape(why)):
        found(there, wanted)
