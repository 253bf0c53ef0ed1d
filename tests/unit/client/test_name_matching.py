from __future__ import annotations

import pytest

from client.name_matching import UnknownNameError, match_names

TOPICS = ("orders", "orders-eu", "payments", "__consumer_offsets")


@pytest.mark.parametrize(
    ("wanted", "found"),
    [
        ([], ["__consumer_offsets", "orders", "orders-eu", "payments"]),
        (["payments", "orders"], ["orders", "payments"]),
        (["orders*", "orders"], ["orders", "orders-eu"]),
        (["*"], ["orders", "orders-eu", "payments"]),
        (["__consumer_offsets"], ["__consumer_offsets"]),
        (["__*"], ["__consumer_offsets"]),
        (["*", "__*"], ["__consumer_offsets", "orders", "orders-eu", "payments"]),
    ],
)
def test_names_and_patterns_select_matches(wanted: list[str], found: list[str]) -> None:
    assert match_names(wanted, TOPICS, "topic") == found


def test_kafkas_own_topics_can_be_meant_by_every_pattern() -> None:
    assert match_names(["*s"], TOPICS, "topic", with_internal=True) == ["__consumer_offsets", "orders", "payments"]


def test_an_exact_name_takes_precedence_over_a_pattern() -> None:
    assert match_names(["a*"], ["a*", "ab"], "group") == ["a*"]


@pytest.mark.parametrize(
    ("wanted", "said"),
    [
        ("ordrs", "There is no topic ordrs; did you mean orders?"),
        ("zzz", "There is no topic zzz"),
        ("zzz*", "No topic matches zzz*"),
    ],
)
def test_an_unknown_name_is_reported_with_a_suggestion(wanted: str, said: str) -> None:
    with pytest.raises(UnknownNameError) as caught:
        match_names([wanted], TOPICS, "topic")
    assert str(caught.value) == said


def test_an_empty_result_points_to_missing_permissions() -> None:
    with pytest.raises(
        UnknownNameError, match="There is no topic orders: there are none, or none that this user may see"
    ):
        match_names(["orders"], [], "topic")
