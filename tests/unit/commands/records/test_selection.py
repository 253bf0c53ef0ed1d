from __future__ import annotations

import pytest

from client.errors import ClientError
from commands.records.selection import Selection
from protocol.ids import TopicPartition

NAMES = ["__consumer_offsets", "a.b", "axb", "orders", "orders-eu"]


@pytest.mark.parametrize(
    ("topics", "is_regex", "found"),
    [
        (["orders"], False, ["orders"]),
        (["orders*"], False, ["orders", "orders-eu"]),
        (["a.?", "orders"], False, ["a.b", "orders"]),
        (["a.b"], True, ["a.b", "axb"]),
        (["*"], False, NAMES[1:]),
        (["__*"], False, NAMES[:1]),
        (["orders", "__consumer_offsets"], False, ["__consumer_offsets", "orders"]),
        ([".*offsets", "ord"], True, []),
    ],
)
def test_topics_are_names_or_patterns_of_whole_names(topics: list[str], is_regex: bool, found: list[str]) -> None:
    assert Selection(topics, None, is_regex=is_regex).topics(NAMES) == found


def test_a_group_subscribes_to_topics_that_match_later() -> None:
    selection = Selection(["b", "a.*"], None, is_regex=False)
    assert selection.subscription == ["b", "^(a[.].*)$"]


@pytest.mark.parametrize(
    ("topics", "passed_over"),
    [
        (
            ["*"],
            [
                "__barnabas_migrations",
                "__consumer_offsets",
                "__remote_log_metadata",
                "__share_group_state",
                "__transaction_state",
                "_schemas",
            ],
        ),
        (
            ["*", "__consumer_offsets"],
            [
                "__barnabas_migrations",
                "__remote_log_metadata",
                "__share_group_state",
                "__transaction_state",
                "_schemas",
            ],
        ),
        (["__*"], ["_schemas"]),
    ],
)
def test_a_group_does_not_subscribe_to_kafkas_own_topics(topics: list[str], passed_over: list[str]) -> None:
    expressions = Selection(topics, None, is_regex=False).passed_over
    assert expressions == ",".join(f"^{topic}$" for topic in passed_over)


@pytest.mark.parametrize(
    ("topics", "partitions", "why"),
    [
        (["order"], None, "There is no topic order; did you mean orders"),
        (["x*"], None, r"No topic matches x\*"),
        (["orders"], {0, 5}, "There is no partition 5"),
    ],
)
def test_a_missing_topic_is_reported(topics: list[str], partitions: set[int] | None, why: str) -> None:
    selection = Selection(topics, partitions, is_regex=False)
    there = [TopicPartition(name, 0) for name in selection.topics(NAMES)]
    with pytest.raises(ClientError, match=why):
        selection.check(NAMES, there)


def test_an_invalid_pattern_is_reported() -> None:
    with pytest.raises(ClientError, match="is not a valid pattern"):
        Selection(["("], None, is_regex=True)
