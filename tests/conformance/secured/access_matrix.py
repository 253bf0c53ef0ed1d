"""Sends one request as every kind of user to all listeners of both brokers, and collects the responses."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

from broker.api.api import ListenerKind, served_on
from protocol.apis import APIS
from tests.conformance.brokers import judge
from tests.conformance.cases import Case, versions_of
from tests.conformance.client import CLOSED, Client, Closed
from tests.conformance.error_codes import NOT_ASKED_AT
from tests.conformance.normalization import Normaliser
from tests.conformance.secured.response_summary import word
from tests.conformance.secured.secured_listeners import DOORS, Door, House, Visitor, user
from tests.conformance.test_shapes import REQUESTS, Scene, asks

Words = dict[tuple[Door, Visitor], str]
"""The summary of the response for each listener and user."""


class Visit(NamedTuple):
    api: str
    at: str
    """The kind of listener."""
    version: int

    @property
    def doors(self) -> list[Door]:
        """Authorization depends on the request version, but not on the combination of version and listener."""
        doors = [door for door in DOORS if door.at == self.at]
        return doors if self.version == versions_of(self.api)[-1] else doors[:1]

    @property
    def is_between_nodes(self) -> bool:
        return self.api not in REQUESTS or (self.api, self.at) in NOT_ASKED_AT

    @property
    def visitors(self) -> list[Visitor]:
        """Requests between nodes would harm the cluster if another user were authorized to send them."""
        return [Visitor.NOBODY, Visitor.WRONG] if self.is_between_nodes else list(Visitor)


def visits() -> Iterator[Visit]:
    """Every API that is served, in its lowest and its highest version."""
    for kind in ListenerKind:
        for key in served_on(kind):
            api = APIS[key].name
            for version in sorted({versions_of(api)[0], versions_of(api)[-1]}):
                yield Visit(api, kind.value, version)


Answers = dict[tuple[Door, Visitor], Any]
"""The response for each listener and user, normalized for comparison with another broker."""


class Houses(NamedTuple):
    kafka: House
    ours: House

    def visit(self, visit: Visit) -> tuple[Answers, Answers]:
        """Returns the responses of Apache Kafka and of this node."""
        with ThreadPoolExecutor(2) as threads:
            theirs, mine = threads.map(_answers, self, (visit, visit))
        return theirs, mine


def _answers(house: House, visit: Visit) -> Answers:
    who = [(door, visitor) for door in visit.doors for visitor in visit.visitors]
    admin = house.admin(f"{visit.api}-{visit.version}-{visit.at}")
    scene = Scene(admin, visit.version, at_controller=visit.at == "controller")
    steps: list[tuple[str, Any]] = []
    for door, visitor in who:
        guest = house.client(door, user(visitor, visit.api), admin.case)
        _ask(scene, guest, visit)
        guest.close()
        ((label, answer),) = guest.transcript
        steps.append((label, answer))
    admin.close()
    answers = (answer for _, answer in Normaliser([*house.ports.values()]).transcript(steps))
    return dict(zip(who, answers, strict=True))


TELL_OF_METADATA = ("DescribeAcls", "DescribeDelegationToken", "DescribeUserScramCredentials")


def _ask(scene: Scene, guest: Client, visit: Visit) -> None:
    if visit.is_between_nodes:
        guest.ask(visit.api, visit.version)
        return
    values = REQUESTS[visit.api](scene)
    if visit.api in TELL_OF_METADATA:
        scene.client.settle()
    try:
        asks(guest, visit.version, visit.api, "whole", values)
    except Closed:  # where only a part of the answer is compared
        guest.note(f"{visit.api} v{visit.version}", CLOSED)


def compare(visit: Visit, theirs: Answers, mine: Answers) -> None:
    """Fails on any undocumented difference between the responses."""
    case = Case(visit.api, f"secured_at_the_{visit.at}", visit.version, lambda client, version: None)
    judge(case, _labelled(theirs), _labelled(mine))


def _labelled(answers: Answers) -> dict[str, Any]:
    return {f"{visitor.value} at {door.title}": answer for (door, visitor), answer in answers.items()}


def words(answers: Answers) -> Words:
    return {
        (door, visitor): word(answer, answers.get((door, Visitor.SUPER)), is_super=visitor is Visitor.SUPER)
        for (door, visitor), answer in answers.items()
    }
