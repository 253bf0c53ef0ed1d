"""The authorizer's decisions from ACLs and settings, and its log. `test_acls.py` tests the ACLs themselves."""

from __future__ import annotations

import asyncio
import logging

import pytest

from broker.metadata.delta import MetadataDelta
from broker.metadata.image import EMPTY_IMAGE, MetadataImage
from broker.metadata.publishers import LoaderManifest
from broker.security import authorizer as module
from broker.security.authorizer import Authorizer
from broker.security.origin import Origin
from protocol.acls import CLUSTER_NAME, Operation, PatternType, Permission, ResourceType
from protocol.errors import ApiError
from protocol.metadata.security import AccessControlEntryRecord, RemoveAccessControlEntryRecord
from protocol.operations import ALL_OPERATIONS
from protocol.schema import Message
from tests.support.controller import uuid

TOPIC = ResourceType.TOPIC


def origin(user: str = "alice", host: str = "10.0.0.1", listener: str = "CLIENTS") -> Origin:
    return Origin(1, "client", f"User:{user}", host, listener, 1)


def record(number: int = 1, **other: object) -> AccessControlEntryRecord:
    entry = AccessControlEntryRecord(
        id=uuid(number),
        resource_type=TOPIC,
        resource_name="orders",
        pattern_type=PatternType.LITERAL,
        principal="User:alice",
        host="*",
        operation=Operation.READ,
        permission_type=Permission.ALLOW,
    )
    for name, value in other.items():
        setattr(entry, name, value)
    return entry


def publish(authorizer: Authorizer, image: MetadataImage, *records: Message) -> MetadataImage:
    delta = MetadataDelta(image)
    for each in records:
        delta.replay(each)
    published = delta.apply(EMPTY_IMAGE.provenance)
    assert authorizer.on_metadata(delta, published, LoaderManifest(False)) is None
    return published


def loaded(*records: Message, super_users: tuple[str, ...] = (), default: bool = False) -> Authorizer:
    authorizer = Authorizer(super_users, None, allows_without_acl=default)
    publish(authorizer, EMPTY_IMAGE, *records)
    return authorizer


def test_super_users_and_the_node_itself_may_do_everything_before_acls_are_known() -> None:
    authorizer = Authorizer(["User:admin"], None)
    for asker in (origin("admin"), origin("ANONYMOUS", listener="")):
        assert authorizer.authorize(asker, Operation.CLUSTER_ACTION, ResourceType.CLUSTER, CLUSTER_NAME)
        assert authorizer.operations(asker, TOPIC, "t") == ALL_OPERATIONS[TOPIC]
        assert authorizer.allows_some(asker, Operation.WRITE, TOPIC)
    with pytest.raises(ApiError, match="not known yet"):
        authorizer.authorize(origin(), Operation.READ, TOPIC, "orders")


def test_a_removed_acl_stops_applying_at_once() -> None:
    authorizer = Authorizer([], None)
    image = publish(authorizer, EMPTY_IMAGE, record())
    assert authorizer.authorize(origin(), Operation.READ, TOPIC, "orders")
    assert authorizer.authorize(origin(), Operation.READ, TOPIC, "orders")
    publish(authorizer, image, RemoveAccessControlEntryRecord(id=uuid(1)))
    assert not authorizer.authorize(origin(), Operation.READ, TOPIC, "orders")


@pytest.mark.parametrize(
    ("written", "client"),
    [
        ("0:0:0:0:0:0:0:1", "::1"),
        ("::1", "::1"),
        ("2001:DB8::00a", "2001:db8::a"),
        ("fe80::1%eth0", "fe80::1%2"),
        ("::ffff:10.0.0.1", "10.0.0.1"),
        ("010.0.0.1", "::ffff:10.0.0.1"),
    ],
)
def test_an_address_matches_in_every_spelling(written: str, client: str) -> None:
    def may_write(authorizer: Authorizer, host: str) -> set[bool]:
        sender = origin(host=host)
        return {
            authorizer.authorize(sender, Operation.WRITE, TOPIC, "orders"),
            authorizer.allows_all(sender, Operation.WRITE, TOPIC),
        }

    everything = {"resource_name": "*", "operation": Operation.WRITE}
    allowing = loaded(record(host=written, **everything))
    assert (may_write(allowing, client), may_write(allowing, "::2")) == ({True}, {False})

    denying = Authorizer([], None)
    denials = [record(number, host=written, permission_type=Permission.DENY, **everything) for number in (2, 3)]
    image = publish(denying, EMPTY_IMAGE, record(**everything), *denials)
    for denial in denials:
        assert (may_write(denying, client), may_write(denying, "::2")) == ({False}, {True})
        image = publish(denying, image, RemoveAccessControlEntryRecord(id=denial.id))
    assert may_write(denying, client) == {True}


def test_the_log_uses_kafkas_wording(caplog: pytest.LogCaptureFixture) -> None:
    authorizer = loaded(record(), record(2, operation=Operation.WRITE, permission_type=Permission.DENY))
    caplog.set_level(logging.INFO, "kafka.authorizer.logger")
    assert not authorizer.authorize(origin(), Operation.WRITE, TOPIC, "orders", references=3)
    assert not authorizer.authorize(origin("bob"), Operation.CLUSTER_ACTION, ResourceType.CLUSTER, CLUSTER_NAME)
    assert not authorizer.authorize(origin("bob"), Operation.READ, TOPIC, "orders", log=False)
    assert authorizer.authorize(origin(), Operation.READ, TOPIC, "orders")
    assert caplog.messages == [
        "Principal = User:alice is Denied operation = WRITE from host = 10.0.0.1 on resource = Topic:LITERAL:orders "
        "for request = Fetch with resourceRefCount = 3 based on rule MatchingAcl(acl=StandardAcl(resourceType=TOPIC, "
        "resourceName=orders, patternType=LITERAL, principal=User:alice, host=*, operation=WRITE, "
        "permissionType=DENY))",
        "Principal = User:bob is Denied operation = CLUSTER_ACTION from host = 10.0.0.1 on resource = "
        "Cluster:LITERAL:kafka-cluster for request = Fetch with resourceRefCount = 1 based on rule DefaultDeny",
    ]
    caplog.clear()
    caplog.set_level(logging.DEBUG, "kafka.authorizer.logger")
    assert authorizer.authorize(origin(), Operation.READ, TOPIC, "orders")
    assert loaded(default=True).authorize(origin(), Operation.READ, TOPIC, "orders")
    assert loaded(super_users=("User:alice",)).authorize(origin(), Operation.READ, TOPIC, "orders")
    rules = [message.partition("based on rule ")[2].partition("(")[0] for message in caplog.messages]
    assert rules == ["MatchingAcl", "DefaultAllow", "SuperUser"]
    assert all("User:alice is Allowed operation = READ" in message for message in caplog.messages)


async def test_denials_of_many_names_are_logged_a_little_later(
    caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Other clients do not wait for these lines, and a client that outpaces the writer cannot fill the memory."""
    monkeypatch.setattr(module, "UNLOGGED_MAX", 500)
    caplog.set_level(logging.INFO, "kafka.authorizer.logger")
    authorizer = loaded(record())
    names = [f"t{number}" for number in range(400)]
    for _ in range(2):
        assert authorizer.refused(origin(), Operation.READ, TOPIC, [*names, "orders", "t7"]) == set(names)
    (summary,) = caplog.messages
    assert summary.endswith("on 400 resources of type TOPIC")
    while len(caplog.messages) < 401:
        await asyncio.sleep(0)
    assert {message.partition("Topic:LITERAL:")[2].partition(" ")[0] for message in caplog.messages[1:]} == set(names)
    assert sum("resourceRefCount = 2 based on rule DefaultDeny" in message for message in caplog.messages) == 1
    assert (authorizer.allowed, authorizer.denied) == (2, 800)


def test_all_names_are_allowed_only_by_a_wildcard_without_any_denial():
    def allows_all(*records, **options):
        return loaded(*records, **options).allows_all(origin(), Operation.DESCRIBE, TOPIC)

    wildcard = record(resource_name="*")
    assert allows_all(wildcard) and allows_all(super_users=("User:alice",))
    assert not allows_all(record(), default=True)
    assert not allows_all(record(resource_name="*", pattern_type=PatternType.PREFIXED))
    assert not allows_all(
        wildcard, record(2, principal="User:*", operation=Operation.ALL, permission_type=Permission.DENY)
    )
