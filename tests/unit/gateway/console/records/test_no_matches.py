"""Hints about a search of the wrong kind."""

import pytest

from gateway.console.records.no_matches import suggest_kind


@pytest.mark.parametrize(
    ("text", "kind", "suggested"),
    [
        ("customer.city=Kraków && total>100", "", "field"),
        ("total>100", "regex", "field"),
        (r"^order-\d+", "", "regex"),
        ("refund|return", "", "regex"),
        (r"^order-\d+", "regex", None),
        ("total>100", "field", None),
        ("Kraków", "", None),
        ("ada@example.org", "", None),
    ],
)
def test_another_kind_is_suggested_only_for_its_syntax(text, kind, suggested):
    hint = suggest_kind(text, kind)
    assert (hint and hint.kind) == suggested
