"""Bad histories, each with exactly one anomaly that the checkers must find, and good ones, in which they must find
nothing."""

from __future__ import annotations

from typing import Final

import pytest

from tests.faults.simulation.check_transactions import ALLOWED, NEVER, WITHOUT_SUBSCRIBING, anomalies, curiosities
from tests.faults.simulation.check_transactions_copies import copies
from tests.faults.simulation.transaction_history import Op, Outcome, Poll, Read, Send

OK, FAIL, INFO = Outcome.OK, Outcome.FAIL, Outcome.INFO
READER: Final = 9


def sent(process: int, *sends: Send, outcome: Outcome = OK) -> Op:
    return Op(process, outcome, sends)


def transaction(process: int, *steps: Send | Poll, outcome: Outcome = OK) -> Op:
    return Op(process, outcome, steps, is_transaction=True)


def poll(*reads: tuple[int, int, int]) -> Poll:
    return Poll(tuple(Read(*each) for each in reads))


def polled(*reads: tuple[int, int, int], process: int = READER, rebalanced: tuple[int, ...] = ()) -> Op:
    """Each read is a key, an offset and a value."""
    return Op(process, OK, (poll(*reads),), rebalanced=frozenset(rebalanced))


def assigns(*keys: int, process: int = READER) -> Op:
    return Op(process, OK, moves_to=keys)


GOOD: Final[dict[str, list[Op]]] = {
    "nothing": [],
    "sends and polls": [
        sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), polled((0, 0, 1)), polled((0, 1, 2)),
    ],
    "gaps of markers and aborted records": [
        transaction(1, Send(0, 1, 0), Send(0, 2, 1)), transaction(2, Send(0, 3, 3), outcome=FAIL),
        transaction(1, Send(0, 4, 5)), polled((0, 0, 1), (0, 1, 2), (0, 5, 4)),
    ],
    "nobody knows, and it is there": [sent(1, Send(0, 1), outcome=INFO), polled((0, 0, 1))],
    "nobody knows, and it is not there": [sent(1, Send(0, 1), outcome=INFO)],
    "nobody knows of the transaction, and it is there as a whole": [
        transaction(1, Send(0, 1, 0), Send(1, 2, 0), outcome=INFO), polled((0, 0, 1), (1, 0, 2)),
    ],
    "a consumer that begins anew": [
        sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)),
        polled((0, 0, 1), (0, 1, 2)), assigns(0), polled((0, 0, 1)), polled((0, 1, 2)),
    ],
    "a transaction that polls, is aborted, and polls again": [
        sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)),
        transaction(2, poll((0, 0, 1)), Send(1, 7, 0), outcome=FAIL),
        transaction(2, poll((0, 0, 1)), Send(1, 8, 2)), transaction(2, poll((0, 1, 2)), Send(1, 9, 4)),
        polled((0, 0, 1), (0, 1, 2), (1, 2, 8), (1, 4, 9)),
    ],
    "keys that are given during a poll": [
        sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), sent(1, Send(0, 3, 2)),
        polled((0, 0, 1), (0, 1, 2), (0, 0, 1), (0, 1, 2), (0, 2, 3), rebalanced=(0,)),
    ],
    "sends of two between one another": [
        transaction(1, Send(0, 1, 0), Send(0, 3, 2)), transaction(2, Send(0, 2, 1), Send(0, 4, 3)),
        polled((0, 0, 1), (0, 1, 2), (0, 2, 3), (0, 3, 4)),
    ],
    "one reads from the other": [
        transaction(1, Send(0, 1, 0)), transaction(2, poll((0, 0, 1)), Send(1, 2, 0)), polled((0, 0, 1), (1, 0, 2)),
    ],
}  # fmt: skip

BAD: Final[dict[str, tuple[str, list[Op]]]] = {
    "two readers see different values at one offset": (
        "inconsistent-offsets",
        [sent(1, Send(0, 1), outcome=INFO), sent(2, Send(0, 2), outcome=INFO),
         polled((0, 0, 1)), polled((0, 0, 2), process=8)],
    ),
    "an offset is acknowledged for one and read as another": (
        "inconsistent-offsets",
        [sent(1, Send(0, 1, 0)), sent(2, Send(0, 2, 0)), polled((0, 0, 2)), polled((0, 0, 1), process=8)],
    ),
    "a batch is appended again": (
        "duplicate", [sent(1, Send(0, 1, 0)), polled((0, 0, 1), (0, 1, 1), rebalanced=(0,))],
    ),
    "a batch is appended again, elsewhere than was told": (
        "duplicate", [sent(1, Send(0, 1, 4)), polled((0, 2, 1))],
    ),
    "a value out of nowhere": ("unsent", [polled((0, 0, 5))]),
    "a value from another partition": ("unsent", [sent(1, Send(0, 1, 0)), polled((0, 0, 1), (1, 0, 1))]),
    "an acknowledged write is gone, and others behind it are read": (
        "lost-write", [sent(1, Send(0, 1, 0)), sent(2, Send(0, 2, 1)), polled((0, 1, 2))],
    ),
    "a torn transaction": (
        "lost-write",
        [transaction(1, Send(0, 1, 0), Send(1, 2, 0), outcome=INFO), sent(2, Send(1, 3, 1)),
         polled((0, 0, 1), (1, 1, 3))],
    ),
    "an aborted value is read": (
        "aborted-read", [transaction(1, Send(0, 1, 0), outcome=FAIL), polled((0, 0, 1))],
    ),
    "a refused value is read": ("aborted-read", [sent(1, Send(0, 1), outcome=FAIL), polled((0, 0, 1))]),
    "an aborted value is read in a transaction that is aborted itself": (
        "aborted-read",
        [transaction(1, Send(0, 1, 0), outcome=FAIL), transaction(2, poll((0, 0, 1)), outcome=FAIL)],
    ),
    "a transaction reads its own value": (
        "precommitted-read", [transaction(1, Send(0, 1, 0), poll((0, 0, 1))), polled((0, 0, 1))],
    ),
    "a poll skips": (
        "internal-poll",
        [sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), sent(1, Send(0, 3, 2)),
         polled((0, 0, 1), (0, 2, 3)), polled((0, 1, 2), process=8)],
    ),
    "a poll goes back": (
        "internal-poll",
        [sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), polled((0, 1, 2), (0, 0, 1))],
    ),
    "a transaction's second poll skips": (
        "internal-poll",
        [sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), sent(1, Send(0, 3, 2)),
         transaction(2, poll((0, 0, 1)), poll((0, 2, 3))), polled((0, 1, 2))],
    ),
    "the next poll skips": (
        "external-poll",
        [sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), sent(1, Send(0, 3, 2)),
         polled((0, 0, 1)), polled((0, 2, 3)), polled((0, 1, 2), process=8)],
    ),
    "the next poll goes back": (
        "external-poll",
        [sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), polled((0, 0, 1), (0, 1, 2)), polled((0, 1, 2))],
    ),
    "after an aborted transaction the consumer does not go back": (
        "external-poll",
        [sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), sent(1, Send(0, 3, 2)), transaction(2, poll((0, 0, 1))),
         transaction(2, poll((0, 1, 2)), outcome=FAIL), transaction(2, poll((0, 2, 3)))],
    ),
    "sends change their order": (
        "nonmonotonic-send",
        [sent(1, Send(0, 1, 1)), sent(1, Send(0, 2, 0)), polled((0, 0, 2), (0, 1, 1))],
    ),
    "sends of one transaction change their order": (
        "nonmonotonic-send",
        [transaction(1, Send(0, 1, 1), Send(0, 2, 0)), polled((0, 0, 2), (0, 1, 1))],
    ),
    "two transactions read from one another": (
        "circular-read",
        [transaction(1, Send(0, 1, 0), poll((1, 0, 2))), transaction(2, Send(1, 2, 0), poll((0, 0, 1)))],
    ),
    "three transactions read in a circle": (
        "circular-read",
        [transaction(1, Send(0, 1, 0), poll((2, 0, 3))), transaction(2, Send(1, 2, 0), poll((0, 0, 1))),
         transaction(3, Send(2, 3, 0), poll((1, 0, 2)))],
    ),
    "an acknowledged write never comes": (
        "unseen", [sent(1, Send(0, 1, 0)), sent(1, Send(0, 2, 1)), polled((0, 0, 1))],
    ),
    "a half of a transaction never comes": (
        "unseen", [transaction(1, Send(0, 1, 0), Send(1, 2), outcome=INFO), polled((0, 0, 1))],
    ),
}  # fmt: skip

IMPLIED: Final = {"lost-write": {"unseen"}}
"""A lost write is also unseen."""


@pytest.mark.parametrize("name", GOOD)
def test_nothing_is_found_in_good_histories(name: str) -> None:
    assert anomalies(GOOD[name]) == {}


@pytest.mark.parametrize("name", BAD)
def test_bad_histories_are_detected(name: str) -> None:
    anomaly, ops = BAD[name]
    found = anomalies(ops)
    assert set(found) - IMPLIED.get(anomaly, set()) == {anomaly}, found


def test_every_checker_has_a_history_that_it_finds() -> None:
    assert {anomaly for anomaly, _ in BAD.values()} == {*NEVER, *WITHOUT_SUBSCRIBING}
    assert len(BAD) >= 15


def test_consumers_that_subscribe_may_go_back() -> None:
    assert anomalies(BAD["the next poll goes back"][1], is_subscribed=True) == {}


@pytest.mark.parametrize(
    ("name", "allowed"),
    [
        ("sends of two between one another", {"split-send", "circle-with-writes"}),
        ("a consumer that begins anew", {"read-again"}),
        ("one reads from the other", set()),
    ],
)
def test_allowed_anomalies_are_counted(name: str, allowed: set[str]) -> None:
    assert set(curiosities(GOOD[name])) == allowed
    assert allowed <= set(ALLOWED)


# Copies.

A, B, C = b"a", b"b", b"c"


def test_exact_copies_are_good() -> None:
    assert list(copies({0: [A, B], 1: [C]}, {0: [A, B], 1: [C]}, {0: 2, 1: 1})) == []


def test_unfinished_copies_pass_if_they_are_exact_so_far() -> None:
    assert list(copies({0: [A, B, C]}, {0: [A, B]}, {0: 2}, is_finished=False)) == []
    assert list(copies({0: [A]}, {}, {}, is_finished=False)) == []


@pytest.mark.parametrize(
    ("output", "committed", "sentence"),
    [
        ([A, B, B, C], 3, "b'b' is copied to output 0 twice"),
        ([A, C], 3, "b'b' of input 0 is not copied"),
        ([A, B], 2, "b'c' of input 0 is not copied"),
        ([B, A, C], 3, "b'a' is copied to output 0 after what stands behind it"),
        ([A, B, C, b"d"], 3, "b'd' is in output 0, and no input"),
        ([A, B, C], 2, "the committed position of 0 is 2, copied is up to 3"),
        ([A, B, C], 4, "the committed position of 0 is 4, copied is up to 3"),
    ],
)
def test_bad_copies_are_detected(output: list[bytes], committed: int, sentence: str) -> None:
    assert list(copies({0: [A, B, C]}, {0: output}, {0: committed})) == [sentence]


def test_a_gap_is_found_before_all_is_copied() -> None:
    assert list(copies({0: [A, B, C]}, {0: [A, C]}, {0: 3}, is_finished=False)) == ["b'b' of input 0 is not copied"]
