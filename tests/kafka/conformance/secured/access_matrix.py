"""Sends one request as every kind of user to all listeners of both brokers, and collects the responses."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple

from broker.api.api import ListenerKind, served_on
from protocol.apis import APIS
from tests.kafka.conformance.brokers import judge
from tests.kafka.conformance.cases import Case, versions_of
from tests.kafka.conformance.client import CLOSED, Client, ConnectionClosedError
from tests.kafka.conformance.error_codes import NOT_ASKED_AT
from tests.kafka.conformance.normalization import Normaliser
from tests.kafka.conformance.secured.response_summary import word
from tests.kafka.conformance.secured.secured_listeners import ENDPOINTS, Endpoint, SecuredBroker, UserKind, user
from tests.kafka.conformance.test_shapes import REQUESTS, CaseResources, asks

Words = dict[tuple[Endpoint, UserKind], str]
"""The summary of the response for each listener and user."""


class Visit(NamedTuple):
    api: str
    at: str
    """The kind of listener."""
    version: int

    @property
    def endpoints(self) -> list[Endpoint]:
        """Authorization depends on the request version, but not on the combination of version and listener."""
        endpoints = [endpoint for endpoint in ENDPOINTS if endpoint.at == self.at]
        return endpoints if self.version == versions_of(self.api)[-1] else endpoints[:1]

    @property
    def is_between_nodes(self) -> bool:
        return self.api not in REQUESTS or (self.api, self.at) in NOT_ASKED_AT

    @property
    def user_kinds(self) -> list[UserKind]:
        """Requests between nodes would harm the cluster if another user were authorized to send them."""
        return [UserKind.NOBODY, UserKind.WRONG] if self.is_between_nodes else list(UserKind)


def visits() -> Iterator[Visit]:
    """Every API that is served, in its lowest and its highest version."""
    for kind in ListenerKind:
        for key in served_on(kind):
            api = APIS[key].name
            for version in sorted({versions_of(api)[0], versions_of(api)[-1]}):
                yield Visit(api, kind.value, version)


Answers = dict[tuple[Endpoint, UserKind], Any]
"""The response for each listener and user, normalized for comparison with another broker."""


class SecuredBrokers(NamedTuple):
    kafka: SecuredBroker
    ours: SecuredBroker

    def visit(self, visit: Visit) -> tuple[Answers, Answers]:
        """Returns the responses of Apache Kafka and of this node."""
        with ThreadPoolExecutor(2) as threads:
            theirs, mine = threads.map(_answers, self, (visit, visit))
        return theirs, mine


def _answers(secured_broker: SecuredBroker, visit: Visit) -> Answers:
    who = [(endpoint, user_kind) for endpoint in visit.endpoints for user_kind in visit.user_kinds]
    admin = secured_broker.admin(f"{visit.api}-{visit.version}-{visit.at}")
    scene = CaseResources(admin, visit.version, at_controller=visit.at == "controller")
    steps: list[tuple[str, Any]] = []
    for endpoint, user_kind in who:
        guest = secured_broker.client(endpoint, user(user_kind, visit.api), admin.case)
        _ask(scene, guest, visit)
        guest.close()
        ((label, answer),) = guest.transcript
        steps.append((label, answer))
    admin.close()
    answers = (answer for _, answer in Normaliser([*secured_broker.ports.values()]).transcript(steps))
    return dict(zip(who, answers, strict=True))


TELL_OF_METADATA = ("DescribeAcls", "DescribeDelegationToken", "DescribeUserScramCredentials")


def _ask(scene: CaseResources, guest: Client, visit: Visit) -> None:
    if visit.is_between_nodes:
        guest.ask(visit.api, visit.version)
        return
    values = REQUESTS[visit.api](scene)
    if visit.api in TELL_OF_METADATA:
        scene.client.settle()
    try:
        asks(guest, visit.version, visit.api, "whole", values)
    except ConnectionClosedError:  # where only a part of the answer is compared
        guest.note(f"{visit.api} v{visit.version}", CLOSED)


def compare(visit: Visit, theirs: Answers, mine: Answers) -> None:
    """Fails on any undocumented difference between the responses."""
    case = Case(visit.api, f"secured_at_the_{visit.at}", visit.version, lambda client, version: None)
    judge(case, _labelled(theirs), _labelled(mine))


def _labelled(answers: Answers) -> dict[str, Any]:
    return {f"{user_kind.value} at {endpoint.title}": answer for (endpoint, user_kind), answer in answers.items()}


def words(answers: Answers) -> Words:
    return {
        (endpoint, user_kind): word(
            answer, answers.get((endpoint, UserKind.SUPER)), is_super=user_kind is UserKind.SUPER
        )
        for (endpoint, user_kind), answer in answers.items()
    }
