"""ACLs that can never match anybody, in the forms that users write."""

from __future__ import annotations

from typing import cast

import pytest

from admin import ineffective_acls
from admin.ineffective_acls import CIDR_METADATA_VERSION, AclChecker
from client.acls import Entry, Pattern
from client.client import Client
from client.errors import ClientError
from client.features import Feature
from protocol.acls import CLUSTER_NAME, Operation, PatternType, Permission, ResourceType

ORDERS = Pattern(ResourceType.TOPIC, "orders", PatternType.LITERAL)


def check(
    monkeypatch: pytest.MonkeyPatch,
    *,
    host: str = "*",
    principal: str = "User:eve",
    pattern: Pattern = ORDERS,
    level: int = CIDR_METADATA_VERSION - 1,
) -> None:
    monkeypatch.setattr(
        ineffective_acls,
        "describe_features",
        lambda client: {"metadata.version": Feature(level, 7, CIDR_METADATA_VERSION)},
    )
    for permission in (Permission.DENY, Permission.ALLOW):
        AclChecker(cast(Client, None)).check({pattern: [Entry(principal, host, Operation.READ, permission)]})


@pytest.mark.parametrize("host", ["*", "10.0.0.7", "0:0:0:0:0:0:0:1", "fe80:0:0:0:0:0:0:a"])
def test_ip_addresses_are_accepted(monkeypatch: pytest.MonkeyPatch, host: str) -> None:
    check(monkeypatch, host=host)


@pytest.mark.parametrize(
    ("host", "form"),
    [
        ("localhost", "one such as 10.0.0.7"),
        ("10.0.0.7,10.0.0.8", "one such as 10.0.0.7"),
        ("10.0.0.*", "one such as 10.0.0.7"),
        ("", "an empty text is not an IP address"),
        ("::1", "as 0:0:0:0:0:0:0:1"),
        ("::ffff:10.0.0.7", "as 10.0.0.7"),
        ("10.0.0.0/8", "an ACL for each address"),
    ],
)
def test_other_hosts_are_refused_with_the_valid_form(monkeypatch: pytest.MonkeyPatch, host: str, form: str) -> None:
    with pytest.raises(ClientError, match=form.replace("*", r"\*")):
        check(monkeypatch, host=host)


def test_a_stored_address_has_an_effect_in_any_spelling() -> None:
    entries = [Entry("User:eve", host, Operation.READ, Permission.DENY) for host in ("::1", "010.0.0.7")]
    assert AclChecker(cast(Client, None)).find_problems({ORDERS: entries}) == []


def test_networks_are_accepted_if_the_cluster_supports_them(monkeypatch: pytest.MonkeyPatch) -> None:
    check(monkeypatch, host="10.0.0.0/8", level=CIDR_METADATA_VERSION)


@pytest.mark.parametrize(
    "principal",
    [
        *("User:*", "User:eve", "User:Smith, John", "User:CN=billing,O=Example Inc.,C=DE", "Group:admins,guests"),
        "User:CN=Smith\\, John,O=Example",
    ],
)
def test_user_principals_are_accepted(monkeypatch: pytest.MonkeyPatch, principal: str) -> None:
    check(monkeypatch, principal=principal)


@pytest.mark.parametrize(
    ("principal", "form"),
    [
        ("User:eve,User:bob", "an ACL for each user"),
        ("User:CN=eve,O=Example;User:CN=bob,O=Example", "an ACL for each user"),
        ("User:eve,bob", "an ACL for each user"),
        ("User:team-*", "all with User:\\*"),
        ("user:eve", "compared with User:eve"),
        ("User: eve", "compared with User:eve"),
        ("User:CN = eve, O = Example Inc.", "compared with User:CN=eve,O=Example Inc."),
    ],
)
def test_other_users_are_refused_with_the_valid_form(
    monkeypatch: pytest.MonkeyPatch, principal: str, form: str
) -> None:
    with pytest.raises(ClientError, match=form):
        check(monkeypatch, principal=principal)


@pytest.mark.parametrize(
    "pattern",
    [
        ORDERS,
        Pattern(ResourceType.TOPIC, "*", PatternType.LITERAL),
        Pattern(ResourceType.TOPIC, ".", PatternType.PREFIXED),
        Pattern(ResourceType.GROUP, "readers of the night, all", PatternType.LITERAL),
        Pattern(ResourceType.CLUSTER, CLUSTER_NAME, PatternType.LITERAL),
    ],
)
def test_valid_resource_names_are_accepted(monkeypatch: pytest.MonkeyPatch, pattern: Pattern) -> None:
    check(monkeypatch, pattern=pattern)


@pytest.mark.parametrize(
    ("pattern", "form"),
    [
        (Pattern(ResourceType.TOPIC, "orders,payments", PatternType.LITERAL), "an ACL for each topic"),
        (Pattern(ResourceType.TOPIC, "orders-*", PatternType.LITERAL), "give orders- and the pattern type prefixed"),
        (Pattern(ResourceType.GROUP, "readers-*", PatternType.PREFIXED), "give readers- and"),
        (Pattern(ResourceType.TOPIC, "*", PatternType.PREFIXED), "give \\* and the pattern type literal"),
    ],
)
def test_other_names_are_refused_with_the_valid_form(
    monkeypatch: pytest.MonkeyPatch, pattern: Pattern, form: str
) -> None:
    with pytest.raises(ClientError, match=form):
        check(monkeypatch, pattern=pattern)


def test_a_mistyped_principal_type_is_refused_and_other_types_are_not(monkeypatch):
    for kind in ("Usr", "Users", "uesr"):
        with pytest.raises(ClientError, match="give User:eve"):
            check(monkeypatch, principal=f"{kind}:eve")
    for kind in ("Group", "UserGroup", "Role"):
        check(monkeypatch, principal=f"{kind}:eve")
