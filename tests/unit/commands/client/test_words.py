from __future__ import annotations

import pytest

from admin.acl_syntax import AclSpec, AclSyntaxError, entries, matches_spec, parse
from admin.quotas import QuotaSyntaxError, format_entity, quota
from admin.quotas import parse_entity as parse_quota
from client.acls import Entry, Pattern
from protocol.acls import CLUSTER_NAME, Operation, PatternType, Permission, ResourceType

ORDERS = Pattern(ResourceType.TOPIC, "orders", PatternType.LITERAL)
ORDERS_AND_MORE = Pattern(ResourceType.TOPIC, "ord", PatternType.PREFIXED)
ALL_TOPICS = Pattern(ResourceType.TOPIC, "*", PatternType.LITERAL)
CLUSTER = Pattern(ResourceType.CLUSTER, CLUSTER_NAME, PatternType.LITERAL)
ALICE_READS = Entry("User:alice", "*", Operation.READ, Permission.ALLOW)


@pytest.mark.parametrize(
    ("words", "wanted"),
    [
        ("", AclSpec(None, (), ())),
        ("User:alice", AclSpec("User:alice", (), ())),
        ("topic orders", AclSpec(None, (), (ORDERS,))),
        ("Read,write topic ord*", AclSpec(None, ("read", "write"), (ORDERS_AND_MORE,))),
        ("User:* all topic * cluster", AclSpec("User:*", ("all",), (ALL_TOPICS, CLUSTER))),
    ],
)
def test_words_give_the_principal_the_role_and_the_resource(words: str, wanted: AclSpec) -> None:
    assert parse(words.split()) == wanted


def test_each_role_goes_with_its_resource_types() -> None:
    wanted = parse(["User:alice", "produce,consume", "topic", "orders", "group", "readers", "transactional-id", "t"])
    found = entries(wanted, Permission.ALLOW, "*")
    assert {pattern.name: {each.operation for each in of} for pattern, of in found.items()} == {
        "orders": {Operation.WRITE, Operation.DESCRIBE, Operation.CREATE, Operation.READ},
        "readers": {Operation.READ},
        "t": {Operation.WRITE, Operation.DESCRIBE},
    }


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("User:alice read topics orders", "did you mean topic?"),
        ("User:alice read topic", "name a topic"),
        ("User:alice read", "name a resource"),
        ("read topic orders", "name a user"),
        ("User:alice topic orders", "name operations"),
        ("User:alice produce group readers", "produce is about a topic or transactional-id, not a group"),
        ("User:alice produce,consume group readers", "produce is about a topic or transactional-id, not a group"),
        ("User:alice write cluster", "there are all, create, alter, describe, cluster-action"),
    ],
)
def test_incomplete_or_invalid_words_are_reported(words: str, said: str) -> None:
    with pytest.raises(AclSyntaxError, match=said.replace("?", r"\?")):
        entries(parse(words.split()), Permission.ALLOW, "*")


def test_a_role_is_all_that_a_program_needs() -> None:
    found = entries(parse(["User:a", "consume", "topic", "orders", "group", "g"]), Permission.ALLOW, "*")
    assert [[entry.operation for entry in each] for each in found.values()] == [
        [Operation.READ, Operation.DESCRIBE],
        [Operation.READ],
    ]


@pytest.mark.parametrize(
    ("words", "pattern", "is_exactly", "is_wider"),
    [
        ("", ORDERS, True, True),
        ("User:alice read topic orders", ORDERS, True, True),
        ("User:alice consume topic orders", ORDERS, True, True),
        ("topic orders", ORDERS_AND_MORE, False, True),
        ("topic orders", ALL_TOPICS, False, True),
        ("topic payments", ORDERS_AND_MORE, False, False),
        ("group orders", ALL_TOPICS, False, False),
        ("User:bob", ORDERS, False, False),
        ("write", ORDERS, False, False),
    ],
)
def test_words_fit_acls(words: str, pattern: Pattern, is_exactly: bool, is_wider: bool) -> None:
    wanted = parse(words.split())
    assert matches_spec(wanted, pattern, ALICE_READS, with_wider=False) == is_exactly
    assert matches_spec(wanted, pattern, ALICE_READS, with_wider=True) == is_wider


def test_quotas_are_of_users_clients_both_or_addresses() -> None:
    assert parse_quota(["user", "alice", "default-client", "a=1", "b=2"]) == (
        {"user": "alice", "client-id": None},
        ["a=1", "b=2"],
    )
    assert format_entity({"user": "alice", "client-id": None}) == "user alice default-client"
    for words in ("user", "user a user b", "ip 10.0.0.1 user a"):
        with pytest.raises(QuotaSyntaxError):
            parse_quota(words.split())


def test_quotas_are_numbers_and_those_of_bytes_may_have_units() -> None:
    assert quota("producer_byte_rate=1.5MB", {"user": "a"}) == ("producer_byte_rate", 1_500_000)
    assert quota("request_percentage=0.5", {"user": "a"}) == ("request_percentage", 0.5)
    for text in ("request_percentage=1MB", "request_percentage=nan", "producer_byte_rate=0", "producer_byte_rate"):
        with pytest.raises(QuotaSyntaxError):
            quota(text, {"user": "a"})
