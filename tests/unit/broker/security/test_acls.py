"""ACLs compared with a plain set that is searched for each query, across additions, removals and reloads from a
snapshot. Planted bugs must be detected."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from typing import Any, Final

import pytest
from hypothesis import HealthCheck, Phase, given, settings
from hypothesis import strategies as st

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, Acl, MetadataImage
from broker.metadata.image_records import image_records
from broker.metadata.publishers import LoaderManifest
from broker.security import acl_store, authorizer
from broker.security.acl_store import AclStore, Rules
from broker.security.authorizer import Authorizer
from broker.security.origin import Origin
from protocol.acls import Operation, PatternType, Permission, ResourceType
from protocol.metadata.security import AccessControlEntryRecord, RemoveAccessControlEntryRecord
from protocol.operations import OPERATIONS as OPERATIONS_OF
from protocol.schema import Message
from tests.support.controller import uuid

pytestmark = pytest.mark.extended

USERS: Final = ("User:alice", "User:bob")
HOSTS: Final = ("1.1.1.1", "2.2.2.2")
NAMES: Final = ("a", "aa", "aab", "ab", "b", "*")
OPERATIONS: Final = (Operation.READ, Operation.DESCRIBE, Operation.ALTER_CONFIGS, Operation.DESCRIBE_CONFIGS)
TYPES: Final = (ResourceType.TOPIC, ResourceType.GROUP)
DESCRIBERS: Final = {Operation.READ, Operation.WRITE, Operation.DELETE, Operation.ALTER, Operation.DESCRIBE}

ACLS = st.builds(
    Acl,
    st.sampled_from(TYPES),
    st.sampled_from(NAMES),
    st.sampled_from((PatternType.LITERAL, PatternType.PREFIXED)),
    st.sampled_from((*USERS, "User:*")),
    st.sampled_from((*HOSTS, "*", "1.0.0.0/8", "2.2.2.0/31")),
    st.sampled_from((*OPERATIONS, Operation.ALL)),
    st.sampled_from((Permission.ALLOW, Permission.DENY)),
)
STEPS = st.lists(ACLS | st.integers(0, 20) | st.just("snapshot"), max_size=14)
"""Adds an ACL, removes the one at that index, or reloads all of them."""


def is_about(acl: Acl, resource: ResourceType, name: str) -> bool:
    if acl.resource_type != resource:
        return False
    if acl.pattern_type == PatternType.PREFIXED:
        return name.startswith(acl.resource_name)
    return acl.resource_name in (name, "*")


def concerns(acl: Acl, user: str, host: str) -> bool:
    networks = {"1.1.1.1": "1.0.0.0/8", "2.2.2.2": ""}
    return acl.principal in (user, "User:*") and acl.host in (host, "*", networks[host])


def grants(acl: Acl, operation: Operation) -> bool:
    if acl.permission_type != Permission.ALLOW:
        return False
    if operation is Operation.DESCRIBE and acl.operation in DESCRIBERS:
        return True
    if operation is Operation.DESCRIBE_CONFIGS and acl.operation == Operation.ALTER_CONFIGS:
        return True
    return acl.operation in (operation, Operation.ALL)


def denies(acl: Acl, operation: Operation) -> bool:
    return acl.permission_type == Permission.DENY and acl.operation in (operation, Operation.ALL)


def expected(
    acls: Collection[Acl], user: str, host: str, operation: Operation, resource: ResourceType, name: str, default: bool
) -> bool:
    about = [acl for acl in acls if is_about(acl, resource, name)]
    own = [acl for acl in about if concerns(acl, user, host)]
    if any(denies(acl, operation) for acl in own):
        return False
    return any(grants(acl, operation) for acl in own) or (default and not about)


def expected_for_some(
    acls: Collection[Acl], user: str, host: str, operation: Operation, resource: ResourceType, default: bool
) -> bool:
    if expected(acls, user, host, operation, resource, "hardcode", default):
        return True
    own = [acl for acl in acls if acl.resource_type == resource and concerns(acl, user, host)]
    own = [acl for acl in own if acl.operation in (operation, Operation.ALL)]
    denied = {(acl.pattern_type, acl.resource_name) for acl in own if acl.permission_type == Permission.DENY}
    if (PatternType.LITERAL, "*") in denied:
        return False
    for acl in own:
        is_literal = acl.pattern_type == PatternType.LITERAL
        if acl.permission_type == Permission.ALLOW and (
            (is_literal and acl.resource_name == "*")
            or not (
                (is_literal and (PatternType.LITERAL, acl.resource_name) in denied)
                or any((PatternType.PREFIXED, acl.resource_name[: end + 1]) in denied for end in range(9))
            )
        ):
            return True
    return False


class Cluster:
    """The metadata, with an authorizer that follows it."""

    def __init__(self, default: bool) -> None:
        self.image = EMPTY_IMAGE
        self.authorizer = Authorizer([], None, allows_without_acl=default)
        self.ids = 0
        self.publish(MetadataDelta(self.image))

    def step(self, step: Any) -> None:
        if isinstance(step, Acl):
            self.ids += 1
            self.replay(AccessControlEntryRecord(id=uuid(self.ids), **step._asdict()))
        elif isinstance(step, int):
            present = list(self.image.acls.acls)
            if present:
                self.replay(RemoveAccessControlEntryRecord(id=present[step % len(present)]))
        else:
            self.load(self.image)

    def load(self, snapshot: MetadataImage) -> None:
        delta = MetadataDelta(self.image)
        for record, _ in image_records(snapshot):
            delta.replay(record)
        delta.finish_snapshot()
        self.publish(delta, is_snapshot=True)

    def replay(self, *records: Message) -> None:
        delta = MetadataDelta(self.image)
        for record in records:
            delta.replay(record)
        self.publish(delta)

    def publish(self, delta: MetadataDelta, *, is_snapshot: bool = False) -> None:
        self.image = delta.apply(EMPTY_IMAGE.provenance)
        work = self.authorizer.on_metadata(delta, self.image, LoaderManifest(is_snapshot))
        if work is not None:

            async def run() -> None:
                await work()

            asyncio.run(run())


def check(steps: list[Any], default: bool) -> None:
    cluster = Cluster(default)
    earlier = cluster.image
    for number, step in enumerate(steps):
        if number == len(steps) // 2:
            earlier = cluster.image
        cluster.step(step)
    check_answers(cluster, default)
    cluster.load(earlier)  # like a node that was down for a long time
    check_answers(cluster, default)


def check_answers(cluster: Cluster, default: bool) -> None:
    acls = list(cluster.image.acls.acls.values())
    asked = cluster.authorizer
    for user in USERS:
        for host in HOSTS:
            origin = Origin(1, "client", user, host, "LISTENER", 3)
            for resource in TYPES:
                for operation in OPERATIONS:
                    question = user, host, operation, resource
                    assert asked.allows_some(origin, operation, resource) == expected_for_some(
                        acls, *question, default
                    ), question
                    allowed = {name: expected(acls, *question, name, default) for name in (*NAMES, "abc", "hardcode")}
                    refused = asked.refused(origin, operation, resource, allowed, log=False)
                    assert refused == {name for name, is_allowed in allowed.items() if not is_allowed}, question
                    for name, is_allowed in allowed.items():
                        assert asked.authorize(origin, operation, resource, name) == is_allowed, (*question, name)
                        if operation in OPERATIONS_OF[resource]:
                            assert bool(asked.operations(origin, resource, name) >> operation & 1) == is_allowed


@pytest.mark.parametrize("changes_at_once", [2, 1000])
@settings(max_examples=60, suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(steps=STEPS, default=st.booleans())
def test_acls_decide_as_a_plain_set_of_them(
    changes_at_once: int, steps: list[Any], default: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """CVE-2024-27309: removing one ACL does not affect the others, even after a snapshot."""
    monkeypatch.setattr(authorizer, "CHANGES_AT_ONCE", changes_at_once)
    monkeypatch.setattr(authorizer, "FEW", 0)
    check(steps, default)


class DropsNeighbours(AclStore):
    """As in CVE-2024-27309: with one ACL, others of its resource lose their effect."""

    def remove(self, acl: Acl) -> None:
        super().remove(acl)
        kind = self._kinds[acl.resource_type]
        kind.names(acl).pop(acl.resource_name, None)


class ForgetsOfTwo(AclStore):
    """Removes both of two equal ACLs with different ids."""

    def remove(self, acl: Acl) -> None:
        super().remove(acl)
        rules = self._kinds[acl.resource_type].names(acl).get(acl.resource_name, {})
        rules.pop((acl.principal, acl.host), None)


class KeepsRemoved(AclStore):
    def remove(self, acl: Acl) -> None:
        if acl.pattern_type == PatternType.LITERAL:
            super().remove(acl)


class IgnoresHosts(AclStore):
    def add(self, acl: Acl) -> None:
        super().add(acl._replace(host="*"))

    def remove(self, acl: Acl) -> None:
        super().remove(acl._replace(host="*"))


class ForgetsLengths(AclStore):
    """After a prefixed pattern is removed, other patterns of its length are not searched."""

    def remove(self, acl: Acl) -> None:
        super().remove(acl)
        self._kinds[acl.resource_type].lengths.pop(len(acl.resource_name), None)


def _longest_pattern_wins(change: pytest.MonkeyPatch) -> None:
    original = acl_store._ResourceAcls.rules_for

    def rules_for(kind: acl_store._ResourceAcls, name: str) -> list[Rules]:
        return list(original(kind, name))[:1]

    change.setattr(acl_store._ResourceAcls, "rules_for", rules_for)


def _denials_imply_others(change: pytest.MonkeyPatch) -> None:
    everything = frozenset(Operation)
    change.setattr(acl_store, "_ALLOWED_BY", dict.fromkeys(OPERATIONS, everything))


def _store(store: type[AclStore]) -> Callable[[pytest.MonkeyPatch], None]:
    return lambda change: change.setattr(authorizer, "AclStore", store)


MISTAKES: Final = {
    "neighbours go, too": _store(DropsNeighbours),
    "equal ones go, too": _store(ForgetsOfTwo),
    "removed ones stay": _store(KeepsRemoved),
    "hosts do not count": _store(IgnoresHosts),
    "lengths are forgotten": _store(ForgetsLengths),
    "the longest pattern wins": _longest_pattern_wins,
    "every right implies all": _denials_imply_others,
}


@pytest.mark.parametrize("mistake", MISTAKES)
def test_planted_bugs_are_found(mistake: str, monkeypatch: pytest.MonkeyPatch) -> None:
    @settings(
        max_examples=1500,
        database=None,
        derandomize=True,
        phases=[Phase.generate],
        report_multiple_bugs=False,
    )
    @given(steps=STEPS, default=st.booleans())
    def find(steps: list[Any], default: bool) -> None:
        check(steps, default)

    MISTAKES[mistake](monkeypatch)
    with pytest.raises((AssertionError, KeyError, ValueError)):
        find()
