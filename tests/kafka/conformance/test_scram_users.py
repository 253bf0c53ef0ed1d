"""SCRAM users are created, changed, described and deleted over a listener without SASL."""

from __future__ import annotations

from typing import Any

import pytest

from tests.kafka.conformance.brokers import Pair
from tests.kafka.conformance.cases import ALL, Case, Cases
from tests.kafka.conformance.client import Client

pytestmark = pytest.mark.extended

cases = Cases()

SHA_256, SHA_512 = 1, 2


def upsertion(
    name: str, mechanism: int = SHA_256, iterations: int = 4096, salted: bytes | None = None
) -> dict[str, Any]:
    if salted is None:
        salted = bytes(64 if mechanism == SHA_512 else 32)
    password = {"salt": b"salt", "salted_password": salted}
    return {"name": name, "mechanism": mechanism, "iterations": iterations, **password}


def deletion(name: str, mechanism: int = SHA_256) -> dict[str, Any]:
    return {"name": name, "mechanism": mechanism}


def alter(b: Client, *upsertions: dict[str, Any], deletions: tuple[dict[str, Any], ...] = ()) -> None:
    b.ask("AlterUserScramCredentials", 0, deletions=list(deletions), upsertions=list(upsertions))


def describe(b: Client, names: list[str] | None) -> None:
    b.settle()  # A broker learns of a change a moment after the controller responds.
    b.ask("DescribeUserScramCredentials", 0, users=None if names is None else [{"name": name} for name in names])


@cases("AlterUserScramCredentials", ALL)
def come_and_go(b: Client, _: int) -> None:
    alter(b, upsertion("alice"))
    alter(b, upsertion("alice", SHA_512, 16384))
    alter(b, upsertion("bob"), deletions=(deletion("alice"),))
    describe(b, ["alice"])
    describe(b, ["bob"])
    alter(b, upsertion("alice", SHA_512, 8192))
    describe(b, ["alice"])
    alter(b, deletions=(deletion("alice", SHA_512),))
    alter(b, deletions=(deletion("bob"),))
    describe(b, ["alice"])
    b.at_controller().ask("AlterUserScramCredentials", 0, deletions=[], upsertions=[upsertion("carol")])
    alter(b, deletions=(deletion("carol"),))


@cases("AlterUserScramCredentials", ALL)
def that_are_refused(b: Client, _: int) -> None:
    for wrong in (
        upsertion(""),
        upsertion("a", 0),
        upsertion("a", 3),
        upsertion("a", -1),
        upsertion("a", iterations=4095),
        upsertion("a", iterations=16385),
        upsertion("a", iterations=0),
    ):
        alter(b, wrong)
    for missing in (deletion(""), deletion("nobody"), deletion("nobody", 0), deletion("nobody", 3)):
        alter(b, deletions=(missing,))


@cases("AlterUserScramCredentials", ALL)
def without_a_password(b: Client, _: int) -> None:
    alter(b, upsertion("a", salted=b""))


@cases("AlterUserScramCredentials", ALL)
def named_twice(b: Client, _: int) -> None:
    alter(b, upsertion("dave"), upsertion("dave", SHA_512))
    alter(b, upsertion("dave"))
    alter(b, upsertion("dave"), deletions=(deletion("dave"),))
    alter(b, deletions=(deletion("dave"), deletion("dave", SHA_512)))
    alter(b, deletions=(deletion("dave"), deletion("dave")))
    alter(b, deletions=(deletion("dave"),))


@cases("DescribeUserScramCredentials", ALL)
def all_users(b: Client, _: int) -> None:
    describe(b, None)
    alter(b, upsertion("erin"))
    alter(b, upsertion("erin", SHA_512))
    for names in (None, [], ["erin", "erin"], ["nobody"], [""]):
        describe(b, names)
    alter(b, deletions=(deletion("erin"),))
    alter(b, deletions=(deletion("erin", SHA_512),))


@cases.parametrize()
def test_scram_users(case: Case, pair: Pair) -> None:
    pair.compare(case)
